package logfile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

func newChain(t testing.TB) (*Chain, *faultFS, string) {
	t.Helper()
	dir, fsys := t.TempDir(), newFaultFS()
	c, err := OpenChain(fsys, dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil && !errors.Is(err, errClosed) {
			t.Error(err)
		}
		if n := fsys.count(&fsys.open); n != 0 && !t.Failed() {
			t.Errorf("%d descriptors leaked", n)
		}
	})
	return c, fsys, dir
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantInt(t testing.TB, what string, got int64, err error, want int64) {
	t.Helper()
	if err != nil || got != want {
		t.Errorf("%s is %d (%v), want %d", what, got, err, want)
	}
}

func TestList(t *testing.T) {
	dir := t.TempDir()
	for _, n := range []string{"log-000000002-b", "log-000000010-a", "log-000000002-a-x", "log-1-a", "log-000000000-a", "notes", ".tmp-log-000000001-a"} {
		must(t, os.WriteFile(filepath.Join(dir, n), []byte(n), 0o600))
	}
	must(t, os.Symlink(tombstoneTarget, filepath.Join(dir, "log-000000001-a")))
	must(t, os.Symlink("log-000000002-b", filepath.Join(dir, "log-000000003-a")))
	must(t, os.Mkdir(filepath.Join(dir, "log-000000004-a"), 0o700))
	c, err := OpenChain(nil, dir)
	must(t, err)
	list, err := c.List()
	must(t, err)
	want := []Name{{Seq: 2, Host: "a-x"}, {Seq: 2, Host: "b"}, {Seq: 10, Host: "a"}}
	if len(list) != len(want) {
		t.Fatalf("%v, want %v", list, want)
	}
	for i, info := range list {
		if info.Name != want[i] || info.Size != int64(len(want[i].String())) || time.Since(info.ModTime) > time.Hour {
			t.Errorf("got %+v, want %v", info, want[i])
		}
	}
	must(t, c.Close())
	if _, err := OpenChain(nil, filepath.Join(dir, "absent")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("OpenChain in a missing directory: %v, want ErrNotExist", err)
	}
	if _, err := OpenChain(nil, filepath.Join(dir, "notes")); err == nil {
		t.Error("OpenChain accepted a file")
	}
}

// While a Writer has a log open, the chain returns its lengths and refuses all other changes. After Close the lengths
// stay known.
func TestChainWriter(t *testing.T) {
	c, fsys, _ := newChain(t)
	w, err := c.Create(testName, WriterOptions{})
	must(t, err)
	end, err := w.Append([]Entry{write(0, []byte("hello"))})
	must(t, err)
	size, err := c.Size(testName)
	wantInt(t, "size", size, err, end)
	durable, err := c.Durable(testName)
	wantInt(t, "durable", durable, err, 0)

	buf := make([]byte, 5)
	if _, err := c.ReadAt(testName, buf, logrecord.HeaderSize); err != nil || string(buf) != "hello" {
		t.Errorf("read %q, %v", buf, err)
	}
	for what, err := range map[string]error{
		"create":   errOf(c.Create(testName, WriterOptions{})),
		"append":   c.AppendRaw(testName, end, []byte("x")),
		"truncate": c.Truncate(testName, 0),
		"remove":   c.Remove(testName),
		"sync":     errOf(c.SyncRaw(testName)),
	} {
		if !errors.Is(err, errInUse) {
			t.Errorf("%s with an open Writer: %v, want ErrInUse", what, err)
		}
	}
	if _, err := w.Sync(); err != nil {
		t.Fatal(err)
	}
	durable, err = c.Durable(testName)
	wantInt(t, "durable", durable, err, end)
	end, err = w.Append([]Entry{write(0, []byte("more"))})
	must(t, err)
	must(t, w.Close())
	durable, err = c.Durable(testName)
	wantInt(t, "durable after Close", durable, err, end)
	before := fsys.count(&fsys.syncs)
	durable, err = c.SyncRaw(testName)
	wantInt(t, "SyncRaw after Close", durable, err, end)
	if fsys.count(&fsys.syncs) != before {
		t.Error("a durable file was synced again")
	}
	if _, err := c.Create(testName, WriterOptions{}); !errors.Is(err, errNotEmpty) {
		t.Errorf("Create of an existing log with records: %v, want ErrNotEmpty", err)
	}
	must(t, c.Remove(testName))
	if _, err := c.Size(testName); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Size of a removed log: %v, want ErrNotExist", err)
	}
	must(t, c.Remove(testName)) // removing it again is no error
}

