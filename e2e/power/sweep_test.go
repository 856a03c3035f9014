//go:build e2e

package power

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/crashdisk"
	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// sweep is a recorded run of the oracle's load on crash disks, followed by power cuts.
type sweep struct {
	*scenario.World
	p      *power
	h      *crashdisk.History
	lo, hi int // the part of the history during which the load ran
	rnd    *rand.Rand
	filled int // number of cuts with zeroes after the end of the log

	longestZone int64 // longest dirty zone that a cut has left, in bytes
}

// prepareSweep puts n onto crash disks and prepares a load with FLUSH and FUA.
func prepareSweep(t testing.TB, n *rig.Node, fs rig.FileSystem) *sweep {
	t.Helper()
	profile := scenario.Profile
	profile.FUA, profile.FlushEvery = 0.05, 16
	return prepareSweepOf(t, n, fs, 8*rig.MiB, profile)
}

// prepareSweepOf is prepareSweep for any size of the device and any load.
func prepareSweepOf(t testing.TB, n *rig.Node, fs rig.FileSystem, size int64, profile oracle.Profile) *sweep {
	t.Helper()
	seed := testutil.Seed(t)
	s := &sweep{rnd: rand.New(rand.NewPCG(seed, 7))}
	s.World = &scenario.World{T: t, Cluster: n.Cluster, Size: size, Disks: map[*rig.Node]string{n: n.Path("disk")}, Gate: &scenario.Pacer{Rate: 2e6}}
	var err error
	s.Journal, err = oracle.NewJournal(oracle.JournalConfig{Run: seed, Branch: 1, Size: size, Initial: size / oracle.SectorSize})
	if err != nil {
		t.Fatal(err)
	}
	s.Load = oracle.NewLoad(s.Journal, profile, seed)
	s.Base = make([]byte, size)
	if err := oracle.StampInitial(bytesAt(s.Base), seed, size/oracle.SectorSize); err != nil {
		t.Fatal(err)
	}
	s.p = newPower(t, n, fs, bytes.NewReader(s.Base), s.Journal.Tick)
	return s
}

// runSweep records a load for the given time, with four rotations in the short form and one every 2 s in the long form.
func runSweep(t testing.TB, n *rig.Node, fs rig.FileSystem, dur time.Duration) *sweep {
	t.Helper()
	s := prepareSweep(t, n, fs)
	s.p.begin()
	s.p.watch()
	s.lo = s.p.rec.Len()
	s.Start(n)
	every := 2 * time.Second
	if dur < 10*time.Second {
		every = dur / 4
	}
	for end := time.Now().Add(dur); time.Now().Before(end); {
		next := time.Now().Add(every)
		s.More(n, 30)
		n.WaitFor("time for the next rotation", func() bool { return time.Now().After(next) })
		s.p.rotate()
	}
	s.More(n, 10)
	s.hi = s.p.rec.Len()
	s.Finish()
	s.h = s.p.end()
	return s
}

// bytesAt implements io.WriterAt for a slice.
type bytesAt []byte

func (b bytesAt) WriteAt(p []byte, off int64) (int, error) { return copy(b[off:], p), nil }

// rotate rotates the log and records that marsadm has reported it: the new log must survive any later cut.
func (p *power) rotate() {
	p.t.Helper()
	p.n.Adm("log-rotate", "r0")
	p.rec.Mark(fmt.Sprintf("rotated %d", p.logNumber()))
}

// promised returns the highest log number that marsadm had reported before the cut.
func (s *sweep) promised(index int) int {
	best := 0
	for i := range s.h.Entries[:index] {
		if nr, ok := strings.CutPrefix(s.h.Entries[i].Text, "rotated "); ok {
			best, _ = strconv.Atoi(nr)
		}
	}
	return best
}

// judgeCut restores the node after a cut, starts it, and returns an error if it violates a guarantee.
func (s *sweep) judgeCut(state *crashdisk.State, index int, dur oracle.Durability) (v *oracle.Verdict, err error) {
	s.T.Helper()
	s.p.restore(state)
	defer s.p.drop()
	if nr := s.p.logNumber(); nr < s.promised(index) {
		return nil, fmt.Errorf("marsadm has reported log %d as created, but the last one is %d", s.promised(index), nr)
	}
	if s.p.logIsFilled() {
		s.filled++
	}
	s.longestZone = max(s.longestZone, dirtyZone(s.p.n.Res("replay-"+s.p.n.Name)))
	img, err := s.p.boot(s.Size)
	if err != nil {
		return nil, err
	}
	v, err = s.Journal.CheckImage(bytes.NewReader(img), oracle.Options{AsOf: s.h.Tick(index), Durable: dur, RecordSectors: rig.RecordSectors})
	if err == nil {
		err = v.Err()
	}
	if err != nil {
		return nil, err
	}
	return v, s.p.settled(img)
}

// each makes n cuts with alternating policies until f returns false.
func (s *sweep) each(n int, dur oracle.Durability, f func(what string, v *oracle.Verdict, err error) bool) {
	s.T.Helper()
	cutter := cutterFor(s.h, s.p.fs)
	list := crashdisk.Policies()
	for i, index := range indexes(s.h, s.rnd, s.lo, s.hi, n) {
		policy := list[i%len(list)]
		state := cutter.Cut(index, policy, s.rnd)
		v, err := s.judgeCut(state, index, dur)
		what := fmt.Sprintf("cut at %d of %d, %v (%d of %d unflushed writes lost)", index, len(s.h.Entries), policy, state.Lost, state.Volatile)
		if !f(what, v, err) {
			return
		}
	}
}

