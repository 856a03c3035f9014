package snapshot

import (
	"bytes"
	"errors"
	"time"

	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
)

// Limits of a batch. They bound its memory and its dirty pages.
const (
	batchBuffer  = regionSize
	batchUpdates = 8 << 10
)

// errDeltaEnded: the snapshots of the delta that a batch writes were dropped to make room.
var errDeltaEnded = errors.New("the delta was dropped")

// batch adds blocks to a delta. Store.change is held.
type batch struct {
	store   *Store
	to      *delta
	buf     []byte   // blocks without a slot yet
	updates []update // not in the map yet; those of buf have slotNone
	placed  int      // so many of the first updates are complete
	cached  int64    // first slot whose data may be in the page cache
	changed bool     // finish has to wait for readers
	forSync bool     // a resync overwrites the blocks
}

func (s *Store) newBatch(to *delta) *batch {
	if s.buf == nil {
		s.buf = make([]byte, 0, batchBuffer)
	}
	return &batch{store: s, to: to, buf: s.buf, cached: to.file.slots.Load()}
}

var zeroBlock [blockSize]byte

// add adds blocks of one region. read fills a buffer with them.
func (b *batch) add(blocks span, read func(p []byte) error) error {
	length := int(blocks.n) * blockSize
	if len(b.buf)+length > cap(b.buf) {
		if err := b.writeBuffer(); err != nil {
			return err
		}
	}
	p := b.buf[len(b.buf):][:length]
	if err := read(p); err != nil {
		return err
	}
	for block := blocks.first; len(p) > 0; block, p = block+1, p[blockSize:] {
		if bytes.Equal(p[:blockSize], zeroBlock[:]) {
			b.noteEmpty(span{block, 1}, slotZero)
		} else {
			b.buf = append(b.buf, p[:blockSize]...) // moves the block only if zeroes came before it
			b.updates = append(b.updates, update{span: span{block, 1}})
		}
	}
	return b.commitIfFull()
}

// addEmpty adds any number of blocks with slotZero or slotUnreadable.
func (b *batch) addEmpty(blocks span, slot uint32) error {
	b.noteEmpty(blocks, slot)
	return b.commitIfFull()
}

func (b *batch) noteEmpty(blocks span, slot uint32) { b.updates = appendEmpty(b.updates, blocks, slot) }

// appendEmpty appends an update without data, or extends the last one.
func appendEmpty(list []update, blocks span, slot uint32) []update {
	if last := len(list) - 1; last >= 0 && list[last].slot == slot && list[last].end() == blocks.first {
		list[last].n += blocks.n
		return list
	}
	return append(list, update{blocks, entry{slot: slot}})
}

func (b *batch) commitIfFull() error {
	if len(b.updates) < batchUpdates {
		return nil
	}
	return b.commit()
}

// writeBuffer gives the blocks of the buffer their slots.
func (b *batch) writeBuffer() error {
	if err := b.store.makeRoomFor(b.to, int64(len(b.buf))); err != nil {
		return err
	}
	f := b.to.file
	if short := b.checkRoom(); short != nil {
		return b.postpone(short)
	}
	slot, err := f.appendSlots(b.buf)
	if causeOf(err) == BySpace && b.store.sparesPreResyncSnapshot() {
		return b.postpone(b.noteRefusal(err))
	}
	if err != nil {
		return err
	}
	vfs.StartWriteOut(f.file, f.slotOffset(slot), len(b.buf))
	for p := b.buf; b.placed < len(b.updates); b.placed++ {
		if u := &b.updates[b.placed]; u.slot == slotNone {
			u.entry = entry{slot, f.checksum(u.first, slot, p[:blockSize])}
			slot, p = slot+1, p[blockSize:]
		}
	}
	b.buf = b.buf[:0]
	return nil
}

// postpone drops the buffer because of a shortage, and returns that. The next attempt finds the blocks that have their
// slots.
func (b *batch) postpone(shortage error) error {
	b.buf = b.buf[:0]
	b.updates = b.updates[:b.placed]
	if err := b.finish(); err != nil {
		return err
	}
	return shortage
}

// noteRefusal handles a write of the buffer that has found no space although checkRoom saw enough, as at a quota. It
// returns what checkRoom would have returned.
func (b *batch) noteRefusal(err error) error {
	f := b.to.file
	f.freeSlots(uint32(slotFirst+f.slots.Load()), len(b.buf)/blockSize) // the map can need what a partial write has taken
	b.store.refused.Store(&refusedWrite{err: err, at: time.Now()})
	b.store.noteShortage(b.to)
	if b.forSync {
		return ErrSyncPaused
	}
	return errNoRoom
}

// checkRoom returns errNoRoom if the buffer has to wait for space, and ErrSyncPaused if its resync has to stop.
func (b *batch) checkRoom() error {
	s := b.store
	bytes := int64(len(b.buf))
	if bytes == 0 {
		return nil
	}
	if b.forSync && s.sparesPreResyncSnapshot() {
		if s.checkSyncRoom(s.dir(b.to), bytes) == nil {
			return nil
		}
		s.noteShortage(b.to)
		return ErrSyncPaused
	}
	if s.sparesPreResyncSnapshot() && s.cfg.Budget(bytes) != nil {
		s.noteShortage(b.to) // replay finishes the logs that it has, but gets no further ones
	}
	mapBytes := roundUp(int64(len(b.updates)) * 3 * recordSize) // in the list and in the index
	if f := b.to.file; f.list == nil {
		mapBytes = min(int64(len(b.updates)), f.regions()) * blockSize
	}
	return s.checkLastRoom(b.to, bytes+mapBytes)
}

// commit makes the data durable, and then shows the blocks to readers.
func (b *batch) commit() error {
	if len(b.updates) == 0 {
		return nil
	}
	if err := b.writeBuffer(); err != nil {
		return err
	}
	f := b.to.file
	dataEnd := f.slots.Load()
	err := f.blockMap().commit(b.updates, &b.store.view)
	if h, ok := f.file.(vfs.Fd); ok && dataEnd > b.cached { // old data is seldom read
		pagecache.Drop(int(h.Fd()), f.dataStart+b.cached*blockSize, (dataEnd-b.cached)*blockSize)
	}
	b.updates = b.updates[:0]
	b.placed = 0
	b.cached = f.slots.Load()
	b.changed = true
	return err
}

// finish makes all blocks durable. Afterwards no reader takes them from their former place.
func (b *batch) finish() error {
	if err := b.commit(); err != nil || !b.changed {
		return err
	}
	b.store.view.Lock() // waits for readers that have looked before the commit
	//lint:ignore SA2001 the lock is the wait
	b.store.view.Unlock()
	return nil
}
