package device

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"mars/device/nbd"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// rewriteSource is the last argument of Engine.Rewrite.
type rewriteSource = func(ctx context.Context, p []byte, off int64, since logfile.Position) error

// flip changes one bit of the disk, without the engine.
func (w *world) flip(off int64) {
	f, err := w.fs.OpenFile(diskPath, os.O_RDWR, 0)
	must(w.t, err)
	defer f.Close()
	_, err = f.WriteAt([]byte{w.diskContent()[off] ^ 1}, off)
	must(w.t, errors.Join(err, f.Datasync()))
}

// laggingSource is a healthy replica that has replayed exactly up to since. It calls meanwhile before it answers.
func (w *world) laggingSource(base []byte, meanwhile func()) rewriteSource {
	return func(_ context.Context, p []byte, off int64, since logfile.Position) error {
		if durable, err := w.chain.Durable(since.Log); err != nil || durable < since.Offset {
			w.t.Errorf("no replica can reach %v: %d bytes are durable: %v", since, durable, err)
		}
		copy(p, logOracle(w.t, w.fs, base, logfile.Position{Log: name(1, "a")}, since)[off:])
		meanwhile()
		return nil
	}
}

// A rewrite repairs the disk of the primary from a source that lags, and keeps what clients write meanwhile. Its records
// are durable, and repair a secondary too.
func TestRewriteRepairs(t *testing.T) {
	const size = 2<<20 + 12<<10
	seed := testutil.Seed(t)
	for _, kernelFormat := range []bool{false, true} {
		r := rand.New(rand.NewPCG(seed, 1))
		base := make([]byte, size)
		fill(r, base[:size/2])
		w := newWorld(t, seed, size, base, func(c *EngineConfig) {
			c.ZeroesAsWrites = kernelFormat
			if kernelFormat {
				c.MaxRecord = 4096
			}
		})
		w.primary()
		damaged := []int64{512, 1 << 20, size - 1}
		for _, off := range damaged {
			w.flip(off)
		}
		wrong, model := w.diskContent(), bytes.Clone(base)
		clients := func() {
			for range 20 {
				op := randomOp(r, size, 32<<10, 512)
				must(t, w.e.Submit([]nbd.Op{op}))
				apply(model, &op)
			}
			w.rotate()
		}
		w.put(model, 4096, 7, 512)
		must(t, w.e.Rewrite(t.Context(), 512, size-512, w.laggingSource(base, clients)))
		end := w.e.Status().IngestEnd
		afterPowerCut := w.fs.Crash(crashfs.LoseAll, r)
		if err := diff(logOracle(t, afterPowerCut, wrong, logfile.Position{Log: name(1, "a")}, end), model); err != nil {
			t.Errorf("kernel format %v: a damaged secondary after the replay: %v", kernelFormat, err)
		}
		must(t, w.e.WriteBack(t.Context()))
		if err := diff(w.diskContent(), model); err != nil {
			t.Errorf("kernel format %v: the disk of the primary: %v", kernelFormat, err)
		}
	}
}

// While rewrites of a hot range run all the time, each client reads what it has written last.
func TestRewriteHotRange(t *testing.T) {
	const clients, part, writes = 4, 8 << 10, 400
	seed := testutil.Seed(t)
	w := newWorld(t, seed, clients*part, nil, nil)
	w.primary()
	ctx, stop := context.WithCancel(t.Context())
	var rewrites, writers sync.WaitGroup
	for range 2 {
		rewrites.Go(func() {
			for ctx.Err() == nil {
				if err := w.e.Rewrite(ctx, 0, w.size, nil); err != nil && ctx.Err() == nil {
					t.Error(err)
					return
				}
			}
		})
	}
	model := make([]byte, w.size)
	for i := range int64(clients) {
		writers.Go(func() {
			r, got := rand.New(rand.NewPCG(seed, uint64(i))), make([]byte, part)
			for range writes {
				op := randomOp(r, part, 1024, 8)
				op.Off += i * part
				apply(model, &op)
				if err := errors.Join(w.e.Submit([]nbd.Op{op}), w.e.ReadAt(got, i*part), diff(got, model[i*part:][:part])); err != nil {
					t.Errorf("client %d: %v", i, err)
					return
				}
			}
		})
	}
	writers.Wait()
	stop()
	rewrites.Wait()
	must(t, diff(w.content(), model))
}

// A write of a client that is on its way into the log when the rewrite wants to append keeps its content.
func TestRewriteWaitsForAppend(t *testing.T) {
	w, model := emergency(t, 1, nil)
	var client sync.WaitGroup
	must(t, w.e.Rewrite(t.Context(), 0, 8192, w.laggingSource(bytes.Clone(model), func() {
		entered := make(chan struct{})
		w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "log-*", Count: 1, Delay: func(crashfs.Op) {
			close(entered)
			testutil.WaitFor(t, testutil.Timeout, "the rewrite waits for this append", func() bool { return isBlockedIn("(*rewrite).appendPiece") })
		}})
		client.Go(func() { w.put(model, 512, 9, 512) })
		<-entered
	})))
	client.Wait()
	must(t, diff(w.content(), model))
}

// isBlockedIn reports whether a goroutine waits for a lock or a channel below a function.
func isBlockedIn(function string) bool {
	buf := make([]byte, 1<<20)
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		state, _, _ := strings.Cut(stack, "\n")
		if strings.Contains(stack, function) && (strings.Contains(state, "Mutex") || strings.Contains(state, "chan receive")) {
			return true
		}
	}
	return false
}

// A rewrite logs nothing if the device can have got writes that it has not seen, or if its source fails.
func TestRewriteRefused(t *testing.T) {
	w, model := emergency(t, 1, nil)
	old := bytes.Clone(model)
	during := func(f func() error) error {
		return w.e.Rewrite(t.Context(), 0, 4096, func(_ context.Context, p []byte, off int64, _ logfile.Position) error {
			copy(p, old[off:])
			return f()
		})
	}
	wantErr(t, w.e.Rewrite(t.Context(), w.size-512, 1024, nil), syscall.EINVAL, "beyond the device end")
	wantErr(t, during(func() error { return syscall.ECONNRESET }), syscall.ECONNRESET, "read at 0")
	wantErr(t, during(func() error {
		w.direct()
		w.put(model, 0, 1, 512)
		wantErr(t, w.e.Rewrite(t.Context(), 0, 4096, nil), ErrDirect, "")
		return w.e.StartLogging(name(gapSeq, "a"))
	}), ErrState, "interrupted")
	wantErr(t, during(func() error { return w.e.StopLogging(t.Context()) }), ErrState, "writes no log")
	must(t, diff(w.content(), model))
}

// Zeroes take next to no space in the log, and a hole stays a hole.
func TestRewriteKeepsHoles(t *testing.T) {
	const size = 80 << 20 // more than one window
	path := filepath.Join(t.TempDir(), "disk")
	must(t, os.WriteFile(path, make([]byte, 1<<20), 0o600))
	must(t, os.Truncate(path, size))
	e := engineOn(t, path, size, nil)
	must(t, e.Rewrite(t.Context(), 0, size, nil))
	if end := e.Status().IngestEnd; end.Offset == 0 || end.Offset > size/100 {
		t.Errorf("the log ends at %v", end)
	}
	extents, err := e.Extents(nil, 0, size, size)
	must(t, err)
	off := int64(0)
	for _, x := range extents {
		if hole := x.State&nbd.StateHole != 0; hole != (off >= 1<<20) {
			t.Fatalf("extent at %d: %+v", off, x)
		}
		off += x.Len
	}
}
