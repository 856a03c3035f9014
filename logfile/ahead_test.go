package logfile

import (
	"bytes"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// On tmpfs a goroutine allocates ahead of the log. Close frees that space, also while the goroutine runs.
func TestAllocateAheadOnTmpfs(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	entries := slices.Repeat([]Entry{{Code: CodeWrite, Data: bytes.Repeat([]byte{1}, 4096)}}, 16)
	for _, finished := range []bool{true, false} {
		dir, name := testutil.Tmpfs(t), Name{Seq: 1, Host: "a"}
		w, err := Create(dir, name, WriterOptions{FS: vfs.OS})
		must(err)
		// surplus returns the bytes that are allocated after the log, and the size of a page.
		surplus := func() (n, page int64) {
			var st syscall.Stat_t
			if must(syscall.Stat(filepath.Join(dir, name.String()), &st)); st.Size != w.End() {
				t.Errorf("the file has %d bytes, the log %d", st.Size, w.End())
			}
			return st.Blocks*512 - st.Size, int64(st.Blksize)
		}
		for w.prealloc.pending == nil {
			if _, err := w.Append(entries); err != nil || w.End() > 2*minPrealloc {
				t.Fatalf("no goroutine allocates at %d: %v", w.End(), err)
			}
		}
		if finished {
			must(w.prealloc.wait())
			if n, _ := surplus(); n < minPrealloc {
				t.Errorf("%d bytes are allocated ahead", n)
			}
		}
		must(w.Close())
		if n, page := surplus(); n >= page || w.prealloc.pending != nil {
			t.Errorf("after Close %d bytes are allocated ahead; a goroutine is left: %v", n, w.prealloc.pending != nil)
		}
	}
}
