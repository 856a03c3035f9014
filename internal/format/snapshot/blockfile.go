package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"mars/internal/sys/vfs"
)

// Units of a blockFile; docs/internals/SNAPSHOT-FORMAT.md has the layout.
const (
	blockSize    = 4096
	entrySize    = 8
	regionBlocks = blockSize / entrySize // the entries of a region fill one block of the map
	regionSize   = regionBlocks * blockSize

	formatVersion = 1
	fileMagic     = "MARSSNAP"
)

// Flags of a region, in the table.
const (
	regionMapped = 1 << 0 // the map can have entries; it is not read otherwise
	regionZero   = 1 << 1 // blocks without an entry are zeroes
)

// entry says where a file has a block.
type entry struct {
	slot uint32 // one of the constants below, or from slotFirst on the place of the data
	sum  uint32 // see blockFile.checksum
}

// Values of entry.slot.
const (
	slotNone       = 0
	slotZero       = 1
	slotUnreadable = 2 // the disk could not read the block
	slotFirst      = 3
)

// update is an entry that is not in the map yet.
type update struct {
	block int64
	entry
}

// blockFile is a sparse set of blocks of a device: a period, or the scratch space of a snapshot. It has a header, a
// table of regions, a map of blocks, and slots with data. It keeps none of them in memory. The owner allows one writer
// at a time, and no reader while entries are written.
type blockFile struct {
	path    string
	file    vfs.File // nil: not opened
	size    int64    // of the device
	inPlace bool     // slots are overwritten, so checksums do not cover their data

	mapStart, dataStart int64
	slots               atomic.Int64 // in use
	mapped              atomic.Int64 // regions with regionMapped
}

func newBlockFile(path string, file vfs.File, size int64, inPlace bool) *blockFile {
	f := &blockFile{path: path, file: file, size: size, inPlace: inPlace}
	f.mapStart = blockSize + roundUp(f.regions())
	f.dataStart = f.mapStart + f.regions()*blockSize
	return f
}

// roundUp returns the next multiple of blockSize from n on.
func roundUp(n int64) int64 { return (n + blockSize - 1) &^ (blockSize - 1) }

func (f *blockFile) regions() int64 { return (f.size + regionSize - 1) / regionSize }

// bytes returns about how much space the file takes.
func (f *blockFile) bytes() int64 { return (1 + f.mapped.Load() + f.slots.Load()) * blockSize }

// header returns the first bytes of the file of a period.
func (f *blockFile) header(id uint64) []byte {
	b := binary.LittleEndian.AppendUint32([]byte(fileMagic), formatVersion)
	b = binary.LittleEndian.AppendUint32(b, 0) // reserved
	b = binary.LittleEndian.AppendUint64(b, uint64(f.size))
	return binary.LittleEndian.AppendUint64(b, id)
}

// createBlockFile returns an empty file with durable content. The caller syncs its directory.
func createBlockFile(fsys vfs.FS, path string, id uint64, size int64, inPlace bool) (*blockFile, error) {
	file, err := fsys.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	f := newBlockFile(path, file, size, inPlace)
	if _, err = file.WriteAt(f.header(id), 0); err == nil {
		err = file.Truncate(f.dataStart)
	}
	if err == nil {
		err = file.Datasync()
	}
	if err != nil {
		return nil, errors.Join(err, file.Close(), fsys.Remove(path))
	}
	return f, nil
}

