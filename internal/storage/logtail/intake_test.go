package logtail

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/testkit/testutil"
)

// slowCopy is the copy of a log on a disk that needs a millisecond for an append.
type slowCopy struct {
	*Intake
	t      *testing.T
	urgent bool
	fullAt int64 // the append at this offset fails, if it is not 0

	file   []byte
	direct int // bytes that have bypassed the cache
	stored int64
	failed error
}

func newSlowCopy(t *testing.T, tail *Tail) *slowCopy {
	c := &slowCopy{t: t}
	c.Intake = tail.NewIntake(IntakeConfig{
		Log:    testLog,
		Append: c.append,
		Urgent: func(int64) bool { return c.urgent },
		Stored: c.noteStored,
		Failed: func(err error) { c.failed = err },
	})
	return c
}

func (c *slowCopy) append(log logrecord.Name, off int64, p []byte) error {
	if off != int64(len(c.file)) {
		c.t.Errorf("append at %d to a file of %d bytes", off, len(c.file))
	}
	if c.tail.Copy(log, make([]byte, 1), off) > 0 {
		c.t.Errorf("readers get offset %d before the file has it", off)
	}
	time.Sleep(time.Millisecond)
	if off > 0 && off == c.fullAt {
		return syscall.ENOSPC
	}
	if c.tail.BypassesCache(log, off, p) {
		c.direct += len(p)
	}
	c.file = append(c.file, p...)
	c.tail.KeepCopy(log, off, p)
	return nil
}

func (c *slowCopy) noteStored(end int64) {
	if end != int64(len(c.file)) {
		c.t.Errorf("%d bytes count as stored, but the file has %d", end, len(c.file))
	}
	c.stored = end
}

// addBlocks adds n pieces of the size of a block, up to the first error.
func (c *slowCopy) addBlocks(n int64) error {
	for i := range n {
		if err := c.Add(i*testBlock, make([]byte, testBlock)); err != nil {
			return err
		}
	}
	return nil
}

// Pieces of any size arrive, in place or not, while the memory runs out, is released and is dropped.
func TestIntakeKeepsOrderAndContent(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 1))
	withTail(t, func(t *testing.T, tail *Tail) {
		data := randomBytes(1, 16*testMemory)
		c := newSlowCopy(t, tail)
		inPlace := 0
		for off := 0; off < len(data); {
			n := min(1+rng.IntN(2*testBlock>>rng.IntN(8)), len(data)-off)
			c.urgent = rng.IntN(20) == 0
			piece := c.Place(int64(off), n)
			if piece == nil || rng.IntN(20) == 0 {
				piece = make([]byte, n)
			} else {
				inPlace++
			}
			copy(piece, data[off:])
			switch rng.IntN(100) {
			case 0:
				tail.Drop(testLog)
			case 1:
				tail.Release(logrecord.Position{Log: testLog, Offset: int64(off)})
			case 2:
				piece = piece[:n/2]
			}
			if err := c.Add(int64(off), piece); err != nil {
				t.Fatal(err)
			}
			off += len(piece)
			from := max(0, off-rng.IntN(8*testBlock))
			got := make([]byte, testBlock)
			if n := tail.Copy(testLog, got, int64(from)); !bytes.HasPrefix(data[from:], got[:n]) {
				t.Errorf("the memory has other bytes at %d", from)
			}
		}
		if err := c.Close(); err != nil || !bytes.Equal(c.file, data) || c.stored != int64(len(data)) {
			t.Errorf("the file differs, with %d of %d bytes stored: %v", c.stored, len(data), err)
		}
		if inPlace == 0 || c.direct == 0 {
			t.Errorf("%d pieces arrived in place, and %d bytes bypassed the cache", inPlace, c.direct)
		}
	})
}

func TestIntakeRunsAheadWithinItsBound(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		const blocks = 12
		c := newSlowCopy(t, tail)
		defer c.Close()
		began := time.Now()
		err := c.addBlocks(blocks)
		written := int(time.Since(began) / time.Millisecond)
		if err != nil || blocks-written != queuedBlocks-1 {
			t.Errorf("%d of %d blocks are written: %v", written, blocks, err)
		}
	})
}

func TestIntakeAppendsUrgentPiecesAtOnce(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		c := newSlowCopy(t, tail)
		defer c.Close()
		c.urgent = true
		if err := c.addBlocks(3); err != nil || c.stored != 3*testBlock || c.direct != 0 {
			t.Errorf("%d bytes are stored, %d of them directly: %v", c.stored, c.direct, err)
		}
		wantHeld(t, tail, testLog, 3*testBlock)
	})
}

func TestIntakeEndsAtAFailure(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		c := newSlowCopy(t, tail)
		c.fullAt = 2 * testBlock
		added := c.addBlocks(12)
		closed := c.Close()
		for _, err := range []error{added, closed, c.failed} {
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("got %v, want the error of the append", err)
			}
		}
		wantHeld(t, tail, testLog, c.fullAt)
	})
}

// The connection breaks within a frame.
func TestIntakeForgetsAnUnfinishedPiece(t *testing.T) {
	withTail(t, func(t *testing.T, tail *Tail) {
		c := newSlowCopy(t, tail)
		defer c.Close()
		if err := c.addBlocks(1); err != nil || c.Place(testBlock, testBlock/2) == nil {
			t.Errorf("the second piece gets no place: %v", err)
		}
		tail.KeepCopy(testLog, testBlock+testBlock/2, make([]byte, 100))
		wantHeld(t, tail, testLog, testBlock)
	})
}
