package logfile

import (
	"bytes"
	"path/filepath"
	"syscall"
	"testing"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// On tmpfs a log takes no memory after its end.
func TestNoAllocationAheadOnTmpfs(t *testing.T) {
	dir, name := testutil.Tmpfs(t), Name{Seq: 1, Host: "a"}
	w, err := Create(dir, name, WriterOptions{FS: vfs.OS})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if _, err := w.Append([]Entry{{Code: CodeWrite, Data: bytes.Repeat([]byte{1}, 4096)}}); err != nil {
		t.Fatal(err)
	}
	var st syscall.Stat_t
	if err := syscall.Stat(filepath.Join(dir, name.String()), &st); err != nil {
		t.Fatal(err)
	}
	if ahead := st.Blocks*512 - st.Size; ahead >= int64(st.Blksize) {
		t.Errorf("%d bytes are allocated after the log", ahead)
	}
}
