package ublk

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/device/internal/request"
	"mars/device/nbd"
	"mars/internal/testkit/testutil"
)

var stops = flag.Int("ublk.stops", 0, "how often TestStopUnderLoad replaces the server")

// TestStopUnderLoad: requests that arrive while a server stops reach the next one. A failure can hang the kernel, so
// only TestUblkStops of package vmtest runs this test.
func TestStopUnderLoad(t *testing.T) {
	if *stops == 0 {
		testutil.RunBy(t, "vmtest:TestUblkStops")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const writers, block = 48, 4096
	d, err := Open("test")
	must(err)
	dev := request.NewDevice(nbd.NewMemory(writers * block))
	id, server, err := d.Create(Spec{Name: "r0", Size: writers * block, BlockSize: block, Queues: 2}, dev)
	must(err)
	f, err := os.OpenFile(fmt.Sprint(blockPrefix, id), os.O_RDWR|unix.O_DIRECT, 0)
	must(err)
	written, err := allocate(writers * block)
	must(err)

	var load sync.WaitGroup
	var done atomic.Bool
	var writes atomic.Int64
	seed := testutil.Seed(t)
	for i := range writers {
		load.Go(func() {
			random, p := rand.New(rand.NewPCG(seed, uint64(i))), written[i*block:][:block]
			for !done.Load() {
				// Without this pause all writers would wait already when the server stops.
				unix.Nanosleep(&unix.Timespec{Nsec: random.Int64N(int64(100 * time.Millisecond))}, nil)
				p[0]++
				if _, err := f.WriteAt(p, int64(i*block)); err != nil {
					t.Error(err)
				}
				writes.Add(1)
			}
		})
	}
	for i := range *stops {
		before := writes.Load()
		testutil.WaitFor(t, time.Minute, "writes are answered", func() bool { return writes.Load() > before+writers })
		t.Logf("stop %d.", i)
		server.Stop()
		<-server.Done()
		testutil.WaitFor(t, time.Minute, fmt.Sprint("the kernel notices the end of server ", i), func() bool {
			if served, _ := d.Served(id); served {
				return false
			}
			server, err = d.Recover(id, dev)
			return !errors.Is(err, unix.EBUSY)
		})
		must(err)
	}
	done.Store(true)
	load.Wait()
	stored := make([]byte, len(written))
	must(dev.Backend().ReadAt(stored, 0))
	if !bytes.Equal(stored, written) {
		t.Error("the backend lacks an acknowledged write")
	}
	must(errors.Join(f.Close(), d.Remove(id)))
}
