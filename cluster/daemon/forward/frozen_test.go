package forward

import (
	"testing"
	"time"
)

// A primary that has stalled executes nothing of an old connection. A client that still wants it connects again.
func TestFrozenPrimary(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.open("b", false)
		w.want(w.submit(c, writeOp(0, 1)), nil)
		w.idle()
		old, before, due := w.writerLock().sessions["b"], w.engine.length(), time.Now().Add(-2*Silence)
		old.pulse.due.Store(&due)
		if err := old.execute(frame{kind: kindFlush}); err != errEnded {
			w.t.Errorf("a request of the old connection: %v", err)
		}
		w.want(w.submit(c, writeOp(0, 2)), nil)
		if writes := w.engine.length() - before; old.ctx.Err() == nil || writes != 1 {
			w.t.Errorf("%d writes; the old session has ended with %v", writes, old.ctx.Err())
		}
	})
}
