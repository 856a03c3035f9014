package snapshot

import (
	"bytes"
	"cmp"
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
	regionBlocks = 512
	regionSize   = regionBlocks * blockSize
)

const fileMagic = "MARSSNAP"

// The formats of a blockFile.
const (
	tableFormat = 1
	listFormat  = 2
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

// update is an entry that is not in the map yet. Only one without data can have several blocks.
type update struct {
	span
	entry
}

// blockMap is the part of a blockFile that says where its blocks are.
type blockMap interface {
	blockSource
	// load reads what the file uses, after its header was checked.
	load(fsys vfs.FS, length int64) error
	// commit adds updates, durably and after their slots. It may reorder them. It holds readers while a lookup would fail.
	commit(updates []update, readers sync.Locker) error
}

// blockFile is a sparse set of blocks of a device: a copy-on-write delta, or the scratch space of a snapshot. It has a
// header, a map, and slots with data. It keeps none of them in memory. The owner allows one writer at a time.
type blockFile struct {
	path    string
	file    vfs.File // nil: not opened
	id      uint64
	size    int64      // of the device
	inPlace bool       // slots are overwritten, so the checksums of entries do not cover their data
	sums    *sumFile   // covers that data; nil for a delta
	list    *entryList // nil: the file has a table

	mapStart, dataStart int64
	slots               atomic.Int64 // in use
	mapped              atomic.Int64 // regions with regionMapped
}

// newTableFile returns a file of tableFormat, which is not open yet.
func newTableFile(path string, id uint64, size int64, inPlace bool) *blockFile {
	f := &blockFile{path: path, id: id, size: size, inPlace: inPlace}
	f.mapStart = blockSize + roundUp(f.regions())
	f.dataStart = f.mapStart + f.regions()*blockSize
	return f
}

func (f *blockFile) blockMap() blockMap {
	if f.list != nil {
		return f.list
	}
	return table{f}
}

// roundUp returns the next multiple of blockSize from n on.
func roundUp(n int64) int64 { return (n + blockSize - 1) &^ (blockSize - 1) }

func (f *blockFile) regions() int64 { return (f.size + regionSize - 1) / regionSize }

// bytes returns about how much space the file takes.
func (f *blockFile) bytes() int64 { return (1 + f.mapped.Load() + f.slots.Load()) * blockSize }

// header returns the first bytes of the file.
func (f *blockFile) header() []byte {
	format := uint32(tableFormat)
	if f.list != nil {
		format = listFormat
	}
	b := binary.LittleEndian.AppendUint32([]byte(fileMagic), format)
	b = binary.LittleEndian.AppendUint32(b, 0) // reserved
	b = binary.LittleEndian.AppendUint64(b, uint64(f.size))
	return binary.LittleEndian.AppendUint64(b, f.id)
}

// create creates and opens an empty file with durable content. The caller syncs its directory.
func (f *blockFile) create(fsys vfs.FS) error {
	file, err := fsys.OpenFile(f.path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	start := f.header()
	if f.list != nil {
		start = f.list.begin(start)
	}
	if _, err = file.WriteAt(start, 0); err == nil {
		err = file.Truncate(f.dataStart)
	}
	if err == nil {
		err = file.Datasync()
	}
	if err != nil {
		return errors.Join(err, file.Close(), fsys.Remove(f.path))
	}
	f.file = file
	return nil
}

// open opens a file of create.
func (f *blockFile) open(fsys vfs.FS) error {
	file, err := fsys.OpenFile(f.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	f.file = file
	return f.load(fsys)
}

// close closes the file if it is open.
func (f *blockFile) close() error {
	f.sums.close()
	if f.file == nil {
		return nil
	}
	return f.file.Close()
}

// load checks the file and counts what it uses.
func (f *blockFile) load(fsys vfs.FS) error {
	length, err := f.file.Size()
	if err != nil {
		return err
	}
	want := f.header()
	got := make([]byte, len(want))
	if err := f.readAt(got, 0); err != nil {
		return err
	}
	if !bytes.Equal(got, want) || length < f.dataStart {
		return fmt.Errorf("%s is truncated, or is not the file that the catalog names", f.path)
	}
	return f.blockMap().load(fsys, length)
}

// joinIndex adds a new file to the index, unless it has a table.
func (f *blockFile) joinIndex() {
	if f.list != nil {
		f.list.index.Add(&f.list.delta)
	}
}

// leaveIndex makes sure that no later lookup finds the file.
func (f *blockFile) leaveIndex() {
	if f.list != nil {
		f.list.index.Drop(&f.list.delta)
	}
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

func (f *blockFile) damaged(block int64) error {
	return damagedError{fmt.Errorf("%w: %s is damaged at device offset %d", syscall.EIO, f.path, block*blockSize)}
}

// damagedError: a checksum of a file is wrong, or it has a bad sector.
type damagedError struct{ error }

func (e damagedError) Unwrap() error { return e.error }

// place says which file has a block. The zero value means that only the disk has it.
type place struct {
	file *blockFile
	entry
}

// placeOf returns the place of one of the blocks of an entry.
func (f *blockFile) placeOf(block int64, e entry) place {
	if e.slot < slotFirst {
		e = f.emptyEntry(block, e.slot)
	}
	return place{f, e}
}

func (f *blockFile) slotOffset(slot uint32) int64 {
	return f.dataStart + int64(slot-slotFirst)*blockSize
}

// readSlots fills p with the blocks from first on, which have places in consecutive slots.
func (f *blockFile) readSlots(p []byte, first int64, places []place) error {
	if err := f.readAt(p, f.slotOffset(places[0].slot)); err != nil {
		return cmp.Or(f.findBadSlot(first, places), err)
	}
	for i, at := range places {
		if block := first + int64(i); at.sum != f.checksum(block, at.slot, p[i*blockSize:][:blockSize]) {
			return slotError{f.damaged(block), block, at}
		}
	}
	return f.sums.check(p, first, places[0].slot)
}

// findBadSlot returns the error for the first of some slots that has a bad sector; nil if none has, or if the whole file
// fails.
func (f *blockFile) findBadSlot(first int64, places []place) error {
	page := make([]byte, blockSize)
	for i, at := range places {
		_, err := f.file.ReadAt(page, f.slotOffset(at.slot))
		if err == nil {
			continue
		}
		if !errors.Is(err, syscall.EIO) || f.readAt(page, 0) != nil {
			return nil
		}
		block := first + int64(i)
		return slotError{f.damaged(block), block, at}
	}
	return nil
}

// writeSlots writes whole blocks to consecutive slots.
func (f *blockFile) writeSlots(p []byte, first uint32) error {
	_, err := f.file.WriteAt(p, f.slotOffset(first))
	f.sums.noteSlots(p, first, err)
	return err
}

// appendSlots writes whole blocks to new slots, and returns the first slot.
func (f *blockFile) appendSlots(p []byte) (uint32, error) {
	first, n := slotFirst+f.slots.Load(), int64(len(p)/blockSize)
	if first+n > math.MaxUint32 {
		return 0, fmt.Errorf("%s has reached its limit of 16 TiB: %w", f.path, syscall.ENOSPC)
	}
	if err := f.writeSlots(p, uint32(first)); err != nil {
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