func errOf[T any](_ T, err error) error { return err }

// Data whose sync has failed does not become durable when the Writer is closed and the file is synced again.
func TestChainWriterSyncFailure(t *testing.T) {
	c, fsys, _ := newChain(t)
	w, err := c.Create(testName, WriterOptions{})
	must(t, err)
	first, err := w.Append([]Entry{write(0, []byte("hello"))})
	must(t, err)
	must(t, errOf(w.Sync()))
	must(t, errOf(w.Append([]Entry{write(0, []byte("lost"))})))
	fsys.set(func() { fsys.sync = func() error { return syscall.EIO } })
	if err := w.Close(); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	fsys.set(func() { fsys.sync = nil })
	durable, err := c.SyncRaw(testName)
	if !errors.Is(err, syscall.EIO) || durable != first {
		t.Errorf("after a failed sync %d bytes are durable (%v), want %d", durable, err, first)
	}
	must(t, c.Truncate(testName, first))
	durable, err = c.SyncRaw(testName)
	wantInt(t, "durable after repair", durable, err, first)
}

// After a failed sync a fetched log is durable only when everything after the last successful sync has been written
// again (Rewrite).
func TestChainRewrite(t *testing.T) {
	c, fsys, _ := newChain(t)
	log, _ := bigLog(t, 20_000)
	must(t, c.AppendRaw(testName, 0, log[:5000]))
	must(t, errOf(c.SyncRaw(testName)))
	must(t, c.AppendRaw(testName, 5000, log[5000:]))
	fsys.set(func() { fsys.sync = func() error { return syscall.EIO } })
	if _, err := c.SyncRaw(testName); !errors.Is(err, syscall.EIO) || !c.Unsynced(testName) {
		t.Fatalf("failed sync: unsynced %v, %v; want true, EIO", c.Unsynced(testName), err)
	}
	if _, err := c.Rewrite(testName, 5000); !errors.Is(err, syscall.EIO) || !c.Unsynced(testName) {
		t.Errorf("Rewrite on a failing disk: unsynced %v, %v; want true, EIO", c.Unsynced(testName), err)
	}
	from := int64(len(log))
	fsys.set(func() {
		fsys.sync = nil
		fsys.write = func(off int64, n int) (int, error) { from = min(from, off); return n, nil }
	})
	if _, err := c.SyncRaw(testName); !errors.Is(err, syscall.EIO) {
		t.Errorf("a later sync hides the failed one: %v, want EIO", err)
	}
	must(t, errOf(c.Rewrite(testName, 5000)))
	if from != 5000 || c.Unsynced(testName) {
		t.Errorf("rewritten from %d on, want 5000; unsynced %v, want false", from, c.Unsynced(testName))
	}
	durable, err := c.Durable(testName)
	wantInt(t, "durable", durable, err, int64(len(log)))
}

// AppendRaw accepts pieces of any size that continue the log, and refuses others with an offsetError. A tombstone is
// replaced by the new log.
func TestChainRaw(t *testing.T) {
	c, fsys, dir := newChain(t)
	log, recs := bigLog(t, 200_000)
	path := filepath.Join(dir, testName.String())

	var off *offsetError
	if err := c.AppendRaw(testName, 10, log); !errors.As(err, &off) || off.Have != 0 {
		t.Fatalf("AppendRaw at 10 of a missing log: %v, want an OffsetError", err)
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Fatal("a refused piece has created a file")
	}
	must(t, os.Symlink(tombstoneTarget, path))
	rng := newRand(40)
	for n := 0; n < len(log); {
		p := log[n:min(len(log), n+1+rng.IntN(9000))]
		must(t, c.AppendRaw(testName, int64(n), p))
		n += len(p)
		for _, at := range []int64{0, int64(n) - 1, int64(n) + 1} {
			if at == int64(n) {
				continue
			}
			if err := c.AppendRaw(testName, at, p); !errors.As(err, &off) || off.Have != int64(n) || off.Offset != at || off.Log != testName {
				t.Fatalf("append at %d, size %d: %v", at, n, err)
			}
		}
	}
	if st, err := os.Lstat(path); err != nil || st.Mode() != 0o600 || st.Size() != int64(len(log)) {
		t.Errorf("file is %v, %v", st, err)
	}
	size, err := c.Size(testName)
	wantInt(t, "size", size, err, int64(len(log)))
	durable, err := c.SyncRaw(testName)
	wantInt(t, "durable", durable, err, int64(len(log)))

	r, err := c.NewReader(testName, ReaderOptions{Mode: Strict, End: -1})
	must(t, err)
	defer r.Close()
	for i := range recs {
		rec, err := r.Next(t.Context())
		if err != nil {
			t.Fatal(i, err)
		}
		recs[i].check(t, *rec)
	}
	must(t, c.AppendRaw(testName, size, nil))
	if fsys.count(&fsys.dirSyncs) == 0 {
		t.Error("the directory was not synced")
	}
}

