package forward

import (
	"syscall"
	"testing"
	"time"
)

// A write is reported and then fails, although each new connection works for small frames.
func TestDeadline(t *testing.T) {
	inWorld(t, func(w *world) {
		c, large := w.open("b", false), writeOp(0, make([]byte, 65536)...)
		w.want(w.submit(c, writeOp(0, 1)), nil)
		w.losesLarge.Store(true)
		since, result := time.Now(), beginSubmit(c, large)
		time.Sleep(slowAge + 2*ageInterval)
		if !c.State().Stalled {
			w.t.Errorf("while the write waits: %+v", c.State())
		}
		w.want(w.await(result), syscall.EIO)
		if took := time.Since(since); took < timeout || took > timeout+ageInterval {
			w.t.Errorf("the write has failed after %v", took)
		}
		w.want(w.read(c, 1), nil)
		w.idle()
		if !c.State().Stalled {
			w.t.Error("a read ends the report of a failed write")
		}
		w.losesLarge.Store(false)
		w.want(w.submit(c, large), nil)
		if c.State().Stalled {
			w.t.Errorf("after the repair: %+v", c.State())
		}
	})
}
