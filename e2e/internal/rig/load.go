//go:build e2e

package rig

import (
	"bytes"
	"context"
	"os"
	"sync"
	"testing"
	"time"
)

// Load writes to a device until it is stopped. image is the expected content.
type Load struct {
	t     testing.TB
	image []byte

	stop chan struct{}
	wg   sync.WaitGroup

	mu      sync.Mutex
	writes  int
	slowest time.Duration
	err     error
}

// StartLoad writes random blocks to the device of n, with a FLUSH after every 16th.
func StartLoad(n *Node, image []byte) *Load {
	n.T.Helper()
	return StartLoadOn(n, "r0", image, 0)
}

// StartLoadOn is startLoad for any resource, with a pause before each write.
func StartLoadOn(n *Node, res string, image []byte, pause time.Duration) *Load {
	n.T.Helper()
	l := &Load{t: n.T, image: image, stop: make(chan struct{})}
	c := n.Dial(res)
	rnd := Seeded(n.T)
	l.wg.Go(func() {
		defer c.Close()
		for i := 1; ; i++ {
			select {
			case <-l.stop:
				return
			case <-time.After(pause):
			}
			off := rnd.Int64N(int64(len(image))/4096) * 4096
			p := image[off : off+4096]
			for j := range p {
				p[j] = byte(rnd.Uint32())
			}
			begin := time.Now()
			err := c.Write(context.Background(), p, off)
			if err == nil && i%16 == 0 {
				err = c.Flush(context.Background())
			}
			l.mu.Lock()
			l.writes++
			l.slowest = max(l.slowest, time.Since(begin))
			l.err = err
			l.mu.Unlock()
			if err != nil {
				return
			}
		}
	})
	return l
}

// Status returns the number of writes, the longest time of one, and the error that has ended the load.
func (l *Load) Status() (writes int, slowest time.Duration, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.writes, l.slowest, l.err
}

// More waits until n further writes have been acknowledged.
func (l *Load) More(on *Node, n int) {
	l.t.Helper()
	before, _, _ := l.Status()
	on.WaitFor("the load makes progress", func() bool {
		now, _, err := l.Status()
		if err != nil {
			l.t.Fatalf("write failed: %v", err)
		}
		return now >= before+n
	})
}

// Finish stops the load. No write may have failed.
func (l *Load) Finish() {
	l.t.Helper()
	close(l.stop)
	l.wg.Wait()
	if _, _, err := l.Status(); err != nil {
		l.t.Fatalf("write failed: %v", err)
	}
}

// EqualDisks waits until all members are up to date, stops the resource and compares the disks with the expected
// content.
func EqualDisks(t testing.TB, image []byte, primary *Node, disks map[*Node]string) {
	t.Helper()
	for n := range disks {
		if n != primary {
			Settle(primary, n)
		}
	}
	for n := range disks {
		n.Adm("down", "r0")
	}
	for n, disk := range disks {
		got, err := os.ReadFile(disk)
		if err != nil {
			t.Fatal(err)
		}
		got = got[:len(image)]
		for off := 0; off < len(image); off += 4096 {
			if !bytes.Equal(got[off:off+4096], image[off:off+4096]) {
				t.Fatalf("disk of %s differs from what was written, first in the block at %d", n.Name, off)
			}
		}
	}
}
