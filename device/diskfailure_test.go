package device

import (
	"bytes"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

const (
	failureSize    = 1 << 20
	longestRequest = 32 * time.Second
)

func awaitHealthyDisk(t *testing.T, e *Engine) {
	t.Helper()
	testutil.WaitFor(t, testutil.Timeout, "the disk works", func() bool { return e.Status().DiskErr == nil })
}

// hang blocks calls on the disk. They take effect after end.
func (w *world) hang(ops crashfs.OpKind) (end func()) {
	ended := make(chan struct{})
	w.fs.Inject(crashfs.Fault{Ops: ops, Path: diskPath, Delay: func(crashfs.Op) { <-ended }})
	end = sync.OnceFunc(func() { close(ended) })
	w.t.Cleanup(end)
	return end
}

func (w *world) failReads() (end func()) {
	return w.fs.Inject(crashfs.Fault{Ops: crashfs.OpRead, Path: diskPath, Err: syscall.EIO})
}

// within returns the result of f, and fails the test if that takes longer than limit.
func within(t *testing.T, limit time.Duration, f func() error) error {
	t.Helper()
	begin := time.Now()
	err := f()
	if took := time.Since(begin); took > limit {
		t.Errorf("the call has taken %v, want at most %v", took, limit)
	}
	return err
}

func (w *world) wantFailure(kind DiskFailureKind) {
	w.t.Helper()
	if st := w.e.Status(); st.DiskFailure == nil || st.DiskFailure.Kind != kind || st.DiskErr == nil {
		w.t.Fatalf("the failure is %#v and the error %v, want a disk that is %v", st.DiskFailure, st.DiskErr, kind)
	}
}

func smallIndex(c *EngineConfig) {
	c.IndexLimit, c.RetryMax, c.RotateTimeout = 256, time.Second, time.Minute
}

// A primary takes writes until its index is full, is demoted without the disk, and the disk catches up later.
func TestDiskFailure(t *testing.T) {
	fail := func(err error) func(*world) func() {
		return func(w *world) func() {
			return w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: diskPath, Err: err})
		}
	}
	for fault, c := range map[string]struct {
		begin func(*world) (end func())
		kind  DiskFailureKind
		errno error
	}{
		"errors":      {fail(syscall.EIO), DiskFailing, syscall.EIO},
		"full":        {fail(syscall.ENOSPC), DiskFull, syscall.ENOSPC},
		"write hangs": {func(w *world) func() { return w.hang(crashfs.OpWrite) }, DiskHanging, syscall.EIO},
		"flush hangs": {func(w *world) func() { return w.hang(crashfs.OpDatasync) }, DiskHanging, syscall.EIO},
	} {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, want := newWorld(t, 1, failureSize, nil, smallIndex), make([]byte, failureSize)
				w.primary()
				synctest.Wait()
				put := func(off int64, value byte) error {
					list := ops(write(off, value, 512))
					err := within(t, longestRequest, func() error { return w.e.Submit(list) })
					if err == nil {
						apply(want, &list[0])
					}
					return err
				}
				Backend{w.e}.WaitForDisk(c.kind == DiskFull) // a full disk fails writes in any case
				end := c.begin(w)
				must(t, put(0, 1)) // the late write
				time.Sleep(100 * time.Millisecond)
				var off int64
				for ; put(off, 2) == nil; off += 1024 {
					w.rotate()
				}
				wantErr(t, put(off, 2), c.errno, "")
				if st := w.e.Status(); st.Extents < st.IndexLimit-2 {
					t.Errorf("writes fail with %d of %d extents", st.Extents, st.IndexLimit)
				}
				w.wantFailure(c.kind)
				must(t, w.flush())
				must(t, diff(w.content(), want))
				for _, op := range []func() error{
					func() error { return w.e.WriteBack(t.Context()) },
					func() error { _, err := w.e.Hold(t.Context(), nil); return err },
					func() error { return w.e.StartBypass(t.Context(), name(999, "a"), nil) },
					func() error { return w.e.StopLogging(t.Context()) },
					func() error { return w.e.SetReplay(t.Context(), false) },
				} {
					wantErr(t, within(t, 0, op), ErrDiskFailed, "")
				}
				end()
				awaitHealthyDisk(t, w.e)
				w.close()
				must(t, diff(w.diskContent(), want))
			})
		})
	}
}

// An engine closes while a write hangs, and no other one gets the disk before that write has ended.
func TestLateWriteKeepsDiskClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, failureSize, nil, smallIndex)
		w.primary()
		end := w.hang(crashfs.OpWrite)
		must(t, w.e.Submit(ops(write(0, 1, 4096))))
		time.Sleep(time.Second)
		must(t, w.e.Submit(ops(write(0, 2, 4096))))
		wantErr(t, within(t, longestRequest, w.e.Close), ErrDiskFailed, "has not answered")
		must(t, within(t, 0, w.disk.Close))
		must(t, w.chain.Close())
		_, err := OpenDisk(w.fs, diskPath)
		wantErr(t, err, ErrDiskFailed, "has not answered")
		end()
		synctest.Wait()
		w.open()
		w.primary()
		w.close()
		must(t, diff(w.diskContent()[:4096], bytes.Repeat([]byte{2}, 4096)))
	})
}

func TestLateReadKeepsBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, failureSize, bytes.Repeat([]byte{7}, failureSize), smallIndex)
		w.primary()
		synctest.Wait()
		end, p := w.hang(crashfs.OpRead), make([]byte, 4096)
		for _, limit := range []time.Duration{longestRequest, 0} {
			wantErr(t, within(t, limit, func() error { return w.e.ReadAt(p, 0) }), syscall.EIO, "has not answered")
		}
		w.wantFailure(DiskHanging)
		end()
		time.Sleep(2 * time.Second)
		must(t, diff(p, make([]byte, len(p))))
		must(t, w.e.rep.FailureErr())
	})
}

func TestOpenOfHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, failureSize, nil, nil)
		w.close()
		end := w.hang(crashfs.OpOpen)
		for _, limit := range []time.Duration{longestRequest, 0} {
			wantErr(t, within(t, limit, func() error { _, err := OpenDisk(w.fs, diskPath); return err }), ErrDiskFailed, "")
		}
		end()
		synctest.Wait()
		if w.fs.OpenCount(diskPath) != 0 {
			t.Error("the disk stays open")
		}
	})
}

func TestSlowDiskHasNotFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, failureSize, nil, nil)
		w.primary()
		defer w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: diskPath, Delay: func(crashfs.Op) { time.Sleep(29 * time.Second) }})()
		for i := range int64(40) {
			must(t, w.e.Submit(ops(write(i*8192, 1, 4096))))
		}
		must(t, w.e.WriteBack(t.Context()))
	})
}

func TestUnreadableDiskHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, failureSize, nil, nil)
		end := w.failReads()
		wantErr(t, w.e.ReadAt(make([]byte, 512), 0), syscall.EIO, "")
		time.Sleep(9 * time.Second)
		must(t, w.e.rep.FailureErr())
		time.Sleep(2 * time.Second)
		w.wantFailure(DiskFailing)
		end()
		time.Sleep(2 * time.Second)
		must(t, w.e.rep.FailureErr())
	})
}

// Writeback aborts a copy for a snapshot while the disk hangs or fails all reads, and the snapshot stays whole.
func TestSnapshotOutlastsDiskFailure(t *testing.T) {
	for _, begin := range []func(*world) func(){(*world).failReads, func(w *world) func() { return w.hang(crashfs.OpRead) }} {
		synctest.Test(t, func(t *testing.T) {
			base := bytes.Repeat([]byte{7}, failureSize)
			w, _ := newSnapshotWorld(t, base)
			w.primary()
			snap := w.takeSnapshot("s")
			synctest.Wait()
			end := begin(w)
			must(t, w.e.Submit(ops(write(0, 1, 4096))))
			wantErr(t, within(t, longestRequest, func() error { return w.e.WriteBack(t.Context()) }), ErrDiskFailed, "")
			time.Sleep(time.Second)
			end()
			awaitHealthyDisk(t, w.e)
			must(t, w.e.WriteBack(t.Context()))
			must(t, diff(snapshotContent(t, snap), base[:w.size]))
		})
	}
}

// A disk that returns between a failed read and its probe costs the snapshot no block.
func TestSnapshotOutlastsOneFailedRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := bytes.Repeat([]byte{7}, failureSize)
		w, _ := newSnapshotWorld(t, base)
		w.primary()
		snap := w.takeSnapshot("s")
		synctest.Wait()
		defer w.fs.Inject(crashfs.Fault{Ops: crashfs.OpRead, Path: diskPath, Err: syscall.EIO, Count: 1})()
		must(t, w.e.Submit(ops(write(0, 1, 4096))))
		must(t, w.e.WriteBack(t.Context()))
		must(t, diff(snapshotContent(t, snap), base[:w.size]))
	})
}

// A secondary goes on with replay, can be paused, and catches up when its disk returns.
func TestDiskFailureOfSecondary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		end := p.b.hang(crashfs.OpWrite)
		for value := range byte(3) {
			must(t, p.a.e.Submit(ops(write(0, value, 4096))))
			p.a.rotate()
			p.follow()
		}
		wantErr(t, within(t, longestRequest, func() error { return p.b.e.SetReplay(t.Context(), false) }), ErrDiskFailed, "")
		p.b.wantFailure(DiskHanging)
		end()
		awaitHealthyDisk(t, p.b.e)
		p.b.close()
		must(t, diff(p.b.diskContent(), p.a.content()))
	})
}
