package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/internal/storage/timeline"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

// moved is a sender with snapshots and a recovery window, and a receiver that has replayed the same log with a shorter
// past.
type moved struct {
	from, to  *windowWorld
	snapshots map[string][]byte
	asked     func() error // before each request
}

func newMoved(t *testing.T) *moved {
	seed, policy := testutil.Seed(t), timeline.Policy{Keep: time.Hour}
	m := &moved{from: newWindowWorld(t, seed, policy), snapshots: map[string][]byte{}, asked: func() error { return nil },
		to: newWindowWorld(t, seed, timeline.Policy{}, func(c *Config) { c.DataDir = dataDir })}
	take := func(spec Spec) { _, m.snapshots[spec.Name] = m.from.take(spec) }
	m.write()
	take(Spec{Name: "old"})
	must(t, m.from.window.Pin(t.Context(), timeline.RestorePoint{Name: "m", Place: timeline.Place{At: m.from.order[2]}}))
	m.write()
	m.from.point()
	m.write()
	must(t, m.to.window.SetPolicy(policy))
	m.to.point()
	m.write()
	take(Spec{Name: "written", Writable: true})
	must(t, m.from.Get("written").WriteAt([]byte("change"), 0))
	m.snapshots["written"] = append([]byte("change"), m.snapshots["written"][6:]...)
	m.from.point()
	m.write()
	_, m.snapshots["own"] = m.to.take(Spec{Name: "own"})
	return m
}

func (m *moved) write() { m.from.writeSome(3); m.to.writeSome(3) }

// receiverOf returns a Receiver that repeats no request.
func receiverOf(s *Store, ask func(context.Context, string) ([]byte, error)) Receiver {
	return Receiver{Store: s, Ask: ask, Progress: func(_, _ int64) {}, Pace: func(context.Context, int64) {},
		Pause: func(_ context.Context, err error) error { return err }}
}

func (m *moved) run() error {
	m.to.take(TransferSpec)
	var mu sync.Mutex
	err := receiverOf(m.to.Store, func(ctx context.Context, request string) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		if err := m.asked(); err != nil {
			return nil, err
		}
		return AnswerTransfer(ctx, m.from.Store, request)
	}).Run(context.Background())
	return errors.Join(err, EndTransfer(m.from.Store), EndTransfer(m.to.Store))
}

// hasAll returns an error unless a world has all snapshots, the restore point, and each position and time in one range.
func (m *moved) hasAll(w *windowWorld) (err error) {
	for name, want := range m.snapshots {
		err = errors.Join(err, hasContent(w.Get(name), want))
	}
	line := w.window.Timeline()
	if len(line.Ranges()) != 1 || len(line.RestorePoints) != 1 {
		return fmt.Errorf("the timeline has %d ranges and %d marks", len(line.Ranges()), len(line.RestorePoints))
	}
	for i, at := range w.order { // one write a second
		place, _ := line.Find(context.Background(), timeline.PointInTime{Time: line.Points[0].Time.Add(time.Duration(i) * time.Second)})
		err = errors.Join(err, w.opens(at))
		if place.At != at {
			return fmt.Errorf("second %d gives %v, want %v", i, place.At, at)
		}
	}
	return err
}

// A transfer is exact while both sides write. A repetition copies only what is new, and needs no disk if nothing is.
func TestTransfer(t *testing.T) {
	m := newMoved(t)
	m.asked = func() error { m.write(); return nil }
	must(t, cmp.Or(m.run(), m.hasAll(m.to)))
	_, m.snapshots["later"] = m.from.take(Spec{Name: "later"})
	must(t, m.run())
	m.to.awaitMerge()
	must(t, m.to.Close())
	m.to.open()
	m.asked = func() error { return nil }
	m.from.Detach()
	must(t, cmp.Or(m.run(), m.hasAll(m.to)))
}

// Deltas that versions 0.3 and 0.4 have stored stay tables in a transfer.
func TestTransferOfTables(t *testing.T) {
	seed := testutil.Seed(t)
	m := &moved{from: &windowWorld{world: newWorld(t, seed)}, to: &windowWorld{world: newWorld(t, seed+1)}, asked: func() error { return nil }}
	m.from.format = tableFormat
	m.to.lastID = 100
	_, first := m.from.take(Spec{Name: "first"})
	m.from.overwrite(30, 2*regionBlocks-28)
	_, second := m.from.take(Spec{Name: "second"})
	m.from.overwrite(400, 300)
	must(t, cmp.Or(m.run(), hasContent(m.to.Get("first"), first), hasContent(m.to.Get("second"), second)))
	if m.to.Get("first").own.list != nil {
		t.Error("the copy has no table")
	}
}

