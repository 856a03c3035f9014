package logfile

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

// eager fills the file ahead of the log from the second sync on.
var eager = Fill{Syncs: 1, Window: time.Hour, PerSync: 1 << 30, Ahead: 8 << 10, Anywhere: true}

const fillDir = "/log"

func fillFS(t *testing.T) *crashfs.FS {
	t.Helper()
	fsys := crashfs.New(1)
	must(t, fsys.Mkdir(fillDir, 0o700))
	fsys.SyncAll()
	return fsys
}

// appendSynced appends a record of n bytes and makes it durable.
func appendSynced(t *testing.T, w *Writer, n int) {
	t.Helper()
	_, err := w.Append([]Entry{{Pos: 0, Code: CodeWrite, Data: bytes.Repeat([]byte{7}, n)}})
	must(t, err)
	_, err = w.Sync()
	must(t, err)
}

func fileSize(t *testing.T, fsys vfs.FS, name Name) int64 {
	t.Helper()
	st, err := fsys.Lstat(filepath.Join(fillDir, name.String()))
	must(t, err)
	return st.Size()
}

// filled returns a log with two records and zeros after them.
func filled(t *testing.T, fsys vfs.FS, name Name) *Writer {
	t.Helper()
	w, err := Create(fillDir, name, WriterOptions{FS: fsys, Fill: eager})
	must(t, err)
	appendSynced(t, w, 600)
	if size := fileSize(t, fsys, name); size != w.End() {
		t.Errorf("after one sync the file has %d bytes, the log %d", size, w.End())
	}
	appendSynced(t, w, 600)
	testutil.WaitFor(t, time.Minute, "the file is filled", func() bool { return fileSize(t, fsys, name) >= w.End()+eager.Ahead })
	return w
}

// Appends overwrite the zeros. Finish durably removes the rest of them, and appending still works after it.
func TestFill(t *testing.T) {
	fsys, name := fillFS(t), Name{Seq: 1, Host: "a"}
	w := filled(t, fsys, name)
	for range 40 { // over the zeros and beyond them
		appendSynced(t, w, 1000)
	}
	end, err := w.Finish()
	must(t, err)
	if end != w.End() {
		t.Errorf("Finish reports %d durable bytes, want %d", end, w.End())
	}
	for what, fs := range map[string]vfs.FS{"in memory": fsys, "after a power cut": fsys.Crash(crashfs.LoseAll, newRand(1))} {
		if size := fileSize(t, fs, name); size != end {
			t.Errorf("%s: a finished log of %d bytes has a file of %d bytes", what, end, size)
		}
	}
	appendSynced(t, w, 1000)
	appendSynced(t, w, 1000)
	must(t, w.Close())
	if size := fileSize(t, fsys, name); size != w.End() {
		t.Errorf("a closed log of %d bytes has a file of %d bytes", w.End(), size)
	}
	f, err := fsys.OpenFile(filepath.Join(fillDir, name.String()), syscall.O_RDONLY, 0)
	must(t, err)
	defer f.Close()
	res, err := Verify(f, w.End(), name, Strict)
	must(t, err)
	if res.Err != nil || res.Records != 44 {
		t.Errorf("Verify: %+v, want 44 records", res)
	}
}

// Zeros that a killed process has left count as reserved, not as damage. CutFill removes them.
func TestFillAfterKill(t *testing.T) {
	fsys, name := fillFS(t), Name{Seq: 1, Host: "a"}
	w := filled(t, fsys, name)
	left := fsys.KillState()
	end := w.End()
	must(t, w.Close())

	size := fileSize(t, left, name)
	f, err := left.OpenFile(filepath.Join(fillDir, name.String()), syscall.O_RDONLY, 0)
	must(t, err)
	defer f.Close()
	res, err := Verify(f, size, name, Strict)
	must(t, err)
	if res != (VerifyResult{Records: 2, End: end, Reserved: size - end}) {
		t.Errorf("verify: %+v, the file has %d bytes, the log %d", res, size, end)
	}
	list, err := ListWritten(left, fillDir, "a")
	must(t, err)
	if len(list) != 1 || list[0].Size != end {
		t.Errorf("list: %+v, the log has %d bytes", list, end)
	}
	c, err := OpenChain(left, fillDir)
	must(t, err)
	defer c.Close()
	must(t, c.CutFill("b"))
	if got := fileSize(t, left, name); got != size {
		t.Errorf("the log of another host was cut to %d bytes", got)
	}
	must(t, c.CutFill("a"))
	if got := fileSize(t, left, name); got != end {
		t.Errorf("CutFill left %d bytes, want %d", got, end)
	}
}

// WrittenLength returns the length of the log also while the file is being filled.
func TestWrittenLengthWhileFilling(t *testing.T) {
	fsys, name := fillFS(t), Name{Seq: 1, Host: "a"}
	w, err := Create(fillDir, name, WriterOptions{FS: fsys})
	must(t, err)
	defer w.Close()
	appendSynced(t, w, 600)
	for end, steps := int64(5*fillStep), 0; w.fill.writeNext(w.file, end) > 0; steps++ {
		size := fileSize(t, fsys, name)
		if n, err := WrittenLength(fsys, filepath.Join(fillDir, name.String()), size); n != w.End() || err != nil {
			t.Errorf("after step %d the file has %d bytes; WrittenLength returns %d (%v), want %d", steps, size, n, err, w.End())
		}
	}
}

