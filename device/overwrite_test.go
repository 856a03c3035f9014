package device

import (
	"bytes"
	"errors"
	"iter"
	"sync"
	"testing"

	"mars/device/internal/disk"
	"mars/device/nbd"
)

// undoHook is a hook of the disk writer that saves what the disk has in each announced range. The first copy counts.
type undoHook struct {
	w      *world
	blind  bool  // it saves nothing
	refuse error // its result

	mu     sync.Mutex
	saved  map[int64]byte
	causes map[disk.Cause]bool
}

func (u *undoHook) hook(why disk.Cause, ranges iter.Seq2[int64, int64]) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.causes[why] = true
	now, err := u.w.fs.ReadFile(diskPath)
	for off, length := range ranges {
		for at := off; at < off+length && err == nil && !u.blind; at++ {
			if _, ok := u.saved[at]; !ok {
				u.saved[at] = now[at]
			}
		}
	}
	return errors.Join(err, u.refuse)
}

// undo returns the content of the disk with the saved bytes put back.
func (u *undoHook) undo() []byte {
	u.mu.Lock()
	defer u.mu.Unlock()
	p := u.w.diskContent()
	for at, b := range u.saved {
		p[at] = b
	}
	return p
}

// The hook sees each range before it changes, on each path to the disk, and its error prevents the change.
func TestHookRunsBeforeOverwrite(t *testing.T) {
	const size, sourceZeros = 128 << 10, 64 << 10
	ops := []nbd.Op{write(100, 1, 5000), {Kind: nbd.OpTrim, Off: 8 << 10, Len: 9000}, {Kind: nbd.OpZeroes, Off: 32 << 10, Len: 700, NoHole: true}}
	for _, c := range []struct {
		name   string
		why    disk.Cause
		change func(t *testing.T, w *world) error
	}{
		{"writeback", disk.ByWriteback, func(t *testing.T, w *world) error {
			w.primary()
			must(t, w.e.Submit(ops))
			return w.e.waitWrittenBack(t.Context(), true)
		}},
		{"emergency mode", disk.ByEmergency, func(t *testing.T, w *world) (err error) {
			w.primary()
			w.direct()
			for _, op := range ops {
				err = errors.Join(err, w.e.Submit([]nbd.Op{op}))
			}
			return err
		}},
		{"full sync", disk.ByFullSync, func(t *testing.T, w *world) error {
			src := newWorld(t, 2, size, append(make([]byte, sourceZeros), bytes.Repeat([]byte{9}, size-sourceZeros)...), nil)
			src.primary()
			_, err := w.e.FullSync(t.Context(), asked(&engineSource{e: src.e}), nil, 0, size, func(SyncProgress) {})
			return err
		}},
		{"growth", disk.ByGrowth, func(t *testing.T, w *world) error {
			w.e.PrepareGrowth(2*size, true)
			w.until("an attempt to zero the new part", func(s Status) bool { return s.Growth.Ready > 0 || s.Growth.Err != nil })
			return w.e.Status().Growth.Err
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			base := bytes.Repeat([]byte{0xee}, 2*size)
			run := func(u *undoHook) error {
				w := newWorld(t, 1, 2*size, base, func(c *EngineConfig) { c.Size = size })
				w.close()
				u.w, u.saved, u.causes, w.hook = w, map[int64]byte{}, map[disk.Cause]bool{}, u.hook
				w.open()
				defer w.e.Abandon()
				return c.change(t, w)
			}
			sound, blind, refusing := &undoHook{}, &undoHook{blind: true}, &undoHook{refuse: errors.New("no room for old data")}
			must(t, run(sound))
			must(t, diff(sound.undo(), base))
			if len(sound.causes) != 1 || !sound.causes[c.why] {
				t.Errorf("the hook saw the causes %v, want only %v", sound.causes, c.why)
			}
			must(t, run(blind))
			if diff(blind.undo(), base) == nil { // negative control
				t.Error("the old content is back although nothing was saved")
			}
			wantErr(t, run(refusing), nil, "no room for old data")
			must(t, diff(refusing.w.diskContent(), base))
		})
	}
}
