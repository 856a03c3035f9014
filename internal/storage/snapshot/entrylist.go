package snapshot

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"sync"
	"syscall"

	"mars/internal/storage/snapshot/blockindex"
	"mars/internal/sys/vfs"
)

// The layout of listFormat. A position of the list is an offset in the file, less listStart.
const (
	tagAt      = 32
	stateAt    = 40 // the end of the list, the number of slots, and their checksum
	stateSize  = 20
	listStart  = blockSize - 128*recordSize
	recordSize = 28
	pageStart  = blockSize % recordSize // of the first record in a later page
)

// errEntriesLost: a delta no longer says which blocks it has.
var errEntriesLost = fmt.Errorf("its list of blocks is damaged: %w", syscall.EIO)

// entryList is the blockMap of format 2: the entries in the order of their addition. They begin in the first block of
// the file, and continue in slots. The last record of each such page has the slot of the next page. Lookups use the index.
type entryList struct {
	indexed
	file  *blockFile
	delta blockindex.Delta
	end   int64 // position; it includes entries that are not committed yet

	// syncLoaded makes the loaded header durable. It keeps its error, because the kernel reports a lost page once.
	syncLoaded func() error
}

// newListFile returns a file of listFormat, which is neither open nor in the index yet.
func newListFile(path string, id uint64, size int64, index *blockindex.Index) *blockFile {
	f := &blockFile{path: path, id: id, size: size, dataStart: blockSize}
	f.list = &entryList{indexed: indexed{index: index, deltas: blockindex.Range{From: id, Before: id + 1}}, file: f}
	f.list.delta = blockindex.Delta{ID: id, Dir: filepath.Dir(path), List: f.list}
	f.list.syncLoaded = func() error { return nil }
	return f
}

// begin gives a new list its tag, and appends its part of the header.
func (l *entryList) begin(header []byte) []byte {
	var tag [8]byte
	rand.Read(tag[:])
	l.delta.Tag = binary.LittleEndian.Uint64(tag[:])
	return append(append(header, tag[:]...), l.state()...)
}

// state returns what the header says about the used part of the file.
func (l *entryList) state() []byte {
	b := binary.LittleEndian.AppendUint64(nil, uint64(l.end))
	b = binary.LittleEndian.AppendUint64(b, uint64(l.file.slots.Load()))
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func (l *entryList) load(_ vfs.FS, length int64) error {
	f, b := l.file, make([]byte, stateAt+stateSize)
	if err := f.readAt(b, 0); err != nil {
		return err
	}
	end, slots := binary.LittleEndian.Uint64(b[stateAt:]), binary.LittleEndian.Uint64(b[stateAt+8:])
	l.end = int64(end)
	f.slots.Store(int64(slots))
	if string(b[stateAt:]) != string(l.state()) || slots >= uint64(length/blockSize) || end >= uint64(f.length()-listStart) {
		f.slots.Store(0)
		return fmt.Errorf("%s is truncated or damaged", f.path)
	}
	l.delta.Tag, l.delta.End = binary.LittleEndian.Uint64(b[tagAt:]), l.end
	l.syncLoaded = sync.OnceValue(f.file.Datasync)
	return nil
}

// recordSum returns the checksum of the fields of a record at an offset.
func recordSum(fields []byte, off int64) uint32 {
	return crc32.Update(uint32(off)|1, castagnoli, fields[:recordSize-4])
}

// appendRecord appends a record to a buffer that is going to be written at an offset.
func appendRecord(b []byte, off int64, u update) []byte {
	start := len(b)
	b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, uint64(u.first)), uint64(u.n))
	b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, u.slot), u.sum)
	return binary.LittleEndian.AppendUint32(b, recordSum(b[start:], off+int64(start)))
}

// append writes entries after the end of the list. They count after seal.
func (l *entryList) append(updates []update) error {
	f, b := l.file, make([]byte, 0, blockSize)
	for len(updates) > 0 {
		off := listStart + l.end
		b = b[:0]
		for ; len(updates) > 0 && (off+int64(len(b))+recordSize)%blockSize != 0; updates = updates[1:] {
			b = appendRecord(b, off, updates[0])
		}
		next := off + int64(len(b))
		if len(updates) > 0 {
			slot, err := f.appendSlots(zeroBlock[:])
			if err != nil {
				return err
			}
			b, next = appendRecord(b, off, update{entry: entry{slot: slot}}), f.slotOffset(slot)+pageStart
		}
		if _, err := f.file.WriteAt(b, off); err != nil {
			return err
		}
		l.end = next - listStart
	}
	return nil
}

// seal makes slots and entries durable, and then the header that includes them.
func (l *entryList) seal() error {
	file := l.file.file
	if err := file.Datasync(); err != nil {
		return err
	}
	if _, err := file.WriteAt(l.state(), stateAt); err != nil {
		return err
	}
	return file.Datasync()
}

func (l *entryList) commit(updates []update, _ sync.Locker) error {
	if err := l.append(updates); err != nil {
		return err
	}
	if err := l.seal(); err != nil {
		return err
	}
	return l.index.Extend(&l.delta, l.end)
}

// Entries makes entryList a blockindex.List.
func (l *entryList) Entries(from, to int64) (list []blockindex.Entry, next int64, err error) {
	// A killed process may have left a header that is not durable. The blocks of its entries would not be saved again.
	if err := l.syncLoaded(); err != nil {
		return nil, 0, err
	}
	page := pages.Get().(*[blockSize]byte)
	defer pages.Put(page)
	for next = from; next < to && len(list) < batchUpdates && err == nil; {
		off := listStart + next
		records := page[:min(blockSize-off%blockSize, to-next)]
		if err = l.file.readAt(records, off); err == nil {
			list, off, err = l.decode(list, records, off)
		}
		next = off - listStart
		if next > to {
			err = l.lost(off)
		}
	}
	return list, next, err
}

// decode appends the entries of the records of one page, which lie at an offset. It returns the offset of the next one.
func (l *entryList) decode(list []blockindex.Entry, b []byte, off int64) ([]blockindex.Entry, int64, error) {
	le := binary.LittleEndian
	blocks := uint64(roundUp(l.file.size) / blockSize)
	for ; len(b) > 0; b, off = b[recordSize:], off+recordSize {
		if len(b) < recordSize || le.Uint32(b[recordSize-4:]) != recordSum(b, off) {
			return nil, off, l.lost(off)
		}
		first := le.Uint64(b)
		n := le.Uint64(b[8:])
		slot := le.Uint32(b[16:])
		switch last := (off+recordSize)%blockSize == 0; {
		case last && slot >= slotFirst && l.file.slotOffset(slot) > off:
			return list, l.file.slotOffset(slot) + pageStart, nil
		case last, n == 0, first > blocks || n > blocks-first, slot == slotNone, slot >= slotFirst && n > 1:
			return nil, off, l.lost(off)
		}
		list = append(list, blockindex.Entry{First: int64(first), End: int64(first + n), Slot: slot, Sum: le.Uint32(b[20:])})
	}
	return list, off, nil
}

func (l *entryList) lost(off int64) error {
	return fmt.Errorf("%s at offset %d: %w", l.file.path, off, errEntriesLost)
}