// modes lists the combinations to test: the guarantee of --durability, the file system for /mars, and whether marsd
// always writes zeroes after the end of the log.
var modes = []struct {
	name string
	dur  oracle.Durability
	fs   rig.FileSystem
	fill bool
}{
	{"flush", oracle.Flushed, rig.Ext4, false}, {"flush", oracle.Flushed, rig.Ext4, true}, {"flush", oracle.Flushed, rig.XFS, true}, {"flush", oracle.Flushed, rig.Btrfs, false},
	{"always", oracle.Always, rig.Ext4, true}, {"none", oracle.OrderOnly, rig.Ext4, false},
}

// TestPowerCutOfPrimary: after a power cut at any moment the primary restarts without an operator. Its device is a prefix of
// the history of writes that includes all guaranteed ones.
func TestPowerCutOfPrimary(t *testing.T) {
	t.Parallel()
	rig.NeedBlockLayer(t)
	for i, mode := range modes {
		t.Run(fmt.Sprintf("%s/%s/fill=%v", mode.name, mode.fs.Name, mode.fill), func(t *testing.T) {
			if i > 0 {
				testutil.Long(t)
				rig.NeedBlockLayer(t, mode.fs.Mkfs[0])
			}
			t.Parallel()
			dur := 3 * time.Second
			if testutil.SoakTime(t) > 0 {
				dur = 20 * time.Second
			}
			c := rig.NewCluster(t, 1, rig.Apart(), rig.WithArgs(append([]string{"--durability", mode.name}, rig.FastArgs...)...))
			n := c.Nodes[0]
			if mode.fill {
				n.UseVariant(rig.AlwaysFill)
			}
			s := runSweep(t, n, mode.fs, dur)
			count, lost := 0, 0
			rig.Repeat(t, 1, func(int) {
				s.each(10, mode.dur, func(what string, v *oracle.Verdict, err error) bool {
					if err != nil {
						t.Fatalf("%s: %v", what, err)
					}
					count++
					if v.Lag > 0 {
						lost++
					}
					t.Logf("%s: %s", what, v.Summary())
					return true
				})
			})
			t.Logf("%d cuts, %d of them lost acknowledged writes that were not flushed, %d had zeroes after the end of the log", count, lost, s.filled)
			if mode.fill && s.filled == 0 {
				t.Error("after no cut there were zeroes after the end of the log")
			}
		})
	}
}

// TestPowerCutMutants: the power cuts detect a marsd that does not sync its logs, and one that does not sync directories.
func TestPowerCutMutants(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t)
	t.Run("nosync", func(t *testing.T) {
		t.Parallel()
		c := rig.NewCluster(t, 1, rig.Apart(), rig.WithArgs(rig.FastArgs...))
		n := c.Nodes[0]
		n.UseVariant(mutants.Select("logs-not-synced"))
		s := runSweep(t, n, rig.Ext4, 2*time.Second)
		tried := 0
		var found error
		s.each(60, oracle.Flushed, func(what string, _ *oracle.Verdict, err error) bool {
			tried++
			if err == nil {
				return true
			}
			found = fmt.Errorf("%s: %w", what, err)
			if !strings.Contains(err.Error(), "undurable") && !strings.Contains(err.Error(), "is damaged") {
				t.Errorf("the cut was detected, but neither by a lost write nor by a damaged log: %v", found)
			}
			return false
		})
		if found == nil {
			t.Fatalf("%d cuts have not detected that FLUSH is answered before the log is synced", tried)
		}
		t.Logf("caught by cut %d: %v", tried, found)
	})
	for _, mutant := range []string{"", "dirs-not-synced"} {
		t.Run("rotation"+mutant, func(t *testing.T) {
			t.Parallel()
			err := rotateAndCut(t, mutant)
			switch {
			case mutant == "" && err != nil:
				t.Fatal(err)
			case mutant != "" && err == nil:
				t.Fatal("the cut has not detected that directories are not synced")
			case err != nil:
				t.Logf("caught: %v", err)
			}
		})
	}
}

// rotateAndCut cuts the power after marsadm has reported a rotation. marsd is frozen meanwhile, so only marsadm can
// have synced the new log.
func rotateAndCut(t *testing.T, mutant string) error {
	c := rig.NewCluster(t, 1, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	n := c.Nodes[0]
	if mutant != "" {
		n.UseVariant(mutants.Select(mutant))
	}
	var clock uint64
	p := newPower(t, n, rig.Ext4, bytes.NewReader(make([]byte, 4*rig.MiB)), func() uint64 { clock++; return clock })
	p.begin()
	cl := n.Client()
	if err := errors.Join(cl.Write(context.Background(), make([]byte, 4096), 0), cl.Flush(context.Background()), cl.Close()); err != nil {
		t.Fatal(err)
	}
	before := p.logNumber()
	n.Freeze()
	n.Adm("log-rotate", "r0")
	want, at := p.logNumber(), p.rec.Len()
	n.Thaw()
	h := p.end()
	if want != before+1 {
		t.Fatalf("log-rotate after log %d has created log %d, want the next number", before, want)
	}
	p.restore(h.Cutter().Cut(at, crashdisk.None, rig.Seeded(t)))
	defer p.drop()
	if nr := p.logNumber(); nr < want {
		return fmt.Errorf("marsadm has reported log %d as created, but the last one is %d", want, nr)
	}
	_, err := p.boot(4 * rig.MiB)
	return err
}
