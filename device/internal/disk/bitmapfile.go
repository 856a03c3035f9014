package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// bitmapFile is a DirtyBitmap in a file that is changed in place, so that marking needs no space and little memory. It
// is not safe for concurrent use. After an error the file can lack marks.
//
// Sector 0 has version, device size and granule as 64-bit integers, little endian. The other sectors have the bits of
// DirtyBitmap.Encode. Each sector is sealed like those of a ChangeTracker.
//
// The 64 bits of a word can be marked ahead: all are set in the file, and the true ones are in memory. Further writes
// there need no sync. Each version of a sector has all true bits, so a power cut may keep any of them.
type bitmapFile struct {
	fs      vfs.FS
	path    string
	granule int64 // of the last store

	ahead map[int64]uint64 // the true bits of the words that are marked ahead
	order []int64          // keys of ahead, oldest first
}

const (
	bitmapVersion = 1
	wordBits      = 64
	sectorWords   = sectorBody / 8

	// maxAhead is how many bytes of the device are marked ahead. A resync after a crash compares them in vain; twice as
	// many if the power was cut while they were replaced.
	maxAhead = 4 << 30
)

// bitmapFileLen is the length of the file for an encoded bitmap of n bytes.
func bitmapFileLen(n int64) int64 { return (1 + (n+sectorBody-1)/sectorBody) * sectorSize }

func encodeBitmapHead(size, granule int64) (b []byte) {
	for _, v := range []int64{bitmapVersion, size, granule} {
		b = binary.LittleEndian.AppendUint64(b, uint64(v))
	}
	return appendSector(nil, 0, b)
}

func encodeBitmapFile(m *DirtyBitmap) []byte {
	b := append(make([]byte, 0, bitmapFileLen(int64(len(m.bits)))), encodeBitmapHead(m.size, m.granule)...)
	for body := range slices.Chunk(m.bits, sectorBody) {
		b = appendSector(b, len(b)/sectorSize, body)
	}
	return b
}

func decodeBitmapFile(b []byte) (*DirtyBitmap, error) {
	if len(b) < sectorSize || !isSector(b, 0) {
		return nil, errors.New("damaged in sector 0")
	}
	field := func(i int) int64 { return int64(binary.LittleEndian.Uint64(b[8*i:])) }
	version := field(0)
	size := field(1)
	unit := field(2)
	switch {
	case version != bitmapVersion:
		return nil, fmt.Errorf("version %d, not %d", version, bitmapVersion)
	case min(size, unit) < 1 || max(size, unit) > math.MaxInt64/wordBits || extent.FineGranule(size, unit) != unit,
		int64(len(b)) != bitmapFileLen(DirtyBitmapLen(size, unit)):
		return nil, fmt.Errorf("%d bytes do not fit a device of %d with granules of %d", len(b), size, unit)
	}
	m := NewDirtyBitmap(size, unit)
	m.sectors = nil
	for n := 1; n < len(b)/sectorSize; n++ {
		s := b[n*sectorSize:]
		if !isSector(s, n) {
			return nil, fmt.Errorf("damaged in sector %d", n)
		}
		copy(m.bits[(n-1)*sectorBody:], s[:sectorBody])
	}
	return m, nil
}

// load reads the file, without the marks ahead that f has made.
func (f *bitmapFile) load() (*DirtyBitmap, error) {
	b, err := vfs.ReadFile(f.fs, f.path, bitmapFileLen(extent.MaxGranuleBits/8)+1)
	if err != nil {
		return nil, err
	}
	m, err := decodeBitmapFile(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.path, err)
	}
	for word, bits := range f.ahead {
		copy(m.bits[min(8*word, int64(len(m.bits))):], binary.LittleEndian.AppendUint64(nil, bits))
	}
	return m, nil
}

// fits reports whether the file exists, and was made for this device size and granule.
func (f *bitmapFile) fits(size, granule int64) bool {
	info, err := f.fs.Lstat(f.path)
	if err != nil || info.Size() != bitmapFileLen(DirtyBitmapLen(size, granule)) {
		return false
	}
	head, err := vfs.ReadFile(f.fs, f.path, sectorSize)
	return err == nil && slices.Equal(head, encodeBitmapHead(size, granule))
}

