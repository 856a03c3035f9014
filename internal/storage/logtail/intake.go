package logtail

import (
	"sync"

	"mars/internal/format/logrecord"
)

const (
	// queuedBlocks bounds the bytes of an Intake that the file lacks, in blocks.
	queuedBlocks = 4
	// largeShare: a piece is large from one in so many bytes of a block on. For a smaller one, another goroutine and a
	// direct write cost more than the page cache.
	largeShare = 16
)

// IntakeConfig connects an Intake with the copy of a log.
type IntakeConfig struct {
	Log logrecord.Name
	// Append is logfile.Chain.AppendRaw.
	Append func(log logrecord.Name, off int64, p []byte) error
	// Urgent reports whether the piece at an offset must reach the file at once, without waiting for the disk.
	Urgent func(off int64) bool
	// Stored is told each new length of the file, in order. It must not block.
	Stored func(end int64)
	// Failed is told the error of an append in the background. It must not block.
	Failed func(error)
}

// Intake appends fetched pieces to the copy of a log. Large ones wait in blocks of the Tail, from which a goroutine
// writes them while the next ones arrive. One goroutine calls its methods.
type Intake struct {
	tail   *Tail
	cfg    IntakeConfig
	next   int64 // the end of the last piece; 0 before the first one
	placed Loan  // the result of Place, until Add gets it

	mu      sync.Mutex
	changed sync.Cond // signalled when pending falls
	queue   []Loan    // filled, in the order of the log
	pending int64     // bytes in the queue or being written; the goroutine runs while there are any
	err     error     // of the first append that has failed in the background
}

// NewIntake returns an Intake. It has to be closed.
func (t *Tail) NewIntake(cfg IntakeConfig) *Intake {
	in := &Intake{tail: t, cfg: cfg}
	in.changed.L = &in.mu
	return in
}

// Place returns memory in which the next piece can arrive, so that Add need not copy it; or nil. The memory is valid
// until the next call of a method.
func (in *Intake) Place(off int64, n int) []byte {
	in.placed.Return()
	inOneBlock := off%in.tail.blockSize+int64(n) <= in.tail.blockSize
	continues := off > 0 && off == in.next
	if continues && inOneBlock && in.queues(off, n) {
		in.placed = in.tail.claimForCopy(in.cfg.Log, off, n)
	}
	return in.placed.Bytes
}

// Add appends the next piece, now or in the background. It does not keep p, and waits while the disk is behind. The
// error can be that of an earlier piece; no later one is appended then.
func (in *Intake) Add(off int64, p []byte) error {
	in.next = off + int64(len(p))
	if off == in.placed.off && sameStart(in.placed.Bytes, p) {
		piece := in.placed
		piece.Bytes = p // the caller can have cut its end off
		in.placed = Loan{}
		return in.enqueue(piece)
	}
	defer in.placed.Return()
	queues := in.queues(off, len(p))
	for queues {
		room := in.tail.claimForCopy(in.cfg.Log, off, len(p))
		if room.block == nil {
			break
		}
		n := copy(room.Bytes, p)
		if err := in.enqueue(room); err != nil || n == len(p) {
			return err
		}
		off += int64(n)
		p = p[n:]
	}
	return in.appendNow(off, p)
}

// queues reports whether a piece of n bytes should be written in the background.
func (in *Intake) queues(off int64, n int) bool {
	if n == 0 || in.cfg.Urgent(off) {
		return false
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.pending > 0 || in.tail.isLarge(n)
}

// appendNow appends a piece after those in the queue.
func (in *Intake) appendNow(off int64, p []byte) error {
	if err := in.drain(); err != nil {
		return err
	}
	if err := in.cfg.Append(in.cfg.Log, off, p); err != nil {
		return err
	}
	in.cfg.Stored(off + int64(len(p)))
	return nil
}

// enqueue passes a filled loan to the goroutine, and waits until the queue has room for more.
func (in *Intake) enqueue(piece Loan) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.err != nil {
		piece.Return()
		return in.err
	}
	if in.pending == 0 {
		go in.writeQueue()
	}
	in.pending += int64(len(piece.Bytes))
	if last := len(in.queue) - 1; last >= 0 && in.queue[last].precedes(&piece) {
		in.queue[last].join(&piece)
	} else {
		in.queue = append(in.queue, piece)
	}
	for in.pending >= queuedBlocks*in.tail.blockSize {
		in.changed.Wait()
	}
	return in.err
}

// writeQueue appends the pieces until none is left. After an error it discards them.
func (in *Intake) writeQueue() {
	in.mu.Lock()
	defer in.mu.Unlock()
	for len(in.queue) > 0 {
		piece := in.queue[0]
		in.queue = in.queue[1:]
		if in.err == nil {
			in.mu.Unlock()
			err := in.write(&piece)
			in.mu.Lock()
			in.err = err
		}
		in.pending -= int64(len(piece.Bytes))
		piece.Return()
		in.changed.Signal()
	}
}

func (in *Intake) write(piece *Loan) error {
	if err := in.cfg.Append(in.cfg.Log, piece.off, piece.Bytes); err != nil {
		in.cfg.Failed(err)
		return err
	}
	in.cfg.Stored(piece.end())
	return nil
}

// drain waits until the queue is empty.
func (in *Intake) drain() error {
	in.mu.Lock()
	defer in.mu.Unlock()
	for in.pending > 0 {
		in.changed.Wait()
	}
	return in.err
}

// Close waits until the file has all pieces, or returns the error of an append in the background.
func (in *Intake) Close() error {
	in.placed.Return()
	return in.drain()
}

// precedes reports whether next follows the loan in its block.
func (l *Loan) precedes(next *Loan) bool { return l.block == next.block && l.end() == next.off }

// join extends the loan by the one that it precedes, and ends that.
func (l *Loan) join(next *Loan) {
	l.Bytes = l.Bytes[:len(l.Bytes)+len(next.Bytes)]
	next.Return()
}

func (t *Tail) isLarge(n int) bool { return int64(n) >= t.blockSize/largeShare }

// claimForCopy lends the memory for n fetched bytes; see claim.
func (t *Tail) claimForCopy(log logrecord.Name, off int64, n int) Loan {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.wantsCopies {
		return Loan{}
	}
	return t.claim(log, off, off+int64(n), fetched)
}

// BypassesCache reports whether the append of p at off should bypass the page cache. If so, p is aligned in memory as off
// is in the file, and readers will find it in the Tail.
func (t *Tail) BypassesCache(log logrecord.Name, off int64, p []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isLarge(len(p)) && t.ownerOf(log, off, p) != nil
}

// ownerOf returns the block in which p is the memory for an offset of a log; nil if there is none. mu is held.
func (t *Tail) ownerOf(log logrecord.Name, off int64, p []byte) *block {
	b := t.blocks[t.placeOf(log, off)]
	if b == nil || !sameStart(t.bytesOf(b, off), p) {
		return nil
	}
	return b
}

// sameStart reports whether two slices begin at the same address.
func sameStart(a, b []byte) bool { return len(a) > 0 && len(b) > 0 && &a[0] == &b[0] }