// A failed AppendRaw leaves the size as it was. After a failed sync all further syncs fail, until the file is truncated
// to its durable length.
func TestChainRawFailures(t *testing.T) {
	c, fsys, _ := newChain(t)
	piece := make([]byte, 1000)
	must(t, c.AppendRaw(testName, 0, piece))
	must(t, errOf(c.SyncRaw(testName)))
	for _, short := range []error{errFull, nil} {
		fsys.set(func() { fsys.write = func(int64, int) (int, error) { return 400, short } })
		want := error(syscall.ENOSPC)
		if short == nil {
			want = io.ErrShortWrite
		}
		if err := c.AppendRaw(testName, 1000, piece); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	fsys.set(func() { fsys.trunc = func(int64) error { return syscall.EIO } })
	must(t, func() error { c.AppendRaw(testName, 1000, piece); return nil }())
	fsys.set(func() { fsys.write, fsys.trunc = nil, nil })
	var off *offsetError
	if err := c.AppendRaw(testName, 1000, piece); !errors.As(err, &off) || off.Have != 1400 {
		t.Errorf("after a failed truncation the size is not 1400: %v", err)
	}
	must(t, c.Truncate(testName, 1000))
	must(t, c.AppendRaw(testName, 1000, piece))

	fsys.set(func() { fsys.sync = func() error { return syscall.EIO } })
	durable, err := c.SyncRaw(testName)
	if !errors.Is(err, syscall.EIO) || durable != 1000 {
		t.Errorf("failed sync: %d bytes durable, %v; want 1000, EIO", durable, err)
	}
	fsys.set(func() { fsys.sync = nil })
	if durable, err := c.SyncRaw(testName); !errors.Is(err, syscall.EIO) || durable != 1000 {
		t.Errorf("sync after a failed one: %d bytes durable, %v; want 1000, EIO", durable, err)
	}
	if err := c.AppendRaw(testName, 2000, piece); !errors.Is(err, syscall.EIO) {
		t.Errorf("AppendRaw after a failed sync: %v, want EIO", err)
	}
	if err := c.Truncate(testName, 1500); !errors.Is(err, syscall.EIO) {
		t.Errorf("Truncate that keeps unsynced bytes: %v, want EIO", err)
	}
	must(t, c.Truncate(testName, 1000))
	must(t, c.AppendRaw(testName, 1000, piece))
	durable, err = c.SyncRaw(testName)
	wantInt(t, "durable", durable, err, 2000)
}

func TestChainTruncate(t *testing.T) {
	c, _, dir := newChain(t)
	must(t, c.AppendRaw(testName, 0, make([]byte, 1000)))
	for _, size := range []int64{-1, 1001} {
		if err := c.Truncate(testName, size); err == nil {
			t.Errorf("Truncate to %d was accepted", size)
		}
	}
	must(t, c.Truncate(testName, 300))
	durable, err := c.Durable(testName)
	wantInt(t, "durable", durable, err, 300)
	if st, _ := os.Stat(filepath.Join(dir, testName.String())); st.Size() != 300 {
		t.Errorf("the file has %d bytes, want 300", st.Size())
	}
	if err := c.Truncate(Name{Seq: 9, Host: "x"}, 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Truncate of a missing log: %v, want ErrNotExist", err)
	}
}

// A file from an earlier run counts as durable only after the chain has synced it.
func TestChainFirstUse(t *testing.T) {
	c, fsys, dir := newChain(t)
	must(t, os.WriteFile(filepath.Join(dir, testName.String()), make([]byte, 700), 0o600))
	fsys.set(func() { fsys.sync = func() error { return syscall.EIO } })
	if d, err := c.Durable(testName); !errors.Is(err, syscall.EIO) || d != 0 {
		t.Errorf("after a failed sync %d bytes are durable (%v), want 0 and EIO", d, err)
	}
	if _, _, err := c.Wait(t.Context(), testName, 0); !errors.Is(err, syscall.EIO) {
		t.Errorf("Wait after a failed sync: %v, want EIO", err)
	}
	fsys.set(func() { fsys.sync = nil })
	other := Name{Seq: 8, Host: "b"}
	must(t, os.WriteFile(filepath.Join(dir, other.String()), make([]byte, 700), 0o600))
	before := fsys.count(&fsys.syncs)
	for range 3 {
		d, err := c.Durable(other)
		wantInt(t, "durable", d, err, 700)
	}
	if n := fsys.count(&fsys.syncs) - before; n != 1 {
		t.Errorf("%d syncs, want 1", n)
	}
}

type waited struct {
	durable int64
	sealed  bool
	err     error
}

// Wait returns when more bytes are durable, the log is complete or removed, the context ends, or the chain is closed.
// That is tested with a Writer and with fetched pieces.
func TestChainWait(t *testing.T) {
	c, _, _ := newChain(t)
	wait := func(ctx context.Context, name Name, beyond int64) <-chan waited {
		ch := make(chan waited, 1)
		go func() {
			d, s, err := c.Wait(ctx, name, beyond)
			ch <- waited{d, s, err}
		}()
		return ch
	}
	parked := func(name Name) {
		t.Helper()
		testutil.WaitFor(t, testutil.Timeout, "the waiter to park", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.files[name] != nil && c.files[name].changed != nil
		})
	}
	expect := func(ch <-chan waited, want waited) {
		t.Helper()
		select {
		case got := <-ch:
			if got.durable != want.durable || got.sealed != want.sealed || !errors.Is(got.err, want.err) || (got.err == nil) != (want.err == nil) {
				t.Errorf("got %+v, want %+v", got, want)
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("still waiting for %+v", want)
		}
	}

	w, err := c.Create(testName, WriterOptions{})
	must(t, err)
	ch := wait(t.Context(), testName, 0)
	parked(testName)
	end, err := w.Append([]Entry{write(0, []byte("x"))})
	must(t, err)
	must(t, errOf(w.Sync()))
	expect(ch, waited{end, false, nil})
	expect(wait(t.Context(), testName, 0), waited{end, false, nil})

	// MarkComplete before the last sync: the log is not complete until the rest is durable.
	must(t, errOf(w.Append([]Entry{write(0, []byte("y"))})))
	c.MarkComplete(testName)
	ch = wait(t.Context(), testName, end)
	parked(testName)
	must(t, w.Close())
	expect(ch, waited{2 * end, true, nil})
	expect(wait(t.Context(), testName, 2*end), waited{2 * end, true, nil})

	// Fetched pieces.
	raw := Name{Seq: 8, Host: "b"}
	must(t, c.AppendRaw(raw, 0, make([]byte, 100)))
	must(t, errOf(c.SyncRaw(raw)))
	ch = wait(t.Context(), raw, 100)
	parked(raw)
	must(t, c.AppendRaw(raw, 100, make([]byte, 100)))
	must(t, errOf(c.SyncRaw(raw)))
	expect(ch, waited{200, false, nil})
	ch = wait(t.Context(), raw, 200)
	parked(raw)
	c.MarkComplete(raw)
	expect(ch, waited{200, true, nil})
	must(t, c.Truncate(raw, 150)) // the log is no longer complete
	cause := errors.New("disconnected")
	ctx, cancel := context.WithCancelCause(t.Context())
	ch = wait(ctx, raw, 150)
	parked(raw)
	cancel(cause)
	expect(ch, waited{150, false, cause})
	c.notify(c.files[raw]) // discards what the cancelled waiter has left
	ch = wait(t.Context(), raw, 150)
	parked(raw)
	must(t, c.Remove(raw))
	expect(ch, waited{150, false, fs.ErrNotExist})
	expect(wait(t.Context(), raw, 0), waited{0, false, fs.ErrNotExist})

	last := Name{Seq: 9, Host: "c"}
	must(t, c.AppendRaw(last, 0, make([]byte, 10)))
	ch = wait(t.Context(), last, 10)
	parked(last)
	must(t, c.Close())
	expect(ch, waited{10, false, errClosed})
	expect(wait(t.Context(), last, 0), waited{0, false, errClosed})
	if err := c.Close(); !errors.Is(err, errClosed) {
		t.Errorf("second Close: %v, want ErrClosed", err)
	}
}

// An open Reader can read a removed log to its end.
func TestChainRemoveInUse(t *testing.T) {
	c, fsys, dir := newChain(t)
	log, recs := bigLog(t, 3*logrecord.BigChunk/2)
	must(t, c.AppendRaw(testName, 0, log))
	r, err := c.NewReader(testName, ReaderOptions{Mode: Strict, End: -1})
	must(t, err)
	must(t, errOf(r.Next(t.Context())))
	must(t, c.Remove(testName))
	if _, err := os.Lstat(filepath.Join(dir, testName.String())); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the removed file exists: %v", err)
	}
	for i := 1; i < len(recs); i++ {
		must(t, errOf(r.Next(t.Context())))
	}
	if _, err := c.ReadAt(testName, make([]byte, 1), 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("ReadAt of a removed log: %v, want ErrNotExist", err)
	}
	if fsys.count(&fsys.open) != 1 {
		t.Errorf("%d open descriptors, want only that of the Reader", fsys.count(&fsys.open))
	}
	r.Close()
	r.Close()
	if fsys.count(&fsys.open) != 0 {
		t.Error("the Reader's descriptor is still open")
	}
}