// store makes m the content of the file, durably. If the file fits, that needs no space.
func (f *bitmapFile) store(m *DirtyBitmap) error {
	f.granule = m.granule
	f.ahead = map[int64]uint64{}
	f.order = nil
	b := encodeBitmapFile(m)
	if !f.fits(m.size, m.granule) {
		return vfs.WriteFile(f.fs, f.path, b, true)
	}
	h, err := f.fs.OpenFile(f.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if _, err = h.WriteAt(b, 0); err == nil {
		err = h.Datasync()
	}
	// A killed marsd may have left the name unsynced.
	return errors.Join(err, h.Close(), f.fs.SyncDir(filepath.Dir(f.path)))
}

// mark marks ranges of the device durably, with at most one sync. With ahead, it marks their words ahead. store comes
// first.
func (f *bitmapFile) mark(ranges iter.Seq2[int64, int64], ahead bool) error {
	e := bitmapEdit{file: f}
	for off, length := range ranges {
		for word, mask := range wordMasks(off, length, f.granule) {
			if bits, ok := f.ahead[word]; ok {
				f.ahead[word] = bits | mask
				continue
			}
			old := e.get(word)
			bits := old | mask
			if bits == old {
				continue
			}
			if ahead && bits != math.MaxUint64 {
				f.ahead[word] = bits
				f.order = append(f.order, word)
				bits = math.MaxUint64
			}
			e.set(word, bits)
		}
	}
	f.reduceAhead(&e, int(maxAhead/wordBits/f.granule))
	return e.commit()
}

// dropAhead leaves only the true marks in the file.
func (f *bitmapFile) dropAhead() error {
	e := bitmapEdit{file: f}
	f.reduceAhead(&e, 0)
	return e.commit()
}

// reduceAhead gives the oldest words their true bits, until at most keep are marked ahead.
func (f *bitmapFile) reduceAhead(e *bitmapEdit, keep int) {
	for ; len(f.order) > keep; f.order = f.order[1:] {
		e.set(f.order[0], f.ahead[f.order[0]])
		delete(f.ahead, f.order[0])
	}
}

// wordMasks yields the number of each word that has bits for a range, and these bits.
func wordMasks(off, length, granule int64) iter.Seq2[int64, uint64] {
	return func(yield func(int64, uint64) bool) {
		for bit, end := off/granule, (off+length+granule-1)/granule; bit < end && length > 0; {
			n := min(end-bit, wordBits-bit%wordBits)
			if !yield(bit/wordBits, uint64(math.MaxUint64)>>(wordBits-n)<<(bit%wordBits)) {
				return
			}
			bit += n
		}
	}
}

// bitmapEdit changes words of a bitmapFile. It opens the file when it needs the first one.
type bitmapEdit struct {
	file    *bitmapFile
	handle  vfs.File
	sectors map[int][]byte // the sectors that were read
	changed map[int]bool
	err     error // the first one; commit returns it
}

// locate returns the bytes of a word and the number of its sector.
func (e *bitmapEdit) locate(word int64) (b []byte, n int) {
	if e.sectors == nil {
		e.sectors, e.changed = map[int][]byte{}, map[int]bool{}
		e.handle, e.err = e.file.fs.OpenFile(e.file.path, os.O_RDWR, 0)
	}
	n = 1 + int(word/sectorWords)
	b = e.sectors[n]
	if b == nil {
		b = make([]byte, sectorSize)
		e.sectors[n] = b
		if e.err == nil {
			_, e.err = e.handle.ReadAt(b, int64(n)*sectorSize)
		}
		if e.err == nil && !isSector(b, n) {
			e.err = fmt.Errorf("%s: damaged in sector %d", e.file.path, n)
		}
	}
	return b[word%sectorWords*8:], n
}

func (e *bitmapEdit) get(word int64) uint64 {
	b, _ := e.locate(word)
	return binary.LittleEndian.Uint64(b)
}

func (e *bitmapEdit) set(word int64, bits uint64) {
	b, n := e.locate(word)
	binary.LittleEndian.PutUint64(b, bits)
	e.changed[n] = true
}

// commit writes the changed sectors durably, and closes the file.
func (e *bitmapEdit) commit() error {
	if e.handle == nil {
		return e.err
	}
	for _, n := range slices.Sorted(maps.Keys(e.changed)) {
		if b := e.sectors[n]; e.err == nil {
			_, e.err = e.handle.WriteAt(appendSector(b[:0], n, b[:sectorBody]), int64(n)*sectorSize)
		}
	}
	if e.err == nil && len(e.changed) > 0 {
		e.err = e.handle.Datasync()
	}
	return errors.Join(e.err, e.handle.Close())
}
