package device

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/storage/extent"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// cutState is what a power cut has left of a world.
type cutState struct {
	fs   *crashfs.FS
	jour *memCheckpointer
}

// recordCuts calls f, and returns a state for a power cut before each of its changes of a file.
func (w *world) recordCuts(seed uint64, f func()) (states []cutState) {
	r := rand.New(rand.NewPCG(seed, 1))
	w.fs.OnOp(func(cut *crashfs.Cut) {
		policy := crashfs.Policies[r.IntN(len(crashfs.Policies))]
		states = append(states, cutState{cut.Crash(policy, r), w.jour.clone()})
	})
	f()
	w.fs.OnOp(nil)
	return states
}

// The workload of TestChecksumsAfterPowerCuts leaves the last block alone.
const (
	cutDeviceSize = 64 << 10
	cutWrittenEnd = cutDeviceSize - 4096
)

// No power cut gives a false alarm, with writes of any alignment, and with a second cut during the recovery. It costs only
// the checksums of the dirty zone.
func TestChecksumsAfterPowerCuts(t *testing.T) {
	wanted := testutil.ByTier(150, 2000, 100_000)
	var cuts, second int
	for seed := testutil.Seed(t); cuts < wanted && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			base := make([]byte, cutDeviceSize)
			fill(r, base)
			w := newWorld(t, seed, cutDeviceSize, base, func(c *EngineConfig) { c.WritebackAge = time.Hour })
			w.primary()
			w.fillChecksums()
			for _, state := range w.cutsOfWriteback(r) {
				again := w.recoverChecked(t, state, base, r)
				cuts++
				if len(again) > 0 {
					w.recoverChecked(t, again[r.IntN(len(again))], base, r)
					second++
				}
			}
		})
	}
	t.Logf("%d power cuts, and %d more during their recoveries", cuts, second)
}

// cutsOfWriteback writes at random, and returns the power cuts of the cycles.
func (w *world) cutsOfWriteback(r *rand.Rand) (states []cutState) {
	for range 3 {
		align := []int64{1, 512, 4096}[r.IntN(3)]
		for range 1 + r.IntN(80) {
			longest := max(align, []int64{600, 9000}[r.IntN(2)])
			must(w.t, w.e.Submit(ops(randomOp(r, cutWrittenEnd, longest, align))))
		}
		states = append(states, w.recordCuts(r.Uint64(), func() { must(w.t, w.e.WriteBack(context.Background())) })...)
	}
	return states
}

// recoverChecked recovers a state of w, and checks each read on the way. It returns the power cuts of that recovery.
func (w *world) recoverChecked(t *testing.T, state cutState, base []byte, r *rand.Rand) []cutState {
	limit := []int{64, 1 << 20}[r.IntN(2)] // the smaller index divides the dirty zone
	n := &world{t: t, fs: state.fs, jour: state.jour, size: w.size, host: w.host, tune: func(c *EngineConfig) {
		c.WritebackAge = time.Hour
		c.IndexLimit = limit
	}}
	n.open()
	defer n.kill()
	at, dirtyEnd := n.jour.get()
	check := func(step string, err error) {
		if err != nil {
			t.Fatalf("%s, with the dirty zone %v..%d: %v", step, at, dirtyEnd, err)
		}
	}
	got := make([]byte, n.size)
	check("read before the recovery", n.e.ReadAt(got, 0))
	return n.recordCuts(r.Uint64(), func() {
		end, _, err := n.e.RecoverKnown(t.Context(), []logfile.Position{{Log: at.Log, Offset: dirtyEnd}}, false)
		check("recover", err)
		want := logOracle(t, n.fs, base, logfile.Position{Log: name(1, "a")}, end)
		check("read after the recovery", errors.Join(n.e.ReadAt(got, 0), diff(got, want)))
		check("write back", n.e.WriteBack(t.Context()))
		check("read the disk", errors.Join(n.e.ReadAt(got, 0), diff(got, want)))
		if failed := n.e.Counters().FailedCycles; failed > 0 {
			check("write back", fmt.Errorf("%d cycles have failed", failed))
		}
		if !n.disk.IsChecked(extent.Between(cutWrittenEnd, cutDeviceSize)) {
			check("look at an unwritten block", errors.New("it has lost its checksum"))
		}
	})
}

// A power cut costs the checksum of a block that was being written in part. Corruption that was there before the cycle
// is not forgotten with it.
func TestPowerCutKeepsCorruptionKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, cutDeviceSize, nil, func(c *EngineConfig) { c.WritebackAge = time.Hour })
		w.primary()
		w.fillChecksums()
		w.flip(rottenByte)
		must(t, w.e.Submit(ops(write(rottenBlock, 1, 512))))
		must(t, w.flush())
		for _, state := range w.recordCuts(1, func() { must(t, w.e.WriteBack(t.Context())) }) {
			n := w.at(state.fs, state.jour)
			n.recover()
			must(t, n.e.WriteBack(t.Context()))
			must(t, n.e.FillChecksums(t.Context(), unpaced))
			wantErr(t, n.e.ReadAt(make([]byte, 1), rottenByte), syscall.EIO, "")
		}
	})
}
