package writeback

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"mars/device/internal/report"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// A replica does not delay the writeback of a large memtable, as a primary does.
func TestReplicaDoesNotWait(t *testing.T) {
	w := &Writeback{cfg: Config{Age: 2 * time.Second}}
	replayed := &extent.Memtable{Log: &extent.Log{}, Extents: extent.Map{Count: 2 * CheapExtents}}
	if age := w.dirtyAge(replayed); age != w.cfg.Age {
		t.Errorf("a replica waits %v, want %v", age, w.cfg.Age)
	}
}

// Progress is 0 while writeback fails.
func TestNoProgressWithError(t *testing.T) {
	w := &Writeback{idx: extent.NewIndex(logfile.Position{}, extent.Limits{})}
	w.idx.AddWrittenBack(1)
	if w.Progress() == 0 {
		t.Error("no progress after an extent was written")
	}
	w.diskErr = errors.New("broken")
	if w.Progress() != 0 {
		t.Errorf("progress %d with a disk error, want 0", w.Progress())
	}
}

// ENOSPC of the log during writeback does not count as a full disk.
func TestFullLogIsNoFullDisk(t *testing.T) {
	full := fmt.Errorf("disk: %w", syscall.ENOSPC)
	if !isDiskFull(full) || isDiskFull(fmt.Errorf("writeback: %w", report.LogError{Err: full, Full: true})) || isDiskFull(nil) {
		t.Error("isDiskFull does not distinguish a full log from a full disk")
	}
}
