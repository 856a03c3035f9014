package device

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mars/device/internal/disk"
	"mars/device/nbd"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// history has every state that the device of a single writer has been in.
type history struct {
	mu     sync.Mutex
	states [][32]byte // states[k] is the digest after k operations
	acked  atomic.Int64
	safe   atomic.Int64                     // operations that a completed FLUSH covers
	known  atomic.Pointer[logfile.Position] // a position that a FLUSH has made durable
}

func (h *history) add(image []byte) {
	h.mu.Lock()
	h.states = append(h.states, sha256.Sum256(image))
	h.mu.Unlock()
}

// prefix returns the largest number of operations that results in image, -1 if none does.
func (h *history) prefix(image []byte) int {
	sum := sha256.Sum256(image)
	h.mu.Lock()
	defer h.mu.Unlock()
	for k, state := range slices.Backward(h.states) {
		if state == sum {
			return k
		}
	}
	return -1
}

// crashState is what a power cut in the middle of a run leaves.
type crashState struct {
	fs     *crashfs.FS
	jour   *memCheckpointer
	safe   int64
	known  logfile.Position
	policy string
}

const crashSize = 96 << 10

// crashRun writes to a primary, and takes up to cuts snapshots of power cuts at random file operations.
func crashRun(t testing.TB, seed uint64, m *mutant, cuts, ops int) ([]crashState, *history, []byte) {
	r := rand.New(rand.NewPCG(seed, 11))
	base := make([]byte, crashSize)
	fill(r, base)
	model := bytes.Clone(base)
	h := &history{}
	h.add(model)
	w := newMutantWorld(t, seed, crashSize, base, func(c *EngineConfig) {
		if m != nil {
			c.SyncInterval = 50 * time.Millisecond // frequent syncs would hide a missing one
		}
	}, m)
	if r.IntN(2) == 0 {
		w.fs.SetMetadata(crashfs.Journaled)
	}
	w.primary()
	var snaps []crashState
	var mu sync.Mutex
	cr := rand.New(rand.NewPCG(seed, 13))
	chance := float64(cuts) / float64(ops*3)
	w.fs.OnOp(func(c *crashfs.Cut) {
		mu.Lock()
		defer mu.Unlock()
		if cr.Float64() > chance || len(snaps) >= cuts {
			return
		}
		p := crashfs.Policies[cr.IntN(len(crashfs.Policies))]
		s := crashState{jour: w.jour.clone(), safe: h.safe.Load(), policy: fmt.Sprintf("%v before %v %s", p, c.Op.Kind, c.Op.Path)}
		s.known = (logfile.Position{Log: name(1, "a")})
		if h.known.Load() != nil {
			s.known = *h.known.Load()
		}
		s.fs = c.Crash(p, cr)
		snaps = append(snaps, s)
	})
	for range ops {
		switch n := r.IntN(20); {
		case n < 16:
			op := randomOp(r, crashSize, 16<<10, 512)
			apply(model, &op)
			h.add(model)
			must(t, w.e.Submit([]nbd.Op{op}))
			h.acked.Add(1)
		case n < 18:
			acked, end := h.acked.Load(), w.e.idx.End()
			must(t, w.flush())
			h.safe.Store(acked)
			h.known.Store(&end)
		case n < 19:
			w.rotate()
		default:
			w.e.wb.Force()()
		}
	}
	w.fs.OnOp(nil)
	w.e.abandon()
	mu.Lock()
	defer mu.Unlock()
	return snaps, h, base
}

// checkRegions checks that after a power cut the ChangeTracker can be read and covers every byte of the disk that has
// changed.
func checkRegions(s crashState, base []byte) error {
	pos, _ := s.jour.get()
	m := NewDirtyBitmap(crashSize, 512)
	if err := ReadChangeTracker(s.fs, writtenPath, crashSize, pos.Log).AddSince(disk.InLog, 1, m); err != nil {
		return err
	}
	image, err := s.fs.ReadFile(diskPath)
	if err != nil {
		return err
	}
	for off := range image {
		if image[off] != base[off] && m.NextMarked(int64(off), crashSize) != int64(off) {
			return fmt.Errorf("the disk has changed at %d, which the ChangeTracker does not mark", off)
		}
	}
	return nil
}

