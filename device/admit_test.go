package device

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/internal/logging"
	"mars/device/nbd"
	"mars/internal/testkit/crashfs"
)

// primaryWithoutTimers returns a primary that syncs and writes back only when it has to, and a function that writes 1 MiB.
func primaryWithoutTimers(t *testing.T) (w *world, write func() error) {
	w = newWorld(t, 1, 1<<20, nil, func(c *EngineConfig) {
		c.SyncInterval = time.Hour
		c.WritebackAge = time.Hour
	})
	w.primary()
	data := make([]byte, w.size)
	return w, func() error { return w.e.Submit([]nbd.Op{{Kind: nbd.OpWrite, Len: w.size, Data: data}}) }
}

// A sync begins before writers are slowed down, whatever its interval is.
func TestEarlySync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, write := primaryWithoutTimers(t)
		for w.e.Status().LogEnd <= logging.Unthrottled {
			if s := w.e.Status(); s.LogDurable > 0 {
				t.Fatalf("the log was synced at %d bytes", s.LogDurable)
			}
			must(t, write())
			synctest.Wait()
		}
		if s := w.e.Status(); s.LogDurable != s.LogEnd {
			t.Errorf("%d of %d bytes are durable", s.LogDurable, s.LogEnd)
		}
	})
}

// A writer stays below the limit while a sync hangs, and gets the error of that sync at once.
func TestWriterWaitsForFailingSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hang = time.Minute
		w, write := primaryWithoutTimers(t)
		w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "log-*", Count: 1, Err: syscall.EIO,
			Delay: func(crashfs.Op) { time.Sleep(hang) }})
		began := time.Now()
		var err error
		for i := 0; err == nil && i < 2*logging.ThrottleLimit>>20; i++ {
			err = write()
		}
		if took := time.Since(began); !errors.Is(err, syscall.EIO) || took != hang {
			t.Errorf("got %v after %v, want EIO after %v", err, took, hang)
		}
		if end := w.e.Status().LogEnd; end > logging.ThrottleLimit {
			t.Errorf("%d bytes were logged without a sync", end)
		}
	})
}
