package testutil

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// CachedBytes returns how many bytes of a file are in the page cache. The error is errors.ErrUnsupported where the kernel
// cannot tell (before Linux 6.5, and on overlayfs), or where files exist only there.
func CachedBytes(name string) (int64, error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var fs unix.Statfs_t
	var st unix.Cachestat_t
	err = errors.Join(unix.Fstatfs(int(f.Fd()), &fs), unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &st, 0))
	if err != nil || fs.Type == unix.TMPFS_MAGIC || fs.Type == unix.OVERLAYFS_SUPER_MAGIC {
		return 0, fmt.Errorf("measure the page cache of %s (file system %#x): %w", name, fs.Type, errors.Join(errors.ErrUnsupported, err))
	}
	return int64(st.Cache) * int64(os.Getpagesize()), nil
}

// Cached is CachedBytes for a test, which it skips where that is not supported.
func Cached(t testing.TB, name string) int64 {
	t.Helper()
	n, err := CachedBytes(name)
	if errors.Is(err, errors.ErrUnsupported) {
		Skip(t, err.Error())
	} else if err != nil {
		t.Fatal(err)
	}
	return n
}

// DropCached removes a file from the page cache.
func DropCached(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}