// A Reader that was not closed does not leak its descriptor.
func TestChainUnclosedReader(t *testing.T) {
	c, fsys, _ := newChain(t)
	must(t, c.AppendRaw(testName, 0, make([]byte, 10)))
	must(t, errOf(c.NewReader(testName, ReaderOptions{End: -1})))
	must(t, c.Remove(testName))
	testutil.WaitFor(t, testutil.Timeout, "the descriptor to be closed", func() bool {
		runtime.GC()
		return fsys.count(&fsys.open) == 0
	})
}

// Another program has replaced a log by a tombstone. The chain neither follows nor removes it.
func TestChainTombstone(t *testing.T) {
	c, fsys, dir := newChain(t)
	path := filepath.Join(dir, testName.String())
	must(t, c.AppendRaw(testName, 0, make([]byte, 10)))
	must(t, errOf(c.SyncRaw(testName)))
	tomb := filepath.Join(dir, ".tmp")
	must(t, os.Symlink(tombstoneTarget, tomb))
	must(t, os.Rename(tomb, path))
	if list, err := c.List(); err != nil || len(list) != 0 {
		t.Errorf("list is %v, %v", list, err)
	}
	if fsys.count(&fsys.open) != 0 {
		t.Error("the descriptor of the deleted file is still open")
	}
	if _, err := c.Size(testName); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("size of a deleted log: %v, want ErrNotExist", err)
	}
	must(t, c.Remove(testName))
	if s, err := os.Readlink(path); err != nil || s != tombstoneTarget {
		t.Errorf("the tombstone has the target %q (%v)", s, err)
	}
}

