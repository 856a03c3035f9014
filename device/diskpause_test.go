package device

import (
	"bytes"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/format/blockquery"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/crashfs"
)

// longPause is several times the deadline of a disk.
const longPause = 2 * time.Minute

// waiting starts a request, and fails the test if that returns within longPause. answer waits for its result.
func waiting(t *testing.T, call func() error) (answer func() error) {
	t.Helper()
	result := make(chan error, 1)
	go func() { result <- call() }()
	select {
	case err := <-result:
		t.Fatalf("the request returns %v while the disk pauses", err)
	case <-time.After(longPause):
	}
	return func() error {
		t.Helper()
		select {
		case err := <-result:
			return err
		case <-time.After(5 * time.Second):
			t.Fatal("the request still waits")
			return nil
		}
	}
}

// fillIndex writes more extents than smallIndex has room for, and applies them to want.
func (w *world) fillIndex(want []byte, current func() error) error {
	for off := int64(0); off < failureSize/2; off += 1024 {
		op := write(off, 2, 512)
		op.Current = current
		if err := w.e.Submit(ops(op)); err != nil {
			return err
		}
		apply(want, &op)
	}
	return nil
}

// Each kind of request that needs the disk waits until that returns, or until the engine is told not to wait.
func TestRequestsWaitForPausingDisk(t *testing.T) {
	read := func(w *world, want []byte) error {
		clear(want)
		return w.e.Backend().ReadAt(want, 0)
	}
	fill := func(w *world, want []byte) error { return w.fillIndex(want, nil) }
	submit := func(w *world, want []byte) error {
		op := write(0, 1, 4096)
		apply(want, &op)
		return w.e.Submit(ops(op))
	}
	flush := func(w *world, _ []byte) error { return w.flush() }
	for what, c := range map[string]struct {
		hangs      crashfs.OpKind
		emergency  bool
		syncAlways bool
		request    func(w *world, want []byte) error
	}{
		"read":                            {hangs: crashfs.OpRead, request: read},
		"write with a full index":         {hangs: crashfs.OpWrite, request: fill},
		"write in emergency mode":         {hangs: crashfs.OpWrite, emergency: true, request: submit},
		"durable write in emergency mode": {hangs: crashfs.OpDatasync, emergency: true, syncAlways: true, request: submit},
		"flush in emergency mode":         {hangs: crashfs.OpDatasync, emergency: true, request: flush},
	} {
		begin := func(t *testing.T) (w *world, want []byte, end func()) {
			want = bytes.Repeat([]byte{7}, failureSize)
			w = newWorld(t, 1, failureSize, bytes.Clone(want), func(cfg *EngineConfig) {
				smallIndex(cfg)
				if c.syncAlways {
					cfg.Durability = DurabilityAlways
				}
			})
			w.primary()
			if c.emergency {
				must(t, w.e.StartBypass(t.Context(), name(4, "a"), func() error { return nil }))
			}
			synctest.Wait()
			return w, want, w.hang(c.hangs)
		}
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, want, end := begin(t)
				Backend{w.e}.WaitForDisk(false)
				Backend{w.e}.WaitForDisk(true)
				answer := waiting(t, func() error { return c.request(w, want) })
				w.wantFailure(DiskHanging)
				end()
				must(t, answer())
				must(t, w.flush())
				must(t, diff(w.content(), want))
			})
			synctest.Test(t, func(t *testing.T) {
				w, want, _ := begin(t)
				answer := waiting(t, func() error { return c.request(w, want) })
				Backend{w.e}.WaitForDisk(false)
				wantErr(t, answer(), syscall.EIO, "has not answered")
			})
		})
	}
}

func TestWaitingWriteEndsWithItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, failureSize, nil, smallIndex)
		w.primary()
		defer w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: diskPath, Err: syscall.EIO})()
		var gone atomic.Bool
		current := func() error {
			if gone.Load() {
				return request.ErrClientGone
			}
			return nil
		}
		answer := waiting(t, func() error { return w.fillIndex(make([]byte, failureSize), current) })
		gone.Store(true)
		wantErr(t, answer(), request.ErrClientGone, "")
	})
}

// A flush that fails after its deadline has lost writes, although its repetition succeeds.
func TestWaitingFlushReportsLateError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, failureSize, nil, nil)
		w.primary()
		must(t, w.e.StartBypass(t.Context(), name(4, "a"), func() error { return nil }))
		synctest.Wait()
		ended := make(chan struct{})
		repair := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: diskPath, Err: syscall.EIO, Delay: func(crashfs.Op) { <-ended }})
		answer := waiting(t, w.flush)
		synctest.Wait()
		close(ended)
		synctest.Wait()
		repair()
		wantErr(t, answer(), syscall.EIO, "earlier flushes failed")
	})
}

func TestWaitingReadUsesReturningReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		want := p.a.content()
		var usable atomic.Bool
		p.onTheWay = func(a *blockquery.Answer) {
			if !usable.Load() {
				a.To.Offset = 1 << 20
			}
		}
		p.a.hang(crashfs.OpRead)
		got := make([]byte, 4096)
		answer := waiting(t, func() error { return p.a.e.Backend().ReadAt(got, 0) })
		usable.Store(true)
		must(t, answer())
		must(t, diff(got, want[:len(got)]))
	})
}

func TestSnapshotClientWaitsForPausingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := bytes.Repeat([]byte{7}, failureSize)
		w, _ := newSnapshotWorld(t, base)
		w.primary()
		snap, err := w.e.TakeSnapshot(t.Context(), snapshot.Spec{Name: "s", Writable: true})
		must(t, err)
		b := newSnapshotBackend(snap, report.NewGracePeriod(t.Context()))
		synctest.Wait()
		end := w.hang(crashfs.OpRead)
		got := make([]byte, 4096)
		partOfBlock := write(8192, 1, 512)
		read := waiting(t, func() error { return b.ReadAt(got, 0) })
		written := waiting(t, func() error { return b.Submit(ops(partOfBlock)) })
		end()
		must(t, read())
		must(t, written())
		must(t, diff(got, base[:len(got)]))
		apply(base, &partOfBlock)
		must(t, diff(snapshotContent(t, snap), base[:w.size]))
	})
}
