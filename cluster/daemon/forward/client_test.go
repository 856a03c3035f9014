package forward

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/nbd"
	"mars/internal/format/volume"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// A client flushes when it keeps 32 MiB, and not before.
func TestKeptLimit(t *testing.T) {
	testutil.Long(t)
	inWorld(t, func(w *world) {
		c, op := w.open("b", false), writeOp(0, make([]byte, 1<<20)...)
		for kept := range 33 {
			w.want(w.submit(c, op), nil)
			if flushed := w.engine.flushed.Load() > 0; flushed != (kept == 32) {
				w.t.Fatalf("flushed at %d MiB: %v", kept, flushed)
			}
		}
		if c.Drained() {
			w.t.Error("drained with an unflushed write")
		}
		synctest.Wait()
		if !c.Drained() || c.writeHistory.keptBytes != 0 {
			w.t.Errorf("%d bytes are kept after a flush", c.writeHistory.keptBytes)
		}
	})
}

// Requests that need several frames keep their order, also when they are resent.
func TestLargeRequests(t *testing.T) {
	inWorld(t, func(w *world) {
		c, want := w.open("b", false), make([]byte, maxPayload+5000)
		w.idle()
		granted := w.engine.length()
		rand.NewChaCha8([32]byte{}).Read(want[512:])
		w.want(w.submit(c, writeOp(512, want[512:]...), nbd.Op{Kind: nbd.OpZeroes, Off: 1000, Len: 9000}), nil)
		clear(want[1000:10000])
		w.want(w.read(c, want...), nil)
		w.promote("a", granted, 0)
		w.want(w.read(c, want...), nil)
	})
}

// A client has the properties of the primary's device, and passes its errors on.
func TestShape(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.open("b", false)
		w.want(w.submit(c, writeOp(1<<20, 1)), nil)
		if c.Size() != deviceSize || c.MinBlock() != 512 || c.Trims(volume.First) || !c.FastZeroes() {
			w.t.Errorf("shape %+v", c.shape.Load())
		}
		w.want(c.ReadAt(make([]byte, 2), deviceSize-1), syscall.EINVAL)
		w.want(w.submit(c, writeOp(deviceSize, 1)), syscall.EINVAL)
		want, _ := w.engine.Extents(nil, 0, deviceSize, maxExtents)
		if got, err := c.Extents(nil, 0, deviceSize, 2); err != nil || !slices.Equal(got, want[:2]) {
			w.t.Errorf("extents %v, %v, want two of %v", got, err, want)
		}
		late := writeOp(0, 1)
		late.Current = func() error { return net.ErrClosed }
		w.want(w.submit(c, late), net.ErrClosed)
		w.want(w.read(c, 0), nil)
	})
}

// Without a primary, requests wait and then fail. The next primary gets the answered writes, and not the failed ones.
func TestTimeout(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.open("b", false)
		w.want(w.submit(c, writeOp(0, 1)), nil)
		w.writerLock().Close()
		since := time.Now()
		w.want(w.submit(c, writeOp(1, 2)), syscall.EIO)
		w.want(w.flush(c), syscall.EIO)
		if s := c.State(); time.Since(since) != timeout || s.Stale || s.Problem == nil {
			w.t.Errorf("after %v: %+v", time.Since(since), s)
		}
		w.promote("a", w.engine.length()-1, 0)
		w.idle()
		w.want(w.read(c, 1, 0), nil)
	})
}

// The primary fences an attachment without a request. A revoked device stays stale after a restart.
func TestRevoke(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.open("b", false)
		w.want(w.submit(c, writeOp(0, 1)), nil)
		w.writerLock().SetAttachments(nil, false)
		result := beginSubmit(c, writeOp(0, 2))
		w.idle()
		if !strings.Contains(fmt.Sprint(c.State().Problem), "no request to open") {
			w.t.Errorf("state %+v", c.State())
		}
		c.Revoke(errors.New("by force"))
		w.want(<-result, syscall.EIO)
		w.publishOrders()
		w.want(w.read(w.restart(c), 1), syscall.EIO)
		w.want(w.read(w.engine, 1), nil)
	})
}

// An idle client learns of new logs, so it continues with a primary that no longer names the log of its last write.
func TestManyLogs(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.open("b", false)
		w.want(w.submit(c, writeOp(0, 1)), nil)
		for range MaxHistory {
			w.beginLog(c.cfg.Attachment)
		}
		w.idle()
		w.promote("c", w.engine.length(), 0)
		w.want(w.read(w.restart(c), 1), nil)
	})
}