// open opens a file of createBlockFile.
func (f *blockFile) open(fsys vfs.FS, id uint64) error {
	file, err := fsys.OpenFile(f.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	f.file = file
	return f.load(id)
}

// close closes the file if it is open.
func (f *blockFile) close() error {
	if f.file == nil {
		return nil
	}
	return f.file.Close()
}

// load checks the file and counts what it uses.
func (f *blockFile) load(id uint64) error {
	// A killed process can have left entries that are not durable. Their blocks would not be saved again.
	if err := f.file.Datasync(); err != nil {
		return err
	}
	length, err := f.file.Size()
	if err != nil {
		return err
	}
	want := f.header(id)
	got := make([]byte, len(want))
	if err := f.readAt(got, 0); err != nil {
		return err
	}
	if !bytes.Equal(got, want) || length < f.dataStart {
		return fmt.Errorf("%s is truncated, or is not the file that the catalog names", f.path)
	}
	f.slots.Store(roundUp(length-f.dataStart) / blockSize)
	table := make([]byte, min(f.regions(), 64<<10))
	for at := int64(0); at < f.regions(); at += int64(len(table)) {
		table = table[:min(int64(len(table)), f.regions()-at)]
		if err := f.readAt(table, blockSize+at); err != nil {
			return err
		}
		for _, flags := range table {
			f.mapped.Add(int64(flags & regionMapped))
		}
	}
	return nil
}

// readAt fills p or fails.
func (f *blockFile) readAt(p []byte, off int64) error {
	if n, err := f.file.ReadAt(p, off); n < len(p) {
		return fmt.Errorf("%w: read %s at %d: %v", syscall.EIO, f.path, off, err)
	}
	return nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum covers the number of a block, its slot and its data, which is nil for zeroes.
func (f *blockFile) checksum(block int64, slot uint32, data []byte) uint32 {
	sum := uint32(block) ^ uint32(block>>32) ^ slot<<16 ^ slot>>16
	if f.inPlace {
		return sum
	}
	return crc32.Update(sum, castagnoli, data)
}

// emptyEntry returns the entry of a block without data: slotZero or slotUnreadable.
func (f *blockFile) emptyEntry(block int64, slot uint32) entry {
	return entry{slot, f.checksum(block, slot, nil)}
}

// flags returns the flags of the region of a block.
func (f *blockFile) flags(block int64) (byte, error) {
	var b [1]byte
	if block*blockSize >= f.size {
		return 0, nil
	}
	err := f.readAt(b[:], blockSize+block/regionBlocks)
	if err == nil && b[0]&^(regionMapped|regionZero) != 0 {
		err = f.damaged(block)
	}
	return b[0], err
}

// setFlag sets a flag of the region of a block.
func (f *blockFile) setFlag(block int64, flag byte) error {
	flags, err := f.flags(block)
	if err != nil || flags&flag != 0 {
		return err
	}
	f.mapped.Add(int64(flag & regionMapped))
	_, err = f.file.WriteAt([]byte{flags | flag}, blockSize+block/regionBlocks)
	return err
}

func (f *blockFile) damaged(block int64) error {
	return damagedError{fmt.Errorf("%w: %s is damaged at device offset %d", syscall.EIO, f.path, block*blockSize)}
}

// damagedError: a checksum of a file is wrong.
type damagedError struct{ error }

func (e damagedError) Unwrap() error { return e.error }

// place says which file has a block. The zero value means that only the disk has it.
type place struct {
	file *blockFile
	entry
}

// locate fills in those places that are still zero and whose blocks the file has. The places are those of the blocks
// from first on, within one region.
func (f *blockFile) locate(first int64, places []place) error {
	flags, err := f.flags(first)
	if err != nil || flags == 0 {
		return err
	}
	page := pages.Get().(*[blockSize]byte)
	defer pages.Put(page)
	raw := page[:len(places)*entrySize]
	if flags&regionMapped == 0 {
		clear(raw)
	} else if err := f.readAt(raw, f.mapStart+first*entrySize); err != nil {
		return err
	}
	for i := range places {
		block := first + int64(i)
		e := entry{binary.LittleEndian.Uint32(raw[i*entrySize:]), binary.LittleEndian.Uint32(raw[i*entrySize+4:])}
		switch {
		case places[i].file != nil:
		case e.slot == slotNone && e.sum != 0, e.slot != slotNone && e.slot < slotFirst && e != f.emptyEntry(block, e.slot):
			return f.damaged(block)
		case e.slot != slotNone:
			places[i] = place{f, e}
		case flags&regionZero != 0:
			places[i] = place{f, f.emptyEntry(block, slotZero)}
		}
	}
	return nil
}

// pages holds buffers of type *[blockSize]byte.
var pages = sync.Pool{New: func() any { return new([blockSize]byte) }}

func (f *blockFile) slotOffset(slot uint32) int64 {
	return f.dataStart + int64(slot-slotFirst)*blockSize
}

// readSlots fills p with the blocks from first on, which have places in consecutive slots.
func (f *blockFile) readSlots(p []byte, first int64, places []place) error {
	if err := f.readAt(p, f.slotOffset(places[0].slot)); err != nil {
		return err
	}
	for i, at := range places {
		if block := first + int64(i); at.sum != f.checksum(block, at.slot, p[i*blockSize:][:blockSize]) {
			return f.damaged(block)
		}
	}
	return nil
}

// appendSlots writes whole blocks to new slots, and returns the first slot.
func (f *blockFile) appendSlots(p []byte) (uint32, error) {
	first, n := slotFirst+f.slots.Load(), int64(len(p)/blockSize)
	if first+n > math.MaxUint32 {
		return 0, fmt.Errorf("%s has reached its limit of 16 TiB: %w", f.path, syscall.ENOSPC)
	}
	if _, err := f.file.WriteAt(p, f.slotOffset(uint32(first))); err != nil {
		return 0, err
	}
	f.slots.Add(n)
	return uint32(first), nil
}

// freeSlots gives the space of n slots back to the file system. It reports whether the file system can do that.
func (f *blockFile) freeSlots(first uint32, n int) bool {
	h, ok := f.file.(vfs.Fd)
	return ok && unix.Fallocate(int(h.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, f.slotOffset(first), int64(n)*blockSize) == nil
}

// canFreeSlots tries freeSlots on the first unused slot.
func (f *blockFile) canFreeSlots() bool { return f.freeSlots(uint32(slotFirst+f.slots.Load()), 1) }

// prepare makes durable what the entries of updates depend on: their slots, and the flags of their regions. updates are
// in the order of their blocks.
func (f *blockFile) prepare(updates []update) error {
	if err := f.markMapped(updates); err != nil {
		return err
	}
	return f.file.Datasync()
}

// markMapped sets regionMapped for the regions of updates.
func (f *blockFile) markMapped(updates []update) error {
	for i, u := range updates {
		if i == 0 || u.block/regionBlocks != updates[i-1].block/regionBlocks {
			if err := f.setFlag(u.block, regionMapped); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeEntries puts updates into the map, after prepare. They are durable after the next sync.
func (f *blockFile) writeEntries(updates []update) error {
	page := pages.Get().(*[blockSize]byte)
	defer pages.Put(page)
	for len(updates) > 0 {
		first, n := updates[0].block, 1
		for n < len(updates) && updates[n].block/regionBlocks == first/regionBlocks {
			n++
		}
		raw, off := page[:(updates[n-1].block-first+1)*entrySize], f.mapStart+first*entrySize
		if len(raw) > n*entrySize { // other entries lie between
			if err := f.readAt(raw, off); err != nil {
				return err
			}
		}
		for _, u := range updates[:n] {
			binary.LittleEndian.PutUint32(raw[(u.block-first)*entrySize:], u.slot)
			binary.LittleEndian.PutUint32(raw[(u.block-first)*entrySize+4:], u.sum)
		}
		if _, err := f.file.WriteAt(raw, off); err != nil {
			return err
		}
		updates = updates[n:]
	}
	return nil
}
