package snapshot

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"syscall"

	"mars/internal/sys/wait"
)

// roomStep is how many bytes a scratch file grows between two questions to Config.Room.
const roomStep = 1 << 20

// scratch has the blocks that were written to a writable snapshot. A block keeps its slot and is overwritten there. New
// entries wait in memory until their slots are durable, so that a block has its old or its new content after a crash.
type scratch struct {
	file *blockFile

	mu      wait.RWMutex // held for writing by writes and flushes; guards the fields below
	pending map[int64]entry
	room    int64 // bytes by which the file may grow without another question
	dirty   bool  // written since the last flush
	closed  bool
}

func newScratch(f *blockFile) *scratch { return &scratch{file: f, pending: make(map[int64]entry)} }

// close ends all use of the file, and returns it.
func (c *scratch) close() *blockFile {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed, c.pending = true, nil
	return c.file
}

func (c *scratch) stretch(blocks span) (int64, content, error) {
	if len(c.pending) > 0 {
		return stretchInRegion(c, blocks)
	}
	return table{c.file}.stretch(blocks)
}

// locate includes the entries that wait.
func (c *scratch) locate(first int64, places []place) error {
	for i := 0; i < len(places) && len(c.pending) > 0; i++ {
		if e, ok := c.pending[first+int64(i)]; ok && places[i].file == nil {
			places[i] = place{c.file, e}
		}
	}
	return table{c.file}.locate(first, places)
}

// WriteAt writes p at off of a writable snapshot.
func (snap *Snapshot) WriteAt(p []byte, off int64) error {
	return snap.modify(off, int64(len(p)), func() error { return snap.write(p, off) })
}

// Zero makes a range of a writable snapshot read as zeroes.
func (snap *Snapshot) Zero(off, length int64) error {
	return snap.modify(off, length, func() error {
		end := off + length
		from := min(roundUp(off), end)
		to := max(end-end%blockSize, from)
		if err := errors.Join(snap.write(zeroBlock[:from-off], off), snap.write(zeroBlock[:end-to], to)); err != nil {
			return err
		}
		for blocks := range regionSpans(from, to) {
			if err := snap.zeroBlocks(blocks); err != nil {
				return err
			}
		}
		return nil
	})
}

// Flush makes the writes to the snapshot durable.
func (snap *Snapshot) Flush() error {
	if snap.scratch == nil {
		return nil
	}
	return snap.withScratch(snap.scratch.flush)
}

// modify checks a range and calls write.
func (snap *Snapshot) modify(off, length int64, write func() error) error {
	if snap.scratch == nil {
		return fmt.Errorf("%w: snapshot %s is not writable", syscall.EROFS, snap.Info().Name)
	}
	if err := snap.loadOverlay(context.Background()); err != nil {
		return err
	}
	return snap.withScratch(func() error {
		snap.store.view.RLock()
		err := snap.check(off, length)
		snap.store.view.RUnlock()
		if err != nil {
			return err
		}
		if err := snap.scratch.beginChange(); err != nil {
			return err
		}
		return write()
	})
}

// lostWritesError: the scratch file may have lost acknowledged writes.
type lostWritesError struct{ error }

func (e lostWritesError) Unwrap() error { return syscall.EIO }

// withScratch calls f with scratch.mu held. If f has lost writes, the snapshot is dropped.
func (snap *Snapshot) withScratch(f func() error) error {
	c, s := snap.scratch, snap.store
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return fmt.Errorf("snapshot %s: %w", snap.Info().Name, ErrEnded)
	}
	err := f()
	lost, ok := errors.AsType[lostWritesError](err)
	c.closed = ok
	c.mu.Unlock()
	if ok {
		s.change.Lock()
		defer s.change.Unlock()
		if snap.delta != nil {
			err = errors.Join(err, s.end([]*Snapshot{snap}, causeOf(lost.error), lost.Error()))
		}
	}
	return err
}

