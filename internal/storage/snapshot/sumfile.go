package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// sumFile checks a scratch file, whose own format has no room for that. It has a copy of the table, and a checksum for
// each slot; docs/internals/SNAPSHOT-FORMAT.md has the layout.
//
// The two files cannot change atomically. So the header is durably invalid from the first write until the next flush,
// and a file with such a header starts empty. A slot without a checksum gets one when it is read.
//
// An error of this file only stops the checks. scratch.mu guards it. A nil *sumFile checks nothing.
type sumFile struct {
	cfg  *Config
	of   *blockFile
	path string

	file    vfs.File // nil: there are no checks
	invalid bool     // no later open accepts the file
}

const (
	sumMagic   = "MARSSUMS"
	sumVersion = 1
	noSum      = 0
	// flagCopies repeats the two flags of a region four times in a byte, so that a flipped bit in the copy shows.
	flagCopies = 0x55
	allFlags   = regionMapped | regionZero
)

func (f *sumFile) isOpen() bool { return f != nil && f.file != nil }

func (f *sumFile) header() []byte {
	b := binary.LittleEndian.AppendUint32([]byte(sumMagic), sumVersion)
	b = binary.LittleEndian.AppendUint32(b, 0) // reserved
	b = binary.LittleEndian.AppendUint64(b, f.of.id)
	return binary.LittleEndian.AppendUint64(b, uint64(f.cfg.Era))
}

// open opens or creates the file. The scratch file is open and durable.
func (f *sumFile) open() {
	file, err := f.cfg.FS.OpenFile(f.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		f.closeAfter(err)
		return
	}
	f.file = file
	stored := make([]byte, len(f.header()))
	size, err := file.Size()
	complete := err == nil && size >= f.of.mapStart
	if !complete || !f.read(stored, 0) || !bytes.Equal(stored, f.header()) {
		f.closeAfter(f.reset())
		f.endChange()
	}
}

// reset drops all checksums, and copies the table.
func (f *sumFile) reset() error {
	if err := errors.Join(f.file.Truncate(0), f.file.Datasync()); err != nil {
		return err
	}
	f.invalid = true
	if err := f.file.Truncate(f.of.mapStart); err != nil {
		return err
	}
	page := make([]byte, blockSize)
	for region := int64(0); region < f.of.regions(); region += blockSize {
		if err := f.of.readAt(page, blockSize+region); err != nil {
			return err
		}
		if !extent.AllZero(page) {
			f.noteFlags(page, region, nil)
		}
	}
	return nil
}

// read fills p, with zeroes after the end of the file, and reports success.
func (f *sumFile) read(p []byte, off int64) bool {
	n, err := f.file.ReadAt(p, off)
	clear(p[n:])
	return err == nil || errors.Is(err, io.EOF)
}

func (f *sumFile) write(p []byte, off int64) {
	if f.isOpen() {
		_, err := f.file.WriteAt(p, off)
		f.closeAfter(err)
	}
}

func (f *sumFile) sync() {
	if f.isOpen() {
		f.closeAfter(f.file.Datasync())
	}
}

// closeAfter ends the checks unless err is nil.
func (f *sumFile) closeAfter(err error) {
	if err != nil {
		f.cfg.Log.Warn("the writes to a snapshot are not checked until marsd starts again", "path", f.path, "error", err)
		f.close()
	}
}

func (f *sumFile) close() {
	if f.isOpen() {
		_ = f.file.Close() // a valid header follows a sync
		f.file = nil
	}
}

func (f *sumFile) remove() {
	if f != nil {
		_ = f.cfg.FS.Remove(f.path) // the next Open removes an orphan
	}
}

// beginChange makes the file durably invalid. After an error the scratch file must not be written.
func (f *sumFile) beginChange() error {
	if f.invalid {
		return nil
	}
	f.write(zeroBlock[:len(sumMagic)], 0)
	f.sync()
	if !f.isOpen() {
		if err := vfs.RemoveDurably(f.cfg.FS, f.path); err != nil {
			return err
		}
	}
	f.invalid = true
	return nil
}