// If there is no space for zeros, the log continues without them.
func TestFillWithoutSpace(t *testing.T) {
	fsys, name := fillFS(t), Name{Seq: 1, Host: "a"}
	w, err := Create(fillDir, name, WriterOptions{FS: fsys, Fill: eager})
	must(t, err)
	w.fill.space = func() int64 { return math.MaxInt64 }
	appendSynced(t, w, 600)
	fsys.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Err: syscall.ENOSPC, Short: true, After: 1, Count: 1})
	appendSynced(t, w, 600)
	<-w.fill.running
	if size := fileSize(t, fsys, name); size != w.End() {
		t.Errorf("after a failed fill the file has %d bytes, the log %d", size, w.End())
	}
	for range 20 {
		appendSynced(t, w, 600)
	}
	must(t, w.Close())
	if size := fileSize(t, fsys, name); size != w.End() {
		t.Errorf("a closed log of %d bytes has a file of %d bytes", w.End(), size)
	}
}

// Length finds the end of the records in a file that ends with zeros.
func TestLength(t *testing.T) {
	rng := newRand(7)
	log := encodeAll(t, sealed(1, 0, noise(rng, 100)), sealed(2, 0, noise(rng, 100)))
	zeroDigest := bytes.Clone(log)
	clear(zeroDigest[len(log)-16:])
	highSeq := bytes.Clone(zeroDigest)
	binary.LittleEndian.PutUint32(highSeq[len(log)-20:], 1)
	cut := log[:len(log)-30]
	for name, c := range map[string]struct {
		log  []byte
		size int
		want int
	}{
		"no zeroes":              {log, len(log), len(log)},
		"zeroes":                 {log, 8192, len(log)},
		"a digest of zeroes":     {zeroDigest, 8192, len(log)},
		"a small number as well": {highSeq, 8192, len(log)},
		"an unfinished record":   {cut, 4096, len(cut)},
		"not a multiple":         {log, 8191, 8191},
		"nothing but zeroes":     {nil, 8192, 8192},
		"too many zeroes":        {log, maxFill + 8192, maxFill + 8192},
	} {
		p := make([]byte, c.size)
		copy(p, c.log)
		if got, err := Length(bytes.NewReader(p), int64(c.size)); err != nil || got != int64(c.want) {
			t.Errorf("%s: got %d (%v), want %d", name, got, err, c.want)
		}
	}
}

// A Reader of a chain does not see the zeros after a log that is being written.
func TestReaderOfFilledLog(t *testing.T) {
	fsys, name := fillFS(t), Name{Seq: 1, Host: "a"}
	c, err := OpenChain(fsys, fillDir)
	must(t, err)
	defer c.Close()
	w, err := c.Create(name, WriterOptions{Fill: eager})
	must(t, err)
	defer w.Close()
	appendSynced(t, w, 600)
	appendSynced(t, w, 600)
	testutil.WaitFor(t, time.Minute, "the file is filled", func() bool { return fileSize(t, fsys, name) > w.End() })
	r, err := c.NewReader(name, ReaderOptions{End: -1})
	must(t, err)
	defer r.Close()
	for range 2 {
		_, err = r.Next(context.Background())
		must(t, err)
	}
	if _, err := r.Next(context.Background()); !errors.Is(err, io.EOF) {
		t.Errorf("Next after the last record: %v, want io.EOF", err)
	}
	list, err := c.List()
	must(t, err)
	if len(list) != 1 || list[0].Size != w.End() {
		t.Errorf("list: %+v, the log has %d bytes", list, w.End())
	}
}

// On a real file system, unlike on crashfs, the file is filled through its own descriptor.
func TestFillRealFile(t *testing.T) {
	dir, name := t.TempDir(), Name{Seq: 1, Host: "a"}
	w, err := Create(dir, name, WriterOptions{Fill: eager})
	must(t, err)
	w.fill.space = func() int64 { return math.MaxInt64 }
	size := func() int64 {
		st, err := vfs.OS.Lstat(filepath.Join(dir, name.String()))
		must(t, err)
		return st.Size()
	}
	appendSynced(t, w, 600)
	appendSynced(t, w, 600)
	testutil.WaitFor(t, time.Minute, "the file is filled", func() bool { return size() >= w.End()+eager.Ahead })
	appendSynced(t, w, 3000)
	must(t, w.Close())
	if size() != w.End() {
		t.Errorf("a closed log of %d bytes has a file of %d bytes", w.End(), size())
	}
	f, err := vfs.OS.OpenFile(filepath.Join(dir, name.String()), syscall.O_RDONLY, 0)
	must(t, err)
	defer f.Close()
	if res, err := Verify(f, w.End(), name, Strict); err != nil || res.Err != nil || res.Records != 3 {
		t.Errorf("Verify: %+v, %v; want 3 records", res, err)
	}
}
