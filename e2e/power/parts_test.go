//go:build e2e

package power

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"mars/cluster"
	"mars/e2e/internal/crashdisk"
	"mars/e2e/internal/rig"
	"mars/internal/format/value"
	"mars/internal/sys/pagecache"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

var defaultPageCache = cluster.DefaultConfig("", "").PageCache

// TestPowerCutInParts: the power fails while writeback takes a long log part by part, and nothing that was flushed is
// lost. With the least page-cache, marsd also drops pages of log and disk meanwhile.
func TestPowerCutInParts(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, fs := range []rig.FileSystem{rig.Ext4, rig.XFS, rig.Btrfs} {
		for name, limit := range map[string]int64{"default": defaultPageCache, "64M": pagecache.MinLimit} {
			t.Run(fs.Name+"/"+name, func(t *testing.T) {
				rig.NeedBlockLayer(t, fs.Mkfs[0])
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
	rig.NeedBlockLayer(t)
	s, _ := sweepParts(t, rig.Ext4, "first-part-left-out", pagecache.MinLimit)
	s.p.n.Bin = rig.VariantBin(t) // the recovery, too, has the mistake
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
// inCycle is the index of its middle in the history. mutant is empty, or one of mutants.Product.
func sweepParts(t *testing.T, fs rig.FileSystem, mutant string, limit int64) (s *sweep, inCycle int) {
	t.Helper()
	const size = 32 * rig.MiB
	args := rig.FastArgs
	if limit != defaultPageCache {
		args = append([]string{"--page-cache", strconv.FormatInt(limit/rig.MiB, 10) + "M"}, args...)
	}
	n := rig.NewCluster(t, 1, rig.Apart(), rig.WithArgs(args...)).Nodes[0]
	afterCut := n.Args
	n.Bin = rig.PlainBin(t)
	n.Args = append(slices.Clone(n.Args), "--writeback-age", "1h", "--log-rotate-size", "0")
	if mutant != "" {
		n.UseVariant(mutants.Select(mutant))
	}
	fs.Size = 1024 * rig.MiB
	s = prepareSweepOf(t, n, fs, size, oracle.Profile{InFlight: 8, MinLen: 4096, MaxLen: 1 * rig.MiB, Align: 512, FlushEvery: 32})
	s.p.begin()
	s.p.watch()
	s.Gate.Limit(0)
	s.Start(n)
	// The log becomes longer than a part, and than the least limit. The last part overwrites only some of the one before.
	old := s.growLog(n, max(partSize(limit), pagecache.MinLimit)+size/2)
	s.Gate.Limit(2e6)
	s.p.rotate()
	n.WaitFor("has written back "+old, func() bool { return !strings.HasPrefix(n.Res("replay-"+n.Name), old) })
	s.More(n, 10)
	s.hi = s.p.rec.Len()
	s.Finish()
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

// growLog lets the load run until the current log has the given length, and returns its name.
func (s *sweep) growLog(n *rig.Node, wanted int64) string {
	first, _ := rig.NewestLog(n)
	for {
		name, length := rig.NewestLog(n)
		if name != first {
			n.T.Fatalf("marsd has ended %s before it had %d bytes", first, wanted)
		}
		if length >= wanted {
			return name
		}
		s.More(n, 10)
	}
}

// dirtyZone returns the length of the dirty zone in the value of a replay link.
func dirtyZone(link string) int64 {
	at, _ := value.ParseReplay(link) // zero if there is no link
	return at.Len
}
