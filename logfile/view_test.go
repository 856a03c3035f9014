package logfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"mars/internal/testkit/crashfs"
)

// A View returns the bytes of its range of the file. If another program truncates the file, Read returns false; an
// unprotected read of the mapping would kill the process.
func TestView(t *testing.T) {
	dir := t.TempDir()
	c, err := OpenChain(nil, dir)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	name := Name{Seq: 1, Host: "a"}
	data := make([]byte, 3*os.Getpagesize()+17)
	for i := range data {
		data[i] = byte(i * 7)
	}
	if err := c.AppendRaw(name, 0, data); err != nil {
		t.Fatal(err)
	}
	start, end := int64(os.Getpagesize()+5), int64(len(data))
	v, err := c.View(name, start, end)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	got := make([]byte, end-start)
	if !v.Read(got, start) || !bytes.Equal(got, data[start:]) {
		t.Error("the View differs from the file")
	}
	if v.Read(got, start+1) || v.Read(got[:1], 0) {
		t.Error("the View has bytes outside its range")
	}
	if err := os.Truncate(filepath.Join(dir, name.String()), 0); err != nil {
		t.Fatal(err)
	}
	if v.Read(got, start) {
		t.Error("Read succeeded on a truncated file")
	}
}

// A file layer without descriptors does not support views.
func TestViewUnsupported(t *testing.T) {
	fsys := crashfs.New(1)
	if err := fsys.Mkdir("/log", 0o700); err != nil {
		t.Fatal(err)
	}
	c, err := OpenChain(fsys, "/log")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	name := Name{Seq: 1, Host: "a"}
	if err := c.AppendRaw(name, 0, []byte("mars")); err != nil {
		t.Fatal(err)
	}
	if _, err := c.View(name, 0, 4); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("View: %v, want ErrUnsupported", err)
	}
}
