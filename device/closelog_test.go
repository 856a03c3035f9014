package device

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/device/nbd"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
)

// flushDuringStop submits a FLUSH while StopLogging waits for the last sync of the log, lets that sync fail, and
// returns the result of the FLUSH.
func flushDuringStop(t *testing.T) error {
	w := newWorld(t, 1, 64<<10, nil, func(c *EngineConfig) { c.SyncInterval, c.WritebackAge = time.Hour, time.Hour })
	w.primary()
	must(t, w.e.Submit([]nbd.Op{write(0, 1, 4096)}))
	syncing, fail := make(chan struct{}), make(chan struct{})
	var once sync.Once
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "log-*", Err: syscall.EIO, Delay: func(crashfs.Op) {
		once.Do(func() { close(syncing) })
		<-fail
	}})
	stopped, flushed := make(chan error, 1), make(chan error, 1)
	go func() { stopped <- w.e.StopLogging(context.Background()) }()
	<-syncing
	go func() { _, err := w.e.FlushNow(); flushed <- err }()
	select {
	case err := <-flushed:
		t.Fatalf("FLUSH is answered before the log is durable: %v", err)
	case <-time.After(20 * time.Millisecond): // a correct engine never answers here, however slow the machine is
	}
	close(fail)
	err := <-flushed
	wantErr(t, <-stopped, syscall.EIO, "failed after")
	return err
}

// A FLUSH that arrives while logging stops is answered only after the last sync of the log, and gets its error.
func TestFlushWhileLoggingStops(t *testing.T) {
	wantErr(t, flushDuringStop(t), syscall.EIO, "failed after")
}

// closeLogMutants: the test above notices when FLUSH does not wait for the last sync of the log.
var closeLogMutants = mutants.Group{
	Run: "TestFlushWhileLoggingStops$",
	Mutants: []mutants.Mutant{
		{Name: "a FLUSH does not wait for the last sync of the log",
			In: "logging.Log.close", Old: "if w != nil && l.failed.Load() == nil {\n\t\tif _, err := w.Finish(); err != nil {\n",
			New: "if false {\n\t\tif _, err := w.Finish(); err != nil {\n"},
	},
}
