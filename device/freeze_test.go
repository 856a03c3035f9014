package device

import (
	"context"
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"mars/device/nbd"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

const freezeLimit = time.Minute

// held checks that the disk has exactly the log up to the position of the freeze.
func (w *world) held(base []byte, h *Hold) {
	w.t.Helper()
	if err := diff(w.diskContent(), logOracle(w.t, w.fs, base, logfile.Position{Log: name(1, "a")}, h.At)); err != nil {
		w.t.Errorf("the disk is not the log up to %v: %v", h.At, err)
	}
}

// A Hold on the disk of a primary contains all writes that were acknowledged before it, and the disk does not change
// while clients write on.
func TestFreezePrimary(t *testing.T) {
	seed := testutil.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	const size = 256 << 10
	base := make([]byte, size)
	w := newWorld(t, seed, size, base, nil)
	w.primary()
	write := func() {
		for range 20 {
			must(t, w.e.Submit([]nbd.Op{randomOp(r, size, 16<<10, 512)}))
		}
	}
	for range 5 {
		write()
		acknowledged := w.e.Status().IngestEnd
		h, err := w.e.Hold(context.Background(), func(err error) { t.Errorf("the hold has ended: %v", err) })
		must(t, err)
		if h.At.Log == acknowledged.Log && h.At.Offset < acknowledged.Offset {
			t.Errorf("held at %v, acknowledged up to %v", h.At, acknowledged)
		}
		before := w.diskContent()
		w.held(base, h)
		write()
		write()
		if did, _, _ := w.e.wb.RunCycle(); did {
			t.Error("a writeback cycle ran during the hold")
		}
		if err := diff(w.diskContent(), before); err != nil {
			t.Errorf("the held disk has changed: %v", err)
		}
		h.Release()
		must(t, w.e.WriteBack(context.Background()))
		if err := diff(w.diskContent(), w.content()); err != nil {
			t.Errorf("after the hold: %v", err)
		}
	}
}

// A freeze ends after HoldTimeout when clients, a handover or the end of the engine need the disk. The holder is told
// before the disk changes.
func TestFreezeEnds(t *testing.T) {
	const size = 1 << 20
	tests := []struct {
		name string
		need func(w *world) error
	}{
		{"clients", func(w *world) error {
			for i := range int64(200) { // more than the index takes
				if err := w.e.Submit([]nbd.Op{{Off: i * 4096, Len: 512, Data: make([]byte, 512)}}); err != nil {
					return err
				}
			}
			return nil
		}},
		{"handover", func(w *world) error { return w.e.StopLogging(context.Background()) }},
		{"close", func(w *world) error { return w.e.Close() }},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			base := make([]byte, size)
			w := newWorld(t, 1, size, base, func(c *EngineConfig) { c.IndexLimit, c.HoldTimeout = 128, 20*time.Millisecond })
			w.primary()
			must(t, w.e.Submit([]nbd.Op{{Off: 0, Len: 4, Data: []byte("mars")}}))
			var h *Hold
			told := make(chan error, 1)
			h, err := w.e.Hold(context.Background(), func(err error) {
				w.held(base, h)
				told <- err
			})
			must(t, err)
			must(t, w.e.Submit([]nbd.Op{{Off: 8192, Len: 4, Data: []byte("more")}}))
			must(t, test.need(w))
			select {
			case err := <-told:
				if err == nil {
					t.Error("the holder got no reason for the end of the hold")
				}
			case <-time.After(freezeLimit):
				t.Fatal("the hold has not ended")
			}
			h.Release()
		})
	}
}

// When the space for logs runs out, a freeze ends: old logs can be deleted only after writeback. Otherwise clients
// would get errors as long as the freeze lasts.
func TestFreezeEndsForSpace(t *testing.T) {
	w := newWorld(t, 1, 64<<10, nil, func(c *EngineConfig) { c.FullFails, c.HoldTimeout = true, 20*time.Millisecond })
	w.primary()
	must(t, w.e.Submit([]nbd.Op{write(0, 1, 4096)}))
	ended := make(chan error, 1)
	_, err := w.e.Hold(context.Background(), func(err error) { ended <- err })
	must(t, err)
	must(t, w.e.Submit([]nbd.Op{write(0, 2, 4096)}))
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "log-*", Err: syscall.ENOSPC})
	wantErr(t, w.e.Submit([]nbd.Op{write(0, 3, 4096)}), syscall.ENOSPC, "no space left")
	select {
	case <-ended:
	case <-time.After(freezeLimit):
		t.Fatal("the hold has not ended")
	}
}

// Hold fails during a full sync and in emergency mode.
func TestFreezeRefused(t *testing.T) {
	w := newWorld(t, 1, 64<<10, nil, nil)
	must(t, w.e.diskWriter.BeginSync(0))
	if _, err := w.e.Hold(context.Background(), nil); !errors.Is(err, ErrState) {
		t.Errorf("Hold during a full sync: %v, want ErrState", err)
	}
	w.e.diskWriter.EndSync()
	w.primary()
	must(t, w.e.StartBypass(context.Background(), name(2, "a"), func() error { return nil }))
	if _, err := w.e.Hold(context.Background(), nil); !errors.Is(err, ErrDirect) {
		t.Errorf("Hold in emergency mode: %v, want ErrDirect", err)
	}
}

// ReadReplica waits until the replica has replayed the log up to the given position. It fails on a primary.
func TestReadReplica(t *testing.T) {
	w := newWorld(t, 1, 64<<10, nil, nil)
	at := w.e.Status().IngestEnd
	p := make([]byte, 512)
	if end, err := w.e.ReadReplica(context.Background(), p, 0, at); err != nil || end != at {
		t.Errorf("read at %v: %v, %v", at, end, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	at.Offset++
	if _, err := w.e.ReadReplica(ctx, p, 0, at); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("read of a replica that is behind: %v, want a timeout", err)
	}
	w.primary()
	if _, err := w.e.ReadReplica(context.Background(), p, 0, at); !errors.Is(err, ErrState) {
		t.Errorf("ReadReplica on a primary: %v, want ErrState", err)
	}
}
