package kernel

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// After the device was closed the kernel may still write back its page cache. Until it has, the device stays connected
// and counts as in use.
func TestDetachWrites(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	d := w.attach(-1)
	w.await(d)
	begun, end := make(chan struct{}, 100), make(chan struct{})
	w.kernel.mu.Lock()
	w.kernel.flush = func() error {
		if _, n := w.kernel.get(0); n != 4 {
			t.Errorf("%d connections while the kernel writes, want 4", n)
		}
		begun <- struct{}{}
		<-end
		return nil
	}
	w.kernel.mu.Unlock()

	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-begun; cancel() }()
	if err := d.Detach(ctx); !errors.Is(err, ErrInUse) {
		t.Errorf("Detach while the kernel writes: %v, want ErrInUse", err)
	}
	if u := d.Refresh(); !u.Writing || u.Count() != 1 {
		t.Errorf("users while the kernel writes: %+v, want Writing", u)
	}
	if err := d.Detach(t.Context()); !errors.Is(err, ErrInUse) {
		t.Errorf("second Detach while the kernel writes: %v, want ErrInUse", err)
	}
	w.await(d) // the device works as before
	close(end)
	testutil.WaitFor(t, timeout, "end of writing", func() bool { return d.State().Users.Count() == 0 })
	testutil.WaitFor(t, timeout, "detach", func() bool { return d.Detach(t.Context()) == nil })
	if _, n := w.kernel.get(0); n >= 0 {
		t.Error("the device exists after Detach")
	}
}

// Detach keeps a device that was opened while the kernel wrote to it. If the kernel fails to write, the first Detach
// returns the error and the next one succeeds.
func TestDetachWritesAndFails(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	d := w.attach(-1)
	w.await(d)
	flush := func(f func() error) { w.kernel.mu.Lock(); w.kernel.flush = f; w.kernel.mu.Unlock() }
	flush(func() error { w.kernel.use("nbd0", Users{Openers: []Opener{{7, "dd"}}}); return nil })
	if err := d.Detach(t.Context()); !errors.Is(err, ErrInUse) {
		t.Errorf("Detach of a device that was opened meanwhile: %v, want ErrInUse", err)
	}
	w.kernel.use("nbd0", Users{})
	flush(func() error { return errFake })
	if err := d.Detach(t.Context()); !errors.Is(err, errFake) || errors.Is(err, ErrInUse) {
		t.Errorf("Detach when writing fails: %v, want %v", err, errFake)
	}
	if _, n := w.kernel.get(0); n != 4 {
		t.Errorf("%d connections, want 4", n)
	}
	flush(nil)
	if err := d.Detach(t.Context()); err != nil {
		t.Error(err)
	}
}

// Drop keeps a device of an earlier marsd as long as the kernel has unwritten data for it: the next server must get
// that data.
func TestDropOfUnwritten(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.kernel.stale(0, "a/r", 8192, true)
	end := make(chan struct{})
	w.kernel.flush = func() error { <-end; return nil }
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := w.k.Drop(ctx, "r", 0, false); !errors.Is(err, ErrInUse) {
		t.Errorf("Drop with unwritten data: %v, want ErrInUse", err)
	}
	if u := w.k.Users(0); !u.Writing {
		t.Errorf("users with unwritten data: %+v, want Writing", u)
	}
	close(end)
	testutil.WaitFor(t, timeout, "drop", func() bool { return w.k.Drop(t.Context(), "r", 0, false) == nil })
	w.kernel.mu.Lock()
	defer w.kernel.mu.Unlock()
	if !slices.Contains(w.kernel.calls, "disconnect") {
		t.Error("the device was not disconnected")
	}
}

// A device is in use as long as the kernel has unwritten data for it, also when no process has it open and no request
// is in flight.
func TestUsersOfUnwritten(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.kernel.stale(0, "a/r", 8192, true)
	if u := w.k.Users(0); u.Count() != 0 {
		t.Errorf("users of a device that is not open: %+v", u)
	}
	w.kernel.Set("nbd0", "unwritten", "7 MiB")
	if u := w.k.Users(0); !u.Writing || u.Count() != 1 {
		t.Errorf("users of a device with unwritten data: %+v", u)
	}
}
