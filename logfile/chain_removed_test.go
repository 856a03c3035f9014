package logfile

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"mars/internal/format/logrecord"
)

// When another program removes or replaces the log that is being written, Removed reports that, no record is lost, and
// PutBack restores the file.
func TestRemovedLog(t *testing.T) {
	for name, take := range map[string]func(path string) error{
		"removed":   os.Remove,
		"renamed":   func(path string) error { return os.Rename(path, path+".old") },
		"tombstone": func(path string) error { return errors.Join(os.Remove(path), os.Symlink(tombstoneTarget, path)) },
		"replaced": func(path string) error {
			return errors.Join(os.WriteFile(path+".new", []byte("restored"), 0o600), os.Rename(path+".new", path))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, _, dir := newChain(t)
			path := filepath.Join(dir, testName.String())
			w, err := c.Create(testName, WriterOptions{})
			must(t, err)
			must(t, errOf(w.Append([]Entry{write(0, []byte("before"))})))
			if c.Removed(testName) {
				t.Fatal("Removed is true for an unchanged log")
			}
			must(t, take(path))
			if !c.Removed(testName) {
				t.Fatal("Removed is false")
			}
			end, err := w.Append([]Entry{write(4096, []byte("after"))})
			must(t, err)
			buf := make([]byte, len("before"))
			if _, err := c.ReadAt(testName, buf, logrecord.HeaderSize); err != nil || string(buf) != "before" {
				t.Errorf("read %q, %v", buf, err)
			}

			if err := c.PutBack(testName); !errors.Is(err, errInUse) {
				t.Errorf("PutBack with an open Writer: %v, want ErrInUse", err)
			}
			release, err := c.Hold(testName)
			must(t, err)
			must(t, errOf(w.Sync()))
			must(t, w.Close())
			must(t, errOf(c.List())) // List forgets missing files; Hold must keep this one
			must(t, c.PutBack(testName))
			release()
			durable, err := c.Durable(testName)
			wantInt(t, "durable", durable, err, end)
			data, err := os.ReadFile(path)
			if err != nil || int64(len(data)) != end || !bytes.Contains(data, []byte("before")) || !bytes.Contains(data, []byte("after")) {
				t.Errorf("the restored file has %d bytes, want %d with both records: %v", len(data), end, err)
			}
		})
	}
}

// A PutBack that fails leaves no file, and the log can be read until it is released.
func TestPutBackFails(t *testing.T) {
	c, fsys, dir := newChain(t)
	w, err := c.Create(testName, WriterOptions{})
	must(t, err)
	must(t, errOf(w.Append([]Entry{write(0, []byte("before"))})))
	release, err := c.Hold(testName)
	must(t, err)
	must(t, w.Close())
	must(t, os.Remove(filepath.Join(dir, testName.String())))
	fsys.set(func() { fsys.write = func(int64, int) (int, error) { return 0, errFull } })
	if err := c.PutBack(testName); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("PutBack on a full disk: %v, want ENOSPC", err)
	}
	if list, _ := os.ReadDir(dir); len(list) > 0 {
		t.Errorf("PutBack has left the file %s", list[0].Name())
	}
	buf := make([]byte, 6)
	if _, err := c.ReadAt(testName, buf, logrecord.HeaderSize); err != nil || string(buf) != "before" {
		t.Errorf("read %q, %v", buf, err)
	}
	release()
	must(t, errOf(c.List()))
	if _, err := c.Size(testName); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("size of a missing file: %v, want ErrNotExist", err)
	}
}

// Lost distinguishes zeros that were written from those of a log that another program has truncated and its writer then
// extended.
func TestLost(t *testing.T) {
	const block = 64 << 10
	dir := t.TempDir()
	c, err := OpenChain(nil, dir)
	must(t, err)
	defer c.Close()
	must(t, c.AppendRaw(testName, 0, bytes.Repeat([]byte("x"), block)))
	must(t, c.AppendRaw(testName, block, make([]byte, 2*block)))
	if c.Lost(testName, block) || c.Lost(testName, 2*block) {
		t.Fatal("written zeros count as lost")
	}
	path := filepath.Join(dir, testName.String())
	must(t, os.Truncate(path, block))
	if !c.Lost(testName, block) {
		t.Error("data after the end of the file do not count as lost")
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	defer f.Close()
	_, err = f.WriteAt(make([]byte, block), 2*block) // the writer continues at its old offset
	must(t, err)
	if !c.Lost(testName, block) || c.Lost(testName, 2*block) {
		t.Errorf("in the hole of the file lost: %v, want true; after it: %v, want false", c.Lost(testName, block), c.Lost(testName, 2*block))
	}
}