// The device of the primary writes only while no attachment has the right. A waiting request follows the route.
func TestRoute(t *testing.T) {
	inWorld(t, func(w *world) {
		r := &Route{WriterLock: w.writerLock()}
		r.UseEngine(w.engine)
		w.want(w.submit(r, writeOp(0, 1)), nil)
		c := w.open("a", false)
		w.idle()
		w.want(w.submit(r, writeOp(0, 9)), syscall.EPERM)
		r.UseClient(c)
		w.want(w.submit(r, writeOp(1, 2)), nil)
		c.Steer("")
		synctest.Wait()
		result := beginSubmit(r, writeOp(2, 3))
		w.writerLock().Inherit(c.cfg.Attachment)
		r.UseEngine(w.engine)
		w.close(c)
		w.want(<-result, nil)
		w.want(w.read(r, 1, 2, 3), nil)
	})
}

// Pause waits for the running write, and holds the next one back. Throttle delays answers.
func TestPauseAndThrottle(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.open("b", false)
		w.idle()
		w.disk.Store(true)
		first := beginSubmit(c, writeOp(0, 1))
		resume, err := w.writerLock().Pause(w.t.Context())
		w.want(errors.Join(err, w.read(w.engine, 1), <-first), nil)
		second := beginSubmit(c, writeOp(0, 2))
		w.idle()
		w.want(w.read(w.engine, 1), nil)
		resume()
		w.want(<-second, nil)
		for rate, want := range map[float64]time.Duration{0: 0, 8: time.Second / 8, 1: maxDelay} {
			w.writerLock().Throttle(rate)
			since := time.Now()
			if err := w.submit(c, writeOp(0, 3)); err != nil || time.Since(since) != want {
				w.t.Errorf("a byte at %v bytes/s: %v after %v, want %v", rate, err, time.Since(since), want)
			}
		}
	})
}

// Writes of emergency mode are in no log. Only the same primary in the same boot and epoch has them.
func TestEmergency(t *testing.T) {
	history := []Point{{Seq: 2}}
	for _, c := range []struct {
		boot  uint64
		epoch int64
		ok    bool
	}{{1, 0, true}, {3, 0, false}, {1, 1, false}} {
		l := restore(memory{attachment: 5, primaryBoot: 1, held: true, needed: history[0], newest: history[0]})
		if _, err := l.continueWith(&welcome{Writer: 5, History: history, Boot: c.boot, Epoch: c.epoch}); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A mapped memory outlasts its process, but neither its attachment nor the boot.
func TestMappedMemory(t *testing.T) {
	path := filepath.Join(testutil.Tmpfs(t), "memory")
	stored := memory{attachment: 1, boot: 2, primaryBoot: 3, epoch: 4, needed: Point{5, 6, 7}, newest: Point{8, 9, 10}, held: true, regrant: true}
	for _, want := range []memory{{attachment: 1, boot: 2}, stored, {attachment: 9, boot: 2}, {attachment: 1, boot: 9}} {
		f, got, err := openMemory(vfs.OS, path, memory{attachment: want.attachment, boot: want.boot})
		if err != nil || got != want || !f.mapped || f.store(stored) != nil {
			t.Fatalf("%+v, %v, want %+v in a mapped file", got, err, want)
		}
		f.close()
	}
}

// A failover loses the log of the grant, with an unflushed write. The device continues unless another one writes first.
func TestLostGrant(t *testing.T) {
	for _, foreign := range []string{"", "before it connects", "before the new grant"} {
		inWorld(t, func(w *world) {
			writeIf := func(when string) {
				if foreign == when {
					w.want(w.engine.Submit([]nbd.Op{writeOp(0, 9)}), nil)
				}
			}
			w.want(w.engine.Submit([]nbd.Op{writeOp(0, 1, 1)}), nil)
			beforeGrant, c := w.engine.length(), w.open("c", false)
			w.idle()
			w.want(w.submit(c, writeOp(0, 2)), nil)
			c.Steer("")
			w.promote("b", beforeGrant, w.engine.epoch)
			writeIf("before it connects")
			c.Steer("b")
			time.Sleep(maxRetry) // the world grants nothing meanwhile
			writeIf("before the new grant")
			w.idle()
			if foreign == "" {
				w.want(w.submit(c, writeOp(1, 3)), nil)
				w.want(w.read(c, 2, 3), nil)
				return
			}
			w.want(w.submit(c, writeOp(1, 3)), syscall.EIO)
			got := make([]byte, 2)
			w.want(w.engine.ReadAt(got, 0), nil)
			if got[0] != 9 || got[1] != 1 {
				w.t.Errorf("a write of another device %s: the primary has %v, want [9 1]", foreign, got)
			}
		})
	}
}

// A primary in emergency mode grants nothing. The first write of a successor fails then, and leaves the right where it is.
func TestGrantIsOverdue(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.open("b", false)
		w.idle()
		next := w.open("c", true)
		w.idle()
		began := time.Now()
		w.want(<-beginSubmit(next, writeOp(0, 1)), syscall.EIO)
		if took := time.Since(began); took != timeout {
			w.t.Errorf("the write has failed after %v, want %v", took, timeout)
		}
		w.idle()
		w.want(w.submit(old, writeOp(0, 2)), nil)
		w.want(w.read(next, 2), nil)
	})
}
