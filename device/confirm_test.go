package device

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/nbd"
	"mars/logfile"
)

// flushing starts a FLUSH. The channel receives its result.
func flushing(e *Engine) <-chan error {
	c := make(chan error, 1)
	e.Flush(func(err error) { c <- err })
	return c
}

func isWaiting(t *testing.T, c <-chan error, what string) {
	t.Helper()
	synctest.Wait()
	select {
	case err := <-c:
		t.Fatalf("%s is answered: %v", what, err)
	default:
	}
}

func isAnswered(t *testing.T, c <-chan error, what string) {
	t.Helper()
	synctest.Wait()
	select {
	case err := <-c:
		must(t, err)
	default:
		t.Fatalf("%s is not answered", what)
	}
}

// confirmWorld is a primary whose FLUSH waits for members as c says. write1 writes one block and returns the end of the
// log.
func confirmWorld(t *testing.T, c Confirm) (w *world, write1 func() logfile.Position) {
	w = newWorld(t, 1, 64<<10, nil, func(c *EngineConfig) { c.WritebackAge = time.Hour })
	w.primary()
	w.e.SetConfirm(c)
	return w, func() logfile.Position {
		t.Helper()
		must(t, w.e.Submit([]nbd.Op{write(0, 1, 4096)}))
		return w.e.idx.End()
	}
}

// TestConfirmSync: without a time limit a FLUSH waits until enough members have its log. Plain writes do not wait.
// Changing the number of members takes effect on waiting FLUSH requests.
func TestConfirmSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, more := confirmWorld(t, Confirm{Members: 2})
		if done, err := w.e.FlushNow(); done || err != nil {
			t.Errorf("FlushNow waits for members: %v %v", done, err)
		}
		first := more()
		f := flushing(w.e)
		isWaiting(t, f, "a FLUSH whose data no member has")
		must(t, w.e.Received("b", first))
		must(t, w.e.Received("b", first))
		isWaiting(t, f, "a FLUSH whose data one of two members has")
		if s := w.e.Status().Confirm; !slices.Equal(s.Have, []string{"b"}) {
			t.Errorf("members that have the awaited position: %v, want b", s.Have)
		}
		second := more()
		g := flushing(w.e)
		must(t, w.e.Received("c", first))
		isAnswered(t, f, "a FLUSH whose data both members have")
		isWaiting(t, g, "a FLUSH of a later write")
		time.Sleep(24 * time.Hour)
		isWaiting(t, g, "after a day")
		if s := w.e.Status().Confirm; s.Waiting != 1 || s.Degraded || s.Received != first || s.Oldest.IsZero() {
			t.Errorf("status %+v", s)
		}
		must(t, w.e.Received("b", second))
		must(t, w.e.Received("c", second))
		isAnswered(t, g, "the second FLUSH")
		isAnswered(t, flushing(w.e), "a FLUSH whose data both members had before")
		more()
		h := flushing(w.e)
		isWaiting(t, h, "the third FLUSH")
		w.e.KeepMembers([]string{"b"})
		w.e.SetConfirm(Confirm{Members: 1})
		isWaiting(t, h, "the third FLUSH, which waits for one member now")
		w.e.SetConfirm(Confirm{})
		isAnswered(t, h, "a FLUSH when no member is awaited any more")
		w.e.SetConfirm(Confirm{Members: 1})
		more()
		last := flushing(w.e)
		isWaiting(t, last, "the last FLUSH")
		must(t, w.e.Close())
		synctest.Wait()
		if err := <-last; !errors.Is(err, syscall.ESHUTDOWN) {
			t.Errorf("a FLUSH when the engine closes: %v, want ESHUTDOWN", err)
		}
	})
}

