package daemon

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
)

// A marsadm that gets no processor while it probes the lock does not keep marsd from starting.
func TestStartOutlastsProbeOfLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := t.TempDir()
		probe, err := os.Create(filepath.Join(root, schema.LockFile.Path))
		if err != nil {
			t.Fatal(err)
		}
		if err := syscall.Flock(int(probe.Fd()), syscall.LOCK_SH); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, func() {
			_ = syscall.Flock(int(probe.Fd()), syscall.LOCK_UN) // a child of another test can have a copy of the file
			probe.Close()
		})
		lock, err := lockRoot(vfs.OS, root)
		if err != nil {
			t.Fatal(err)
		}
		lock.file.Close()
	})
}
