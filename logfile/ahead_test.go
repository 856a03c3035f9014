package logfile

import (
	"bytes"
	"path/filepath"
	"syscall"
	"testing"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// A log has space after its end until Close, except on tmpfs.
func TestAllocateAhead(t *testing.T) {
	t.Run("temporary directory", func(t *testing.T) { checkAllocateAhead(t, t.TempDir()) })
	t.Run("tmpfs", func(t *testing.T) { checkAllocateAhead(t, testutil.Tmpfs(t)) })
}

func checkAllocateAhead(t *testing.T, dir string) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	name := Name{Seq: 1, Host: "a"}
	w, err := Create(dir, name, WriterOptions{FS: vfs.OS})
	must(err)
	// surplus returns the bytes that are allocated after the log, and the size of a page.
	surplus := func() (n, page int64) {
		var st syscall.Stat_t
		must(syscall.Stat(filepath.Join(dir, name.String()), &st))
		if st.Size != w.End() {
			t.Errorf("the file has %d bytes, the log %d", st.Size, w.End())
		}
		return st.Blocks*512 - st.Size, int64(st.Blksize)
	}
	_, err = w.Append([]Entry{{Code: CodeWrite, Data: bytes.Repeat([]byte{1}, 4096)}})
	must(err)
	n, page := surplus()
	if inMemory := vfs.InMemory(w.file); (inMemory && n >= page) || (!inMemory && n < minPrealloc) {
		t.Errorf("%d bytes are allocated ahead; on tmpfs: %v", n, inMemory)
	}
	must(w.Close())
	if n, page := surplus(); n >= page {
		t.Errorf("after Close %d bytes are allocated ahead", n)
	}
}
