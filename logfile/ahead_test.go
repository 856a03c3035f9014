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
	allocatesAhead := func() bool {
		var st syscall.Stat_t
		must(syscall.Stat(filepath.Join(dir, name.String()), &st))
		return st.Blocks*512-st.Size > minPrealloc/2
	}
	w, err := Create(dir, name, WriterOptions{FS: vfs.OS})
	must(err)
	_, err = w.Append([]Entry{{Code: CodeWrite, Data: bytes.Repeat([]byte{1}, 4096)}})
	must(err)
	if got, want := allocatesAhead(), !vfs.InMemory(w.file); got != want {
		t.Errorf("space is allocated after the log: %v, want %v", got, want)
	}
	must(w.Close())
	if allocatesAhead() {
		t.Error("Close has not freed the space after the log")
	}
}