// A chain with many logs keeps few descriptors open, and none of removed logs.
func TestChainDescriptors(t *testing.T) {
	c, fsys, _ := newChain(t)
	var r *Reader
	for i := range 5 * maxOpen {
		n := Name{Seq: i + 1, Host: "h"}
		must(t, c.AppendRaw(n, 0, []byte{byte(i)}))
		must(t, errOf(c.SyncRaw(n)))
		if i == 0 {
			var err error
			r, err = c.NewReader(n, ReaderOptions{End: -1})
			must(t, err)
		}
	}
	defer r.Close()
	if n := fsys.count(&fsys.open); n > maxOpen+2 {
		t.Errorf("%d descriptors are open, want at most %d", n, maxOpen+2)
	}
	for i := range 5 * maxOpen {
		buf := make([]byte, 1)
		if _, err := c.ReadAt(Name{Seq: i + 1, Host: "h"}, buf, 0); err != nil || buf[0] != byte(i) {
			t.Fatalf("log %d: %v, %v", i+1, buf, err)
		}
		d, err := c.Durable(Name{Seq: i + 1, Host: "h"})
		wantInt(t, "durable", d, err, 1)
	}
	before := fsys.count(&fsys.opened)
	for i := range 5 * maxOpen {
		d, err := c.Durable(Name{Seq: i + 1, Host: "h"})
		wantInt(t, "durable", d, err, 1)
	}
	if n := fsys.count(&fsys.opened) - before; n > 0 {
		t.Errorf("%d files were opened although their lengths were known", n)
	}

	r.Close()
	list, err := c.List()
	must(t, err)
	for _, l := range list { // as another program does
		must(t, fsys.Remove(c.path(l.Name)))
	}
	c.Used()
	if n := fsys.count(&fsys.open); n > 0 {
		t.Errorf("%d removed files are still open", n)
	}
}