// Moments keep their age on a receiver whose clock is ahead.
func TestTransferToOtherClock(t *testing.T) {
	m := newMoved(t)
	m.to.clock.Add(24 * 3600)
	must(t, cmp.Or(m.run(), m.hasAll(m.to)))
}

// After a power cut at any step, the receiver has everything or only its own.
func TestTransferPowerCuts(t *testing.T) {
	m := newMoved(t)
	var states []*crashfs.FS
	m.to.fs.OnOp(func(c *crashfs.Cut) {
		states = append(states, c.Crash(crashfs.Policies[len(states)%len(crashfs.Policies)], m.to.rng))
	})
	must(t, m.run())
	m.to.awaitMerge()
	m.to.fs.OnOp(nil)
	outcomes := map[bool]int{}
	for _, state := range states {
		must(t, m.to.Close())
		m.to.fs = state
		m.to.open()
		arrived := len(m.to.List()) > 1
		outcomes[arrived]++
		if !arrived && outcomes[false]%10 == 0 {
			must(t, m.run())
		} else if !arrived {
			must(t, cmp.Or(hasContent(m.to.Get("own"), m.snapshots["own"]), m.to.checkTimeline(0)))
			continue
		}
		must(t, m.hasAll(m.to))
	}
	if len(outcomes) != 2 {
		t.Errorf("the power cuts give only %v", slices.Collect(maps.Keys(outcomes)))
	}
}

// A transfer that cannot be complete fails, and leaves no file.
func TestTransferFails(t *testing.T) {
	// at calls do before the n-th request.
	at := func(m *moved, n int, do func() error) {
		m.asked = func() error {
			n--
			if n == 0 {
				return do()
			}
			return nil
		}
	}
	scribble := func(m *moved) error { return m.from.Get("written").WriteAt([]byte("x"), 0) }
	for want, prepare := range map[string]func(m *moved){
		"reset":                 func(m *moved) { at(m, 9, func() error { return syscall.ECONNRESET }) },
		"were written":          func(m *moved) { at(m, 2, func() error { return scribble(m) }) },
		"or deleted":            func(m *moved) { at(m, 5, func() error { return m.from.EndAll(BySpace, "full") }) },
		"after its transfer":    func(m *moved) { must(t, cmp.Or(m.run(), scribble(m))) },
		"its own snapshot old":  func(m *moved) { m.to.take(Spec{Name: "old"}) },
		"detached":              func(m *moved) { m.from.Detach() },
		"new replica has a gap": func(m *moved) { must(t, m.to.window.BeforeSync()); m.write() },
		"has a gap at":          func(m *moved) { must(t, m.to.window.BeforeSync()); m.write(); m.to.point(); m.write() },
		"no recovery window":    func(m *moved) { must(t, m.to.window.SetPolicy(timeline.Policy{})) },
		"has not reached":       func(m *moved) { must(t, m.to.EndAll(BySpace, "full")); m.to.writeSome(1); m.to.point() },
		"further bytes do not f": func(m *moved) {
			var full atomic.Bool
			m.to.room = func(_ string, bytes int64) error {
				if full.Load() && bytes > blockSize {
					return syscall.ENOSPC
				}
				return nil
			}
			at(m, 5, func() error { full.Store(true); return nil })
		},
	} {
		m := newMoved(t)
		prepare(m)
		m.to.awaitMerge()
		before, _ := m.to.fs.ReadDir(dataDir)
		if err := m.run(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
		m.to.awaitMerge()
		if after, _ := m.to.fs.ReadDir(dataDir); len(after) != len(before) {
			t.Errorf("%s: %d files, want %d", want, len(after), len(before))
		}
	}
}

// Snapshots keep their content on a disk that differs in data, in holes and in bad sectors.
func TestTransferToOtherContent(t *testing.T) {
	seed := testutil.Seed(t)
	m := &moved{from: &windowWorld{world: newWorld(t, seed)}, to: &windowWorld{world: newWorld(t, seed+1)}, asked: func() error { return nil }}
	m.to.lastID = 100
	m.to.overwrite(100, 1) // a hole has no bad sector
	m.to.overwrite(regionBlocks+3, 2)
	_, want := m.from.take(Spec{Name: "s"})
	m.from.overwrite(5, 2)
	m.from.disk.bad, m.to.disk.bad = span{0, 1}, span{100, 1}
	must(t, m.run())
	got := make([]byte, len(want)-blockSize)
	if err := m.to.Get("s").ReadAt(got, blockSize); err != nil || !slices.Equal(got, want[blockSize:]) {
		t.Errorf("the snapshot has other content: %v", err)
	}
	if err := m.to.Get("s").ReadAt(got[:1], 0); !errors.Is(err, ErrUnreadable) {
		t.Errorf("the bad sector of the sender gives %v", err)
	}
}
