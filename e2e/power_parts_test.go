package e2e

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"mars/cluster"
	"mars/e2e/internal/crashdisk"
	"mars/internal/sys/pagecache"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

var defaultPageCache = cluster.DefaultConfig("", "").PageCache

// TestPowerCutInParts: the power fails while writeback takes a long log part by part, and nothing that was flushed is
// lost. With the least page-cache, marsd also drops pages of log and disk meanwhile.
func TestPowerCutInParts(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, fs := range []fileSystem{ext4, xfs, btrfs} {
		for name, limit := range map[string]int64{"default": defaultPageCache, "64M": pagecache.MinLimit} {
			t.Run(fs.name+"/"+name, func(t *testing.T) {
				needBlockLayer(t, fs.mkfs[0])
				t.Parallel()
				s, inCycle := sweepParts(t, fs, "", limit)
				judge := func(what string, v *oracle.Verdict, err error) bool {
					if err != nil {
						t.Fatalf("%s: %v", what, err)
					}
					t.Logf("%s: %s", what, v.Summary())
					return true
				}
				s.each(len(crashdisk.Policies()), oracle.Flushed, judge)
				s.lo, s.hi = inCycle, inCycle
				s.each(1, oracle.Flushed, judge)
				if s.longestZone <= partSize(limit) {
					t.Errorf("no cut has interrupted a writeback in parts: the longest dirty zone had %d bytes", s.longestZone)
				}
			})
		}
	}
}

// TestPowerCutInPartsMutant: the cuts detect a writeback that leaves a part out.
func TestPowerCutInPartsMutant(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needBlockLayer(t)
	s, _ := sweepParts(t, ext4, "first-part-left-out", pagecache.MinLimit)
	s.p.n.Bin = variantBin(t) // the recovery, too, has the mistake
	var found error
	s.each(6, oracle.Flushed, func(_ string, _ *oracle.Verdict, err error) bool { found = err; return err == nil })
	if found == nil {
		t.Fatal("no cut has detected that writeback leaves out the first part")
	}
	t.Logf("caught: %v", found)
}

// partSize returns how many bytes of log writeback takes at a time under a limit of the page cache.
func partSize(limit int64) int64 { return pagecache.Window(pagecache.New(limit)) }

// sweepParts records a load of large writes, with a writeback cycle in several parts. The cuts begin with that cycle.
// inCycle is the index of its middle in the history. mutant is empty, or one of overlay.Mutants.
func sweepParts(t *testing.T, fs fileSystem, mutant string, limit int64) (s *sweep, inCycle int) {
	t.Helper()
	const size = 32 * mib
	args := fastArgs
	if limit != defaultPageCache {
		args = append([]string{"--page-cache", strconv.FormatInt(limit/mib, 10) + "M"}, args...)
	}
	n := NewCluster(t, 1, Apart(), WithArgs(args...)).Nodes[0]
	afterCut := n.Args
	n.Bin, n.Args = plainBin(t), append(slices.Clone(n.Args), "--writeback-age", "1h")
	if mutant != "" {
		n.useVariant(overlay.Select(mutant))
	}
	fs.size = 1024 * mib
	s = prepareSweepOf(t, n, fs, size, oracle.Profile{InFlight: 8, MinLen: 4096, MaxLen: 1 * mib, Align: 512, FlushEvery: 32})
	s.p.begin()
	s.p.watch()
	s.gate.limit(0)
	s.start(n)
	// The log becomes longer than a part, and than the least limit. The last part overwrites only some of the one before.
	for length := int64(0); length < max(partSize(limit), pagecache.MinLimit)+size/2; _, length = newestLog(n) {
		s.more(n, 10)
	}
	s.gate.limit(2e6)
	old, _ := newestLog(n)
	s.p.rotate()
	n.WaitFor("has written back "+old, func() bool { return !strings.HasPrefix(n.Res("replay-"+n.Name), old) })
	s.more(n, 10)
	s.hi = s.p.rec.Len()
	s.finish()
	s.h = s.p.end()
	n.Args = afterCut

	for i, e := range s.h.Entries {
		link, ok := strings.CutPrefix(e.Text, "replay-"+n.Name+" ")
		switch long := dirtyZone(link) > partSize(limit); {
		case ok && long && s.lo == 0:
			s.lo = i
		case ok && !long && s.lo > 0:
			return s, (s.lo + i) / 2
		}
	}
	t.Fatal("no cycle of writeback was longer than a part")
	return nil, 0
}

// dirtyZone returns the length of the dirty zone in the value of a replay link.
func dirtyZone(link string) int64 {
	at, _ := symlinktree.ParseReplay(link) // zero if there is no link
	return at.Len
}