// A log is fetched, replayed and read at random offsets at the same time.
func TestChainConcurrent(t *testing.T) {
	c, _, _ := newChain(t)
	log, recs := bigLog(t, 1<<20)
	must(t, c.AppendRaw(testName, 0, log[:1]))
	var wg sync.WaitGroup
	stop := make(chan struct{})
	wg.Go(func() {
		rng := newRand(41)
		for n := 1; n < len(log); {
			p := log[n:min(len(log), n+1+rng.IntN(40000))]
			if err := c.AppendRaw(testName, int64(n), p); err != nil {
				t.Error(err)
				return
			}
			n += len(p)
			if rng.IntN(3) == 0 {
				if _, err := c.SyncRaw(testName); err != nil {
					t.Error(err)
				}
			}
		}
		if _, err := c.SyncRaw(testName); err != nil {
			t.Error(err)
		}
		c.MarkComplete(testName)
	})
	wg.Go(func() {
		defer close(stop)
		r, err := c.NewReader(testName, ReaderOptions{Mode: Strict})
		if err != nil {
			t.Error(err)
			return
		}
		defer r.Close()
		seen, durable, sealed := 0, int64(0), false
		for !sealed || durable != r.Offset() {
			durable, sealed, err = c.Wait(t.Context(), testName, durable)
			if err != nil {
				t.Error(err)
				return
			}
			r.Extend(durable)
			for {
				rec, err := r.Next(t.Context())
				var torn *TornError
				if err == io.EOF || errors.As(err, &torn) {
					break
				}
				if err != nil {
					t.Error(err)
					return
				}
				recs[seen].check(t, *rec)
				seen++
			}
		}
		if seen != len(recs) {
			t.Errorf("%d records, want %d", seen, len(recs))
		}
	})
	for range 2 {
		wg.Go(func() {
			buf := make([]byte, 3000)
			for {
				select {
				case <-stop:
					return
				default:
				}
				size, err := c.Size(testName)
				if err != nil {
					t.Error(err)
					return
				}
				off := size / 2
				n, err := c.ReadAt(testName, buf, off)
				if (err != nil && err != io.EOF) || !bytes.Equal(buf[:n], log[off:off+int64(n)]) {
					t.Errorf("read at %d: %d bytes, %v", off, n, err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// noReopen is a file layer that fails to open existing files.
type noReopen struct{ vfs.FS }

func (f noReopen) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if flag&os.O_CREATE == 0 {
		return nil, syscall.EIO
	}
	return f.FS.OpenFile(name, flag, perm)
}

// Create fails if the new log cannot be opened for reading, and leaves no descriptor open.
func TestCreateWithoutReader(t *testing.T) {
	c, err := OpenChain(noReopen{vfs.OS}, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Create(Name{Seq: 1, Host: "a"}, WriterOptions{}); !errors.Is(err, syscall.EIO) {
		t.Errorf("Create: %v, want EIO", err)
	}
}
