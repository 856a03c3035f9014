package testutil

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	sharedMemory = "/dev/shm"
	// memoryReserve is the free space of sharedMemory, in bytes, below which MemoryDir does not use it.
	memoryReserve = 2 << 30
)

// Tmpfs is t.TempDir on a tmpfs. It skips the test if there is none.
func Tmpfs(t testing.TB) string {
	t.Helper()
	if _, ok := statTmpfs(); !ok {
		Skip(t, sharedMemory+" is no writable tmpfs")
	}
	return dirIn(t, sharedMemory)
}

// MemoryDir is t.TempDir for a test that changes many links and works on any file system. It prefers a tmpfs, on which
// a link costs less and a sync nothing. Programs in the directory can be executed.
func MemoryDir(t testing.TB) string {
	t.Helper()
	if fs, ok := statTmpfs(); ok && fs.Flags&unix.ST_NOEXEC == 0 && fs.Bavail*uint64(fs.Bsize) >= memoryReserve {
		return dirIn(t, sharedMemory)
	}
	return dirIn(t, os.TempDir())
}

// dirIn creates a directory with a short name that is removed with the test.
func dirIn(t testing.TB, parent string) string {
	t.Helper()
	dir, err := os.MkdirTemp(parent, "mars-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func statTmpfs() (fs unix.Statfs_t, ok bool) {
	ok = unix.Statfs(sharedMemory, &fs) == nil && fs.Type == unix.TMPFS_MAGIC && unix.Access(sharedMemory, unix.W_OK) == nil
	return fs, ok
}
