package disk

import (
	"os"
	"testing"
	"time"

	"mars/internal/storage/snapshot"
	"mars/internal/sys/inplace"
	"mars/internal/sys/linux"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// endedReads is an inplace.Owner.
type endedReads chan inplace.Read

func (e endedReads) Finished(reads []inplace.Read) {
	for _, r := range reads {
		e <- r
	}
}

// readTogether reads n blocks at the places of scatteredRuns, and waits until all reads are back.
func readTogether(t *testing.T, d *Disk, n int) endedReads {
	ended := startReads(d, n)
	ended.await(t, n)
	return ended
}

func startReads(d *Disk, n int) endedReads {
	ended := make(endedReads, 2*n)
	var reads []inplace.Read
	for i := range int64(n) {
		place := inplace.Place{File: d.first, Off: i % batchRuns * batchStride}
		reads = append(reads, inplace.Read{Place: place, Data: snapshot.AlignedBuffer(BlockSize), Owner: ended})
	}
	inplace.Start(reads)
	return ended
}

func (e endedReads) await(t *testing.T, n int) {
	testutil.WaitFor(t, testutil.Timeout, "the end of the reads", func() bool { return len(e) >= n })
}

func awaitNoQueue(t *testing.T, d *Disk) {
	testutil.WaitFor(t, testutil.Timeout, "an idle disk without a queue", func() bool {
		d.first.reads.mu.Lock()
		defer d.first.reads.mu.Unlock()
		return d.first.reads.queue == nil
	})
}

func TestColdIsOnlyFirstScatteredRead(t *testing.T) {
	cycle, d := batchesOnFile(t, t.TempDir())
	recentReads = placeSet{}
	must(t, cycle.Write(make([]byte, BlockSize), 0))
	for _, r := range []struct {
		name   string
		off    int64
		length int
		cold   bool
	}{
		{"cached", 0, BlockSize, false},
		{"first", batchStride, BlockSize, true},
		{"repeated", batchStride, BlockSize, false},
		{"continued", batchStride + BlockSize, 2 * BlockSize, false},
		{"continued further", batchStride + 3*BlockSize, BlockSize, false},
		{"unaligned", 2*batchStride + 512, BlockSize, false},
		{"long", 3 * batchStride, inplace.MaxCold + BlockSize, false},
	} {
		if got := d.first.Cold(r.off, r.length); got != r.cold {
			t.Errorf("a %s read is cold: %v", r.name, got)
		}
	}
}

// Each read comes back once, also if the queue is full, or the file has lost its place.
func TestColdReadsComeBack(t *testing.T) {
	const reads = linux.AIODepth + 10
	cycle, d := batchesOnFile(t, t.TempDir())
	runs := scatteredRuns(0, 1)
	cycle.WriteBatch(runs)
	must(t, os.Truncate(d.Path(), batchSpan/2))
	ended := readTogether(t, d, reads)
	awaitNoQueue(t, d)
	complete := 0
	for range reads {
		if r := <-ended; r.Outcome == inplace.Complete {
			must(t, diff(r.Data, runs[r.Place.Off/batchStride].Data))
			complete++
		}
	}
	if complete == 0 || len(ended) > 0 {
		t.Errorf("%d reads are complete, and %d have come back twice", complete, len(ended))
	}
	must(t, d.Close())
	if r := <-readTogether(t, d, 1); r.Outcome != inplace.Failed {
		t.Errorf("a read of a closed disk has the outcome %v", r.Outcome)
	}
}

// Reads in place end at the deadline. The disk hangs until the kernel ends them, and then works again.
func TestColdReadsOnHangingDevice(t *testing.T) {
	testutil.Long(t)
	const reads = 4
	dev, dir := pausableDevice(t)
	_, d := batchesOnDevice(t, dev)
	thaw := freeze(t, dir)
	go d.first.direct.file.WriteAt(snapshot.AlignedBuffer(BlockSize), 0)
	awaitWritesInFlight(t, d, 1)
	d.Watch(200*time.Millisecond, func() {})
	ended := startReads(d, reads)
	if d.first.Splice(batchSpan/2, BlockSize) != nil {
		testutil.Skip(t, "reads overtake the writes of a loop device")
	}
	ended.await(t, reads)
	for range reads {
		if r := <-ended; r.Outcome != inplace.Abandoned || d.Hang() == nil {
			t.Errorf("the outcome is %v, and the hang %v", r.Outcome, d.Hang())
		}
	}
	d.Watch(DefaultDeadline, func() {})
	thaw()
	awaitNoQueue(t, d)
	testutil.WaitFor(t, testutil.Timeout, "the end of the hang", func() bool { return d.Hang() == nil })
	if r := <-readTogether(t, d, 1); r.Outcome != inplace.Complete || len(ended) > 0 {
		t.Errorf("after the hang the outcome is %v, and %d reads have come back twice", r.Outcome, len(ended))
	}
}

// The kernel waits while the queue of a device is full. The front end must not wait with it.
func TestColdReadsStartWithoutWaiting(t *testing.T) {
	_, d := batchesOnFile(t, t.TempDir())
	entered, resume := make(chan struct{}), make(chan struct{})
	d.first.direct.close()
	d.first.direct = directFile{}
	go d.first.direct.once.Do(func() { // each submission waits for this
		close(entered)
		<-resume
	})
	<-entered
	d.Watch(50*time.Millisecond, func() {})
	started := make(chan endedReads, 1)
	go func() { started <- startReads(d, 1) }()
	defer close(resume)
	testutil.WaitFor(t, testutil.Timeout, "the return of Start", func() bool { return len(started) > 0 })
	ended := <-started
	ended.await(t, 1)
	if r := <-ended; r.Outcome != inplace.Abandoned {
		t.Errorf("the outcome is %v", r.Outcome)
	}
}

var coldReadMutants = mutants.Group{
	Run:       "^TestCold",
	LongForms: true,
	Needs: func(t *testing.T) {
		batchesOnFile(t, t.TempDir())
		pausableDevice(t)
	},
	Mutants: []mutants.Mutant{
		{Name: "a short read counts", In: "disk.readQueue.endRead", Old: "bytes == int64(len(r.Data))", New: "OLD || true"},
		{Name: "busy memory is given back", In: "disk.readQueue.abandon", Old: "r.Outcome = inplace.Abandoned", New: "if false { OLD }"},
		{Name: "the cache never fills", In: "disk.backing.Cold", Old: "return !known", New: "OLD || true"},
	},
}
