package disk

import (
	"sync/atomic"
	"testing"
	"time"
)

// A loop device whose backing file hangs does not block the check of other loop devices, and costs at most one thread.
func TestHungLoopFile(t *testing.T) {
	var l loopChecker
	hung, asked := make(chan struct{}), atomic.Int32{}
	defer close(hung)
	attrs := []string{"/sys/block/loop0/loop/backing_file", "/sys/block/loop1/loop/backing_file"}
	look := func(claimed bool) string {
		return l.first(attrs, 20*time.Millisecond, func(attr string) bool {
			if attr == attrs[0] {
				asked.Add(1)
				<-hung
			}
			return claimed
		})
	}
	for _, claimed := range []bool{false, true, false} {
		want := map[bool]string{true: "/dev/loop1"}[claimed]
		if got := look(claimed); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("the hanging file was checked %d times, want once", n)
	}
}

func TestOtherExportFile(t *testing.T) {
	for backingFile, want := range map[string]bool{
		"/run/mars/fuse/r0/r0": true,
		"/host/image/image":    false,
		"/container/bound":     false,
		"/":                    false, // a bound file whose mount is gone
	} {
		if got := isOtherExportFile(backingFile, "/srv/image"); got != want {
			t.Errorf("%s counts as the file of another export: %v", backingFile, got)
		}
	}
}