// TestConfirmNear: with a time limit a FLUSH waits at most that long. Then the state is degraded and later requests do
// not wait, until the members have caught up.
func TestConfirmNear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 100 * time.Millisecond
		w, more := confirmWorld(t, Confirm{Members: 1, Patience: timeout})
		defer w.e.Close()
		must(t, w.e.Received("b", w.e.idx.End()))
		more()
		f := flushing(w.e)
		time.Sleep(timeout - time.Millisecond)
		isWaiting(t, f, "a FLUSH before its time limit")
		time.Sleep(2 * time.Millisecond)
		isAnswered(t, f, "a FLUSH after its time limit")
		if s := w.e.Status().Confirm; !s.Degraded || time.Since(s.Since) > 2*time.Millisecond {
			t.Errorf("not degraded: %+v", s)
		}
		late := more()
		isAnswered(t, flushing(w.e), "a FLUSH while degraded")
		time.Sleep(time.Hour)
		more()
		// The member now has a position that is an hour old, so it has not caught up.
		must(t, w.e.Received("b", late))
		if !w.e.Status().Confirm.Degraded {
			t.Fatal("not degraded although the member is an hour behind")
		}
		isAnswered(t, flushing(w.e), "a FLUSH while the member is behind")
		time.Sleep(timeout / 2)
		must(t, w.e.Received("b", w.e.idx.End()))
		if w.e.Status().Confirm.Degraded {
			t.Fatal("still degraded although the member has everything")
		}
		more()
		f = flushing(w.e)
		isWaiting(t, f, "a FLUSH after they caught up")
		must(t, w.e.Received("b", w.e.idx.End()))
		isAnswered(t, f, "that FLUSH")

		// FLUSH requests without a time limit are answered soon after one is set.
		w.e.SetConfirm(Confirm{Members: 1})
		more()
		f = flushing(w.e)
		time.Sleep(time.Hour)
		isWaiting(t, f, "a FLUSH without a limit")
		w.e.SetConfirm(Confirm{Members: 1, Patience: timeout})
		time.Sleep(2 * timeout)
		isAnswered(t, f, "that FLUSH after a limit was set")
	})
}

// A member cannot confirm a position that the log does not have.
func TestConfirmRefusesImpossiblePositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, more := confirmWorld(t, Confirm{Members: 1})
		defer w.e.Close()
		end := more()
		f := flushing(w.e)
		beyond, foreign := end, end
		beyond.Offset++
		foreign.Log.Host = "elsewhere"
		for _, pos := range []logfile.Position{beyond, foreign} {
			wantErr(t, w.e.Received("b", pos), syscall.EINVAL, "b reports")
		}
		isWaiting(t, f, "a FLUSH that was confirmed only for impossible positions")
		must(t, w.e.Received("b", end))
		isAnswered(t, f, "the FLUSH")
	})
}

// A position in a later log confirms all earlier logs.
func TestConfirmRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, more := confirmWorld(t, Confirm{Members: 1})
		defer w.e.Close()
		more()
		f := flushing(w.e)
		isWaiting(t, f, "a FLUSH in the first log")
		must(t, w.e.Rotate(logfile.Name{Seq: 2, Host: "a"}))
		isWaiting(t, f, "a FLUSH in the first log, after the rotation")
		must(t, w.e.Received("b", w.e.idx.End()))
		isAnswered(t, f, "a FLUSH in a log that the member has finished")
	})
}

// TestConfirmAlone: Status().Confirm.Since is set while data of an answered FLUSH may be on this node alone: until
// enough members have it, also after a restart, after a change of the number of members, and when a member that had the
// data leaves.
func TestConfirmAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 100 * time.Millisecond
		near := Confirm{Members: 1, Patience: timeout}
		w, more := confirmWorld(t, Confirm{})
		alone := func(want bool, when string) {
			t.Helper()
			if s := w.e.Status().Confirm; s.Since.IsZero() == want {
				t.Errorf("%s: unreplicated since %v, want unreplicated: %v", when, s.Since, want)
			}
		}
		half := more()
		end := more()
		isAnswered(t, flushing(w.e), "a FLUSH that waits for no member")
		alone(false, "no member is required")
		w.e.SetConfirm(near)
		alone(true, "a member is required after the FLUSH")
		must(t, w.e.Received("b", half))
		alone(true, "the member has half of the data")
		must(t, w.e.Received("b", end))
		alone(false, "the member has all data")
		must(t, w.e.Received("c", half))
		w.e.KeepMembers([]string{"c"})
		alone(true, "the member that had the data has left")
		must(t, w.e.Received("c", end))
		alone(false, "the other member has all data")

		more()
		f := flushing(w.e)
		time.Sleep(2 * timeout)
		isAnswered(t, f, "a FLUSH after its time limit")
		caught := w.e.idx.End()
		more()
		isAnswered(t, flushing(w.e), "a FLUSH while degraded")
		must(t, w.e.Received("c", caught))
		if w.e.Status().Confirm.Degraded {
			t.Error("degraded although the member had everything up to the timeout")
		}
		alone(true, "the member lacks what was answered while degraded")

		// After a restart the engine does not know what members have.
		w.close()
		w.open()
		w.e.SetConfirm(near)
		w.primary()
		alone(true, "after a restart")
		must(t, w.e.Received("c", caught))
		alone(true, "after a restart, with a member that is behind")
		must(t, w.e.Received("c", w.e.idx.End()))
		alone(false, "after a restart, when the member is in the new log")
		must(t, w.e.Close())
	})
}
