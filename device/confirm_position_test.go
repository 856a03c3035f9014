package device

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/nbd"
	"mars/internal/testkit/crashfs"
	"mars/logfile"
)

// A write that arrives during the sync of a FLUSH is not shipped with it, so that FLUSH must not wait for it.
func TestFlushIgnoresLaterWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, more := confirmWorld(t, Confirm{Members: 1})
		defer w.e.Close()
		before := more()
		syncEnds := make(chan struct{})
		w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "log-*", Count: 1, Delay: func(crashfs.Op) { <-syncEnds }})
		first := flushing(w.e)
		synctest.Wait()
		after := more()
		second := flushing(w.e)
		close(syncEnds)
		isWaiting(t, first, "a FLUSH whose data no member has")

		must(t, w.e.Received("b", before))
		isAnswered(t, first, "a FLUSH whose earlier writes a member has")
		isWaiting(t, second, "a FLUSH after the later write")
		if since := w.e.Status().Confirm.Since; !since.IsZero() {
			t.Errorf("the later write counts as confirmed since %v", since)
		}
		must(t, w.e.Received("b", after))
		isAnswered(t, second, "the second FLUSH")
	})
}

// After a failed sync, the data of a waiting FLUSH is logged again. A member that has only begun the next log lacks it.
func TestFlushFollowsItsDataToNextLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 64<<10, nil, func(c *EngineConfig) {
			c.WritebackAge = time.Hour
			c.BypassTimeout = time.Minute
		})
		w.primary()
		defer w.e.Close()
		w.e.SetConfirm(Confirm{Members: 1})
		w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "log-*", Count: 1, Err: syscall.EIO})
		must(t, w.e.Submit([]nbd.Op{write(0, 1, 4096)}))
		var conditionEnd logfile.Position
		result := make(chan error, 1)
		Backend{w.e}.SyncWhen(func(end logfile.Position) (bool, error) {
			conditionEnd = end
			return true, nil
		}, func(err error) { result <- err })
		synctest.Wait()
		w.restart()

		end := w.e.idx.End()
		must(t, w.e.Received("b", logfile.Position{Log: end.Log, Offset: 1}))
		isWaiting(t, result, "a FLUSH whose data is later in the next log")
		must(t, w.e.Received("b", end))
		isAnswered(t, result, "a FLUSH whose data a member has")
		if conditionEnd != end {
			t.Errorf("the condition has got %v, want %v", conditionEnd, end)
		}
	})
}
