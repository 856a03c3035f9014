package logtail

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/sys/pagecache"
)

// The tests have 16 small blocks.
const (
	testBlock  = 16 << 10
	testMemory = 16 * testBlock
)

var testLog = logrecord.Name{Seq: 2, Host: "a"}

// withTail runs a test in fake time. Afterwards the idle Tail has to give all its memory back.
func withTail(t *testing.T, test func(*testing.T, *Tail)) {
	synctest.Test(t, func(t *testing.T) {
		tail := New(pagecache.New(2 * testMemory))
		tail.WantCopies(true)
		test(t, tail)
		time.Sleep(time.Minute)
		if n := pagecache.BufferBytes(tail.budget); n != 0 {
			t.Errorf("an idle tail holds %d bytes", n)
		}
	})
}

func randomBytes(seed byte, n int) []byte {
	p := make([]byte, n)
	rand.NewChaCha8([32]byte{seed}).Read(p)
	return p
}

func wantHeld(t *testing.T, tail *Tail, log logrecord.Name, want int64) {
	t.Helper()
	if held := tail.Held(log); held.Bytes() != want {
		t.Errorf("%v of %v are in memory, want %d bytes", held, log, want)
	}
}

func TestTailKeepsWhatFits(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		const start = 100
		data := randomBytes(1, 2*testMemory)
		tail.KeepCopy(testLog, start, data)
		got := make([]byte, len(data))
		if n := tail.Copy(testLog, got, start); !bytes.Equal(got[:n], data[:testMemory-start]) {
			t.Errorf("got %d bytes, which are not the oldest %d", n, testMemory-start)
		}
		if n := tail.Copy(testLog, got, start-1); n != 0 {
			t.Errorf("got %d bytes from before the first append", n)
		}
	})
}

// The log of a primary leaves the disks their share of the page cache, and uses its blocks again after writeback.
func TestTailOfPrimaryKeepsOneWindow(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		for _, off := range []int64{0, testMemory} {
			appended := extent.Range{Off: off, Len: testMemory}
			tail.KeepOwn(testLog, appended, [][]byte{make([]byte, testMemory)})
			wantHeld(t, tail, testLog, pagecache.Window(tail.budget))
			tail.Release(logrecord.Position{Log: testLog, Offset: appended.End()})
		}
	})
}

func TestTailLeavesOutSlowLogs(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		const piece = testBlock / 32
		for off := int64(0); off < 4*testBlock; off += piece {
			tail.KeepCopy(testLog, off, make([]byte, piece))
			time.Sleep(growthTime / 8)
		}
		wantHeld(t, tail, testLog, 0)
	})
}

func TestTailReleasesWhatWritebackHasPassed(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		earlier := logrecord.Name{Seq: 1, Host: "a"}
		later := logrecord.Name{Seq: 3, Host: "a"}
		for _, log := range []logrecord.Name{earlier, testLog, later} {
			tail.KeepCopy(log, 0, make([]byte, 2*testBlock+1))
		}
		tail.Release(logrecord.Position{Log: testLog, Offset: testBlock + 1})
		wantHeld(t, tail, earlier, 0)
		wantHeld(t, tail, testLog, testBlock+1)
		tail.Release(logrecord.Position{Log: testLog, Offset: 2*testBlock + 1})
		wantHeld(t, tail, testLog, 0)
		wantHeld(t, tail, later, 2*testBlock+1)
	})
}

func TestTailInUseFreesOldBlocks(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		tail.KeepCopy(testLog, 0, make([]byte, testBlock))
		began := time.Now()
		for tail.Copy(testLog, make([]byte, 1), 0) > 0 && time.Since(began) < 2*maxAge {
			time.Sleep(idleTime / 3)
		}
		if age := time.Since(began); age < maxAge || age > maxAge+2*idleTime {
			t.Errorf("the block stayed for %v, want %v", age, maxAge)
		}
	})
}

// A stalled reader keeps its bytes, while the same range is written again and all other memory is reused.
func TestTailNeverChangesALoan(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		data := randomBytes(1, testBlock)
		tail.KeepCopy(testLog, 0, data)
		loan := tail.Lend(testLog, 0, testBlock)
		defer loan.Return()
		tail.KeepCopy(testLog, 0, randomBytes(2, testMemory))
		if !bytes.Equal(loan.Bytes, data) {
			t.Error("the lent bytes have changed")
		}
		wantHeld(t, tail, testLog, testMemory-testBlock)
	})
}
