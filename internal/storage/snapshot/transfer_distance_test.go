package snapshot

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/internal/testkit/testutil"
)

// stripedDisk has a stripe of data at the same place of each step, and holes between them.
type stripedDisk struct {
	step, start, length int64
	fill                byte
}

func (d *stripedDisk) Extent(off, end int64) (int64, bool) {
	in := (off - d.start + d.step) % d.step
	if in < d.length {
		return min(end-off, d.length-in), false
	}
	return min(end-off, d.step-in), true
}

func (d *stripedDisk) ReadAt(p []byte, off int64) error {
	for clear(p); len(p) > 0; p, off = p[blockSize:], off+blockSize {
		if _, hole := d.Extent(off, off+1); !hole {
			p[0], p[1] = d.fill, byte(off/blockSize%251)
		}
	}
	return nil
}

func (d *stripedDisk) ReadDirect(p []byte, off int64) error { return d.ReadAt(p, off) }
func (d *stripedDisk) Prefetch(int64, int64)                {}

// farTransfer moves the snapshot "s" over a line with a long round trip, in fake time.
type farTransfer struct {
	t           *testing.T
	size        int64
	theirs, own stripedDisk
	from, to    *Store
	fault       func() error // of the line

	requests, bytes atomic.Int64
}

const farRoundTrip = 150 * time.Millisecond

// newFarTransfer returns a transfer between disks with so many stripes, at different places. The sender has overwritten
// every second stripe since its snapshot.
func newFarTransfer(t *testing.T, size, stripes, length int64) *farTransfer {
	step, at := size/stripes, logrecord.Position{Log: logrecord.Name{Seq: 1, Host: "a"}}
	x := &farTransfer{t: t, size: size, fault: func() error { return nil },
		theirs: stripedDisk{step, blockSize, length, 1}, own: stripedDisk{step, step - length, length, 2}}
	open := func(d Disk, spec Spec) *Store {
		s := Open(Config{FS: vfs.OS, StateDir: testutil.MemoryDir(t), Room: func(string, int64) error { return nil },
			Log: slog.New(slog.DiscardHandler), Now: time.Now})
		t.Cleanup(func() { s.Close() })
		must(t, s.Attach(d, exactly(at)))
		_, err := s.Take(spec, at, size)
		must(t, err)
		return s
	}
	x.from, x.to = open(&x.theirs, Spec{Name: "s"}), open(&x.own, TransferSpec)
	must(t, x.from.Save(t.Context(), func(yield func(int64, int64) bool) {
		for off := x.theirs.start; off < size && yield(off, length); {
			off += 2 * step
		}
	}))
	return x
}

func (x *farTransfer) ask(ctx context.Context, text string) ([]byte, error) {
	var r request
	if err := errors.Join(json.Unmarshal([]byte(text), &r), wait.Sleep(ctx, farRoundTrip), x.fault()); err != nil {
		return nil, err
	}
	answer, err := AnswerTransfer(ctx, x.from, text)
	x.requests.Add(1)
	x.bytes.Add(int64(len(answer)))
	return answer, err
}

func (x *farTransfer) run(ctx context.Context) error {
	r := receiverOf(x.to, x.ask)
	r.Pause = func(ctx context.Context, err error) error {
		if errors.Is(err, syscall.ETIMEDOUT) {
			return wait.Sleep(ctx, time.Second)
		}
		return err
	}
	return r.Run(ctx)
}

// check compares the copy with the snapshot in the stripes of both disks.
func (x *farTransfer) check() {
	got, want := make([]byte, x.own.length), make([]byte, x.own.length)
	for base := int64(0); base < x.size; base += x.own.step {
		for _, off := range []int64{base + x.theirs.start, base + x.own.start} {
			must(x.t, errors.Join(x.to.Get("s").ReadAt(got, off), x.theirs.ReadAt(want, off)))
			if !bytes.Equal(got, want) {
				x.t.Fatalf("the copy differs at %d", off)
			}
		}
	}
}

// The round trips of a transfer follow neither its bytes nor the size of the device.
func TestTransferRoundTrips(t *testing.T) {
	for name, c := range map[string]struct {
		size, stripes, length int64
		trips, requests       int64
	}{
		"much data":       {size: 128 << 20, stripes: 2, length: 16 << 20, trips: 8, requests: 60},
		"empty terabytes": {size: 8 << 40, stripes: 128, length: blockSize, trips: 8, requests: 16},
		"many regions":    {size: 64 << 30, stripes: maxRegions, length: blockSize, trips: 60, requests: 600},
	} {
		t.Run(name, func(t *testing.T) {
			if c.stripes >= maxRegions {
				testutil.Long(t)
			}
			synctest.Test(t, func(t *testing.T) {
				x, begin := newFarTransfer(t, c.size, c.stripes, c.length), time.Now()
				must(t, x.run(t.Context()))
				trips := int64(time.Since(begin) / farRoundTrip)
				t.Logf("%d round trips, %d requests, %d bytes", trips, x.requests.Load(), x.bytes.Load())
				x.check()
				if trips > c.trips || x.requests.Load() > c.requests {
					t.Errorf("want at most %d round trips and %d requests", c.trips, c.requests)
				}
			})
		})
	}
}

// An outage in any round trip repeats no answer. A transfer that is cancelled during one leaves no file.
func TestTransferOutage(t *testing.T) {
	for trip := range time.Duration(4) {
		synctest.Test(t, func(t *testing.T) {
			x := newFarTransfer(t, 32<<20, 2, 3<<20)
			var begin time.Time
			x.fault = func() error {
				if since := time.Since(begin); since > (trip+1)*farRoundTrip && since < time.Minute {
					return syscall.ETIMEDOUT
				}
				return nil
			}
			before, _ := vfs.OS.ReadDir(x.to.cfg.StateDir)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			begin = time.Now()
			err := x.run(ctx)
			if after, _ := vfs.OS.ReadDir(x.to.cfg.StateDir); !errors.Is(err, context.DeadlineExceeded) || len(after) != len(before) {
				t.Fatalf("the cancelled transfer leaves %d files instead of %d: %v", len(after), len(before), err)
			}
			begin = time.Now()
			x.bytes.Store(0)
			must(t, x.run(t.Context()))
			x.check()
			if x.bytes.Load() >= 10<<20 {
				t.Errorf("%d bytes were sent for 9 MiB", x.bytes.Load())
			}
		})
	}
}