// endChange makes the file valid. The scratch file is durable.
func (f *sumFile) endChange() {
	f.sync()
	if f.isOpen() {
		f.invalid = false
		f.write(f.header(), 0)
	}
}

func (f *sumFile) sumOffset(slot uint32) int64 {
	return f.of.mapStart + int64(slot-slotFirst)*crc32.Size
}

// sumsOf returns the checksums of whole blocks as the file has them.
func sumsOf(p []byte) []byte {
	sums := make([]byte, 0, len(p)/blockSize*crc32.Size)
	for ; len(p) > 0; p = p[blockSize:] {
		sums = binary.LittleEndian.AppendUint32(sums, crc32.Checksum(p[:blockSize], castagnoli))
	}
	return sums
}

// noteSlots follows a write to the slots from first on, which has returned result.
func (f *sumFile) noteSlots(p []byte, first uint32, result error) {
	if !f.isOpen() {
		return
	}
	sums := sumsOf(p)
	if result != nil {
		clear(sums)
	}
	f.write(sums, f.sumOffset(first))
}

// check returns an error unless p, the blocks from first on, is what the slots from slot on have got.
func (f *sumFile) check(p []byte, first int64, slot uint32) error {
	if !f.isOpen() {
		return nil
	}
	sums := sumsOf(p)
	stored := make([]byte, len(sums))
	if !f.read(stored, f.sumOffset(slot)) || bytes.Equal(stored, sums) {
		return nil
	}
	for at := 0; at < len(sums); at += crc32.Size {
		want := binary.LittleEndian.Uint32(stored[at:])
		if want != noSum && want != binary.LittleEndian.Uint32(sums[at:]) {
			return f.of.damaged(first + int64(at/crc32.Size))
		}
	}
	_, _ = f.file.WriteAt(sums, f.sumOffset(slot)) // after an error the next read adds the missing ones
	return nil
}

// noteFlags follows a write to the flags of the regions from first on, which has returned result.
func (f *sumFile) noteFlags(flags []byte, first int64, result error) {
	if !f.isOpen() {
		return
	}
	f.closeAfter(result)
	copies := make([]byte, len(flags))
	for i, b := range flags {
		copies[i] = (b & allFlags) * flagCopies
	}
	f.write(copies, blockSize+first)
}

// correctFlags replaces the flags of the regions from first on by their intact copies, and reports a change. It never
// clears regionMapped, which does no harm without entries.
func (f *sumFile) correctFlags(flags []byte, first int64) (changed bool) {
	if !f.isOpen() {
		return false
	}
	copies := make([]byte, len(flags))
	if !f.read(copies, blockSize+first) {
		return false
	}
	for i, b := range copies {
		right := b/flagCopies | flags[i]&regionMapped
		if b%flagCopies == 0 && flags[i] != right {
			flags[i] = right
			changed = true
		}
	}
	return changed
}

// markDamage marks each damaged block as unreadable in the map, and flushes the file. A transfer copies the map, but not
// the sumFile. mu is held.
func (c *scratch) markDamage() error {
	if err := c.flush(); err != nil {
		return err
	}
	for rest := spanOf(0, c.file.size); rest.n > 0; {
		n, has, err := c.stretch(rest)
		if _, damaged := errors.AsType[damagedError](err); damaged { // the receiver notices a damaged entry by itself
			n = rest.inRegion().n
			has = withData
		} else if err != nil {
			return err
		}
		blocks := rest.cut(n)
		for block := blocks.first; has == withData && block < blocks.end(); block++ {
			if !c.isDamaged(block) {
				continue
			}
			if err := c.beginChange(); err != nil {
				return err
			}
			c.pending[block] = c.file.emptyEntry(block, slotUnreadable)
		}
	}
	return c.flush()
}

// isDamaged reports whether a block has a slot with a wrong checksum.
func (c *scratch) isDamaged(block int64) bool {
	places, err := placesOf(c, span{block, 1}, make([]place, 1))
	if err != nil || places[0].slot < slotFirst {
		return false
	}
	page := pages.Get().(*[blockSize]byte)
	defer pages.Put(page)
	_, damaged := errors.AsType[damagedError](c.file.readSlots(page[:], block, places))
	return damaged
}