// checkCrash restarts from a snapshot and checks the promises P2 (FLUSH), P3 (prefix on the primary) and P4 (prefix on
// a secondary).
func checkCrash(t testing.TB, s crashState, h *history, base []byte, timeout time.Duration) error {
	if err := checkRegions(s, base); err != nil {
		return err
	}
	if err := recognised(s); err != nil {
		return err
	}

	// P4: replay of the dirty zone alone gives an exact prefix.
	sec := &world{t: t, fs: s.fs.KillState(), jour: s.jour.clone(), size: crashSize, host: "a"}
	sec.open()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := sec.e.SetReplay(ctx, false); err != nil {
		return fmt.Errorf("replay of the dirty zone: %w", err)
	}
	pos, end := sec.jour.get()
	if end != pos.Offset {
		return fmt.Errorf("after replay of the dirty zone it is %v..%d, want it empty", pos, end)
	}
	if h.prefix(sec.diskContent()) < 0 {
		return fmt.Errorf("P4: the disk at %v is no prefix", pos)
	}
	start := logfile.Position{Log: name(1, "a")}
	want, err := applyLogs(sec.fs, base, start, pos)
	if err != nil {
		return fmt.Errorf("P4: the log does not reach the position of the disk: %w", err)
	}
	if err := diff(sec.diskContent(), want); err != nil {
		return fmt.Errorf("P4: the disk at %v is not the log up to there: %w", pos, err)
	}
	sec.e.abandon()

	// P3 and P2: the recovered primary is at a prefix that has everything a FLUSH covered.
	w := &world{t: t, fs: s.fs, jour: s.jour, size: crashSize, host: "a"}
	w.open()
	first, _, err := w.e.RecoverKnown(ctx, knownTo(s.known), false)
	if err != nil {
		return fmt.Errorf("recovery (known %v): %w", s.known, err)
	}
	again, torn, err := w.e.RecoverKnown(ctx, knownTo(s.known), false)
	if err != nil || again != first || torn != 0 {
		return fmt.Errorf("second recovery: %v after %v, torn %d: %w", again, first, torn, err)
	}
	image := w.content()
	k := h.prefix(image)
	if k < 0 {
		return errors.New("P3: the device is no prefix")
	}
	if int64(k) < s.safe {
		return fmt.Errorf("P2: the device has %d operations, a FLUSH covered %d", k, s.safe)
	}
	must(t, w.e.StartLogging(name(first.Log.Seq+1, "a")))
	must(t, w.e.Submit([]nbd.Op{{Off: 0, Len: 512, Data: bytes.Repeat([]byte{7}, 512)}}))
	must(t, w.e.Close())
	copy(image, bytes.Repeat([]byte{7}, 512))
	if err := diff(w.diskContent(), image); err != nil {
		return fmt.Errorf("disk after writeback: %w", err)
	}
	if len(w.jour.problems) > 0 {
		return fmt.Errorf("journal: %q", w.jour.problems)
	}
	return nil
}

// P2, P3 and P4 hold after power cuts of a primary under load.
func TestPowerCut(t *testing.T) {
	seed := testutil.Seed(t)
	for round := range uint64(4) {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			snaps, h, base := crashRun(t, seed+round, nil, 30, 250)
			for i, s := range snaps {
				if err := checkCrash(t, s, h, base, 20*time.Second); err != nil {
					t.Fatalf("seed %d cut %d (%s): %v", seed+round, i, s.policy, err)
				}
			}
		})
	}
}

// Negative control: with each of these faults in the order of the writeback, checkCrash finds a violation.
func TestPowerCutMutants(t *testing.T) {
	seed := testutil.Seed(t)
	for name, broken := range map[string]func() *mutant{
		"data before the log is durable": func() *mutant { return &mutant{lazy: logDir + "/log-"} },
		"data before the zone is announced": func() *mutant {
			return &mutant{journal: func(j *memCheckpointer) PositionStore { return silentCheckpointer{j} }}
		},
		"data before its region is marked": func() *mutant { return &mutant{lazy: writtenPath} },
		"evidence of what is overwritten":  func() *mutant { return &mutant{second: fingerprintPath} },
		"position before the data": func() *mutant {
			return &mutant{journal: func(j *memCheckpointer) PositionStore { return hastyCheckpointer{j} }}
		},
		"position before the flush": func() *mutant { return &mutant{lazy: diskPath} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for round := range uint64(40) {
				m := broken()
				m.from.Store(true)
				snaps, h, base := crashRun(t, seed+round, m, 30, 150)
				for _, s := range snaps {
					if err := checkCrash(t, s, h, base, time.Second); err != nil {
						t.Logf("noticed in round %d: %v", round, err)
						return
					}
				}
			}
			t.Fatal("no power cut revealed the fault")
		})
	}
}
