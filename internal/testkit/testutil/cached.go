package testutil

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// Cached returns how many bytes of a file are in the page cache. It skips the test where the kernel cannot tell (before
// Linux 6.5), or where files exist only there.
func Cached(t testing.TB, name string) int64 {
	t.Helper()
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var fs unix.Statfs_t
	var st unix.Cachestat_t
	err = errors.Join(unix.Fstatfs(int(f.Fd()), &fs), unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &st, 0))
	if err != nil || fs.Type == unix.TMPFS_MAGIC {
		t.Skipf("the page cache of %s cannot be measured (file system %#x): %v", name, fs.Type, err)
	}
	return int64(st.Cache) * int64(os.Getpagesize())
}
