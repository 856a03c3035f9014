// Package logtail keeps the recent part of the logs of a resource in memory, where shipping, replay and writeback use
// it in place. See docs/internals/design/logtail.md.
//
// # Guarantees
//
//   - A reader gets only bytes that were written to the logfile, and they do not change while it has them.
//   - No call of a Tail waits for a disk, for a reader or for memory.
//   - A Tail that is not used for some seconds has no memory, timer or goroutine.
//
// # Non-guarantees
//
//   - Any part of a log can be missing, so each reader must be able to take the file.
//   - The bytes need not be durable, and the Tail does not notice changes of the file by other programs.
package logtail

import (
	"sync"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/sys/pagecache"
)

const (
	// idleTime is the interval at which a Tail frees all blocks if it was not used meanwhile.
	idleTime = 2 * time.Second
	// maxAge is how long a block waits for writeback. A primary under load delays that by up to 20 s.
	maxAge = 30 * time.Second
)

// Tail has the recent part of the logs of one directory. It is safe for concurrent use.
type Tail struct {
	budget    *pagecache.Budget
	blockSize int64

	mu          sync.Mutex
	blocks      map[place]*block
	growth      growth
	wantsCopies bool
	used        bool // a Loan was made since the last call of expire
	expiring    bool // a timer will call expire
}

// place names a block by its offset in a log, which is a multiple of the size of blocks.
type place = logrecord.Position

// block is the memory for one aligned part of a log. Each of its bytes is filled at most once. Ranges and offsets are
// those of the log.
type block struct {
	buffer  *pagecache.Buffer
	created time.Time
	users   int          // the loans, and the Tail while it lists the block
	claimed int64        // the end of what was handed out to be filled
	written extent.Range // what the file has, too
	checked extent.Range // whole records that were encoded or verified from exactly these bytes
}

// New returns an empty Tail. With a nil budget it stays empty.
func New(budget *pagecache.Budget) *Tail {
	return &Tail{budget: budget, blockSize: pagecache.BufferSize(budget)}
}

func (t *Tail) placeOf(log logrecord.Name, off int64) place {
	return place{Log: log, Offset: off &^ (t.blockSize - 1)}
}

// Release frees the blocks before a position, which writeback has passed.
func (t *Tail) Release(upTo logrecord.Position) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for at, b := range t.blocks {
		passed := at.Log == upTo.Log && b.claimed <= upTo.Offset
		if passed || at.Log.Seq < upTo.Log.Seq {
			t.remove(at)
		}
	}
}

// Drop forgets a log. It has to be called for each change of the file other than an append.
func (t *Tail) Drop(log logrecord.Name) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for at := range t.blocks {
		if at.Log == log {
			t.remove(at)
		}
	}
}

// Clear forgets all logs.
func (t *Tail) Clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for at := range t.blocks {
		t.remove(at)
	}
}

// expire frees the blocks that writeback has not reached in time.
func (t *Tail) expire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for at, b := range t.blocks {
		if !t.used || time.Since(b.created) >= maxAge {
			t.remove(at)
		}
	}
	t.used = false
	t.expiring = false
	if len(t.blocks) == 0 {
		t.blocks = nil // a map does not shrink
		return
	}
	t.planExpiry()
}

// planExpiry starts the timer of expire, unless it runs. mu is held.
func (t *Tail) planExpiry() {
	if !t.expiring {
		t.expiring = true
		time.AfterFunc(idleTime, t.expire)
	}
}

// remove takes a block from the list. Its loans stay valid. mu is held.
func (t *Tail) remove(at place) {
	t.blocks[at].leave()
	delete(t.blocks, at)
}

// leave ends one use of the block. Tail.mu is held.
func (b *block) leave() {
	b.users--
	if b.users == 0 {
		b.buffer.Free()
	}
}

// noteChecked extends the checked range by r. It starts again with r if that lies after a gap. Tail.mu is held.
func (b *block) noteChecked(r extent.Range) {
	switch {
	case r.Len == 0:
	case r.Off > b.checked.End():
		b.checked = r
	case r.End() > b.checked.End():
		b.checked = extent.Between(b.checked.Off, r.End())
	}
}
