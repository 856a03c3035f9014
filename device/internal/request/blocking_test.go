package request

import (
	"sync"
	"sync/atomic"
	"testing"

	"mars/internal/testkit/testutil"
)

// stalledDisk counts the reads that wait for it.
type stalledDisk struct {
	Backend
	reads  atomic.Int64
	resume chan struct{}
}

func (d *stalledDisk) ReadAt([]byte, int64) error {
	d.reads.Add(1)
	<-d.resume
	return nil
}

// TestStalledReads: devices on a stalled disk block a limited number of reads, and another device still answers.
func TestStalledReads(t *testing.T) {
	const devices, depth, limit = 40, 260, 40*ownReadSlots + sharedReadSlots
	stalled, healthy := &stalledDisk{resume: make(chan struct{})}, &stalledDisk{resume: make(chan struct{})}
	close(healthy.resume)
	var begun, ended sync.WaitGroup
	begun.Add(devices * depth)
	for range devices {
		d := NewDevice(stalled)
		for range depth {
			ended.Go(func() { begun.Done(); d.ReadAt(nil, 0) })
		}
	}
	begun.Wait()
	testutil.WaitFor(t, testutil.Timeout, "all slots are taken", func() bool { return stalled.reads.Load() >= limit })
	ended.Go(func() { NewDevice(healthy).ReadAt(nil, 0) })
	testutil.WaitFor(t, testutil.Timeout, "the other device answers", func() bool { return healthy.reads.Load() == 1 })
	if n := stalled.reads.Load(); n != limit {
		t.Errorf("%d reads wait for the disk, want %d", n, limit)
	}
	close(stalled.resume)
	ended.Wait()
}