// write writes p at off. It completes partial blocks with their present content.
func (snap *Snapshot) write(p []byte, off int64) error {
	if len(p) == 0 {
		return nil
	}
	start, end := off-off%blockSize, off+int64(len(p))
	if start != off || end%blockSize != 0 {
		whole := make([]byte, roundUp(end)-start)
		after := whole[end-start:][:min(roundUp(end), snap.Size())-end]
		if err := errors.Join(snap.read(whole[:off-start], start, Disk.ReadAt), snap.read(after, end, Disk.ReadAt)); err != nil {
			snap.store.window.noteDamage(err)
			return err
		}
		copy(whole[off-start:], p)
		p = whole
	}
	c := snap.scratch
	buf := make([]place, min(len(p)/blockSize, regionBlocks))
	for blocks := range regionSpans(start, end) {
		places, err := placesOf(c, blocks, buf)
		if err != nil {
			return err
		}
		for i, run := range runs(places) {
			first := blocks.first + int64(i)
			data := p[first*blockSize-start:][:len(run)*blockSize]
			if run[0].slot >= slotFirst {
				err = c.overwrite(data, first, run)
			} else {
				err = snap.addBlocks(data, first)
			}
			if err != nil {
				return err
			}
		}
	}
	return c.limitPending()
}

// overwrite replaces the content of consecutive slots.
func (c *scratch) overwrite(p []byte, first int64, run []place) error {
	if run[0].sum != c.file.checksum(first, run[0].slot, nil) { // the slot may belong to another block
		return c.file.damaged(first)
	}
	return c.file.writeSlots(p, run[0].slot)
}

// addBlocks gives blocks that have no slot new ones.
func (snap *Snapshot) addBlocks(p []byte, first int64) error {
	c := snap.scratch
	if n := int64(len(p)); n > c.room {
		if err := snap.store.cfg.Room(filepath.Dir(c.file.path), n+roomStep); err != nil {
			return fmt.Errorf("%w: snapshot %s: %v", syscall.ENOSPC, snap.Info().Name, err)
		}
		c.room = n + roomStep
	}
	c.room -= int64(len(p))
	slot, err := c.file.appendSlots(p)
	for i := 0; err == nil && i < len(p)/blockSize; i++ {
		block, slot := first+int64(i), slot+uint32(i)
		c.pending[block] = entry{slot, c.file.checksum(block, slot, nil)}
	}
	return err
}

// zeroBlocks zeroes whole blocks of one region.
func (snap *Snapshot) zeroBlocks(blocks span) error {
	c := snap.scratch
	places, err := placesOf(c, blocks, make([]place, blocks.n))
	if err != nil {
		return err
	}
	for i, run := range runs(places) {
		first := blocks.first + int64(i)
		switch {
		case run[0].slot >= slotFirst:
			err = c.overwrite(make([]byte, len(run)*blockSize), first, run)
		case run[0].slot == slotZero:
		case blocks.n == regionBlocks && run[0].slot == slotNone:
			err = table{c.file}.markZero(blocks)
		default:
			for block := first; block < first+int64(len(run)); block++ {
				c.pending[block] = c.file.emptyEntry(block, slotZero)
			}
		}
		if err != nil {
			return err
		}
	}
	return c.limitPending()
}

// limitPending flushes when many entries wait.
func (c *scratch) limitPending() error {
	if len(c.pending) < batchUpdates {
		return nil
	}
	return c.commit()
}

// beginChange is called before the file is written.
func (c *scratch) beginChange() error {
	c.dirty = true
	return c.file.sums.beginChange()
}

func (c *scratch) flush() error {
	if !c.dirty {
		return nil
	}
	if err := c.commit(); err != nil {
		return err
	}
	c.file.sums.endChange()
	c.dirty = false
	return nil
}

// commit makes the slots and the waiting entries durable.
func (c *scratch) commit() error {
	updates := make([]update, 0, len(c.pending))
	for block, e := range c.pending {
		updates = append(updates, update{span{block, 1}, e})
	}
	if err := (table{c.file}).commit(updates, new(sync.Mutex)); err != nil { // mu excludes readers
		return lostWritesError{err}
	}
	clear(c.pending)
	return nil
}
