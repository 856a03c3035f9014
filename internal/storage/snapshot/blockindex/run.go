package blockindex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"syscall"

	"mars/internal/sys/vfs"
)

// The layout of a run: a header, the pages of a tree with the root as the last one, and the rows.
const (
	pageSize  = 4096
	itemSize  = 32
	pageItems = pageSize/itemSize - 1
	countAt   = pageItems * itemSize // offset of the number of items in a page
	levelAt   = countAt + 1          // of its level; a leaf has 0
	sumAt     = pageSize - 4         // of its checksum

	fileMagic  = "MARSINDX\x01\x00\x00\x00" // with the version
	headerSize = len(fileMagic) + 16
	rowSize    = 40
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	le         = binary.LittleEndian
)

// item is an entry in a leaf. In an inner page it has the bounds of all entries below the page with the number Slot.
type item struct {
	Entry
	minRow, maxRow uint32
}

// page has items in the order of First, and then of their rows.
type page [pageSize]byte

func (p *page) count() int { return int(p[countAt]) }
func (p *page) level() int { return int(p[levelAt]) }

// end returns End of an item.
func (p *page) end(i int) int64 { return int64(le.Uint64(p[i*itemSize+8:])) }

func (p *page) item(i int) item {
	b := p[i*itemSize:][:itemSize]
	return item{Entry{int64(le.Uint64(b)), int64(le.Uint64(b[8:])), le.Uint32(b[16:]), le.Uint32(b[20:])}, le.Uint32(b[24:]), le.Uint32(b[28:])}
}

func (p *page) add(it item) {
	b := p[p.count()*itemSize:][:itemSize]
	le.PutUint64(b, uint64(it.First))
	le.PutUint64(b[8:], uint64(it.End))
	le.PutUint32(b[16:], it.Slot)
	le.PutUint32(b[20:], it.Sum)
	le.PutUint32(b[24:], it.minRow)
	le.PutUint32(b[28:], it.maxRow)
	p[countAt]++
}

// row says that a run has the positions [from, to) of the list of a delta.
type row struct {
	delta    *Delta // nil: it was dropped before Open
	id       uint64
	from, to int64
	entries  int64
}

func (w row) live() bool { return w.delta != nil && !w.delta.dropped.Load() }

// run is a sorted set of entries that never changes.
type run struct {
	rows []row  // in the order of their IDs
	root uint32 // pages are numbered from 1 on
	salt uint32 // of the checksums, so that a page of another file does not fit

	pages []*page // of a run in memory

	path string
	file vfs.File

	merging bool // in the background; guarded by Index.writing
}

func (r *run) inMemory() bool { return r.path == "" }

// obsolete reports whether all deltas of the run were dropped.
func (r *run) obsolete() bool { return !slices.ContainsFunc(r.rows, row.live) }

// liveEntries returns how many entries a merge would keep.
func (r *run) liveEntries() (n int64) {
	for _, w := range r.rows {
		if w.live() {
			n += w.entries
		}
	}
	return n
}

func (r *run) close() {
	if r.file != nil {
		_ = r.file.Close() // the lists have all entries
		cache.forget(r)
	}
}

func (r *run) checksum(number uint32, p *page) uint32 {
	return crc32.Update(r.salt+number, castagnoli, p[:sumAt])
}

// pageError: a page of a file cannot be read.
type pageError struct {
	run    *run
	number uint32
	cause  error
}

func (e *pageError) Error() string {
	return fmt.Sprintf("read page %d of %s: %v", e.number, e.run.path, e.cause)
}

func (e *pageError) Unwrap() error { return syscall.EIO }

var errChecksum = errors.New("wrong checksum")

// read returns a page. If buf is not nil, a leaf can be returned in it, and the cache stays as it is.
func (r *run) read(number uint32, buf *page) (*page, error) {
	if r.inMemory() {
		return r.pages[number-1], nil
	}
	if p := cache.get(r, number); p != nil {
		return p, nil
	}
	p := buf
	if p == nil {
		p = new(page)
	}
	if n, err := r.file.ReadAt(p[:], int64(number)*pageSize); n < pageSize {
		return nil, &pageError{r, number, err}
	}
	if le.Uint32(p[sumAt:]) != r.checksum(number, p) || p.count() > pageItems {
		return nil, &pageError{r, number, errChecksum}
	}
	if buf == nil {
		cache.put(r, number, p)
	} else if p.level() > 0 {
		p = new(*buf)
	}
	return p, nil
}

// header returns the start of the file of a run with these encoded rows.
func (r *run) header(rows []byte) []byte {
	b := le.AppendUint32(le.AppendUint32([]byte(fileMagic), r.salt), r.root)
	b = le.AppendUint32(b, uint32(len(rows)/rowSize))
	return le.AppendUint32(b, crc32.Update(crc32.Checksum(b, castagnoli), castagnoli, rows))
}

func (r *run) encodeRows() (b []byte) {
	for _, w := range r.rows {
		for _, n := range []uint64{w.id, w.delta.Tag, uint64(w.from), uint64(w.to), uint64(w.entries)} {
			b = le.AppendUint64(b, n)
		}
	}
	return b
}

// open reads the header and the rows of the file.
func (r *run) open(fsys vfs.FS, deltas map[uint64]*Delta) error {
	file, err := fsys.OpenFile(r.path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	r.file = file
	head := make([]byte, headerSize)
	if n, err := file.ReadAt(head, 0); n < len(head) {
		return err
	}
	fields := head[len(fileMagic):]
	r.salt, r.root = le.Uint32(fields), le.Uint32(fields[4:])
	start, length := (int64(r.root)+1)*pageSize, int64(le.Uint32(fields[8:]))*rowSize
	if size, err := file.Size(); err != nil || size != start+length {
		return errors.Join(err, errChecksum)
	}
	rows := make([]byte, length)
	if n, err := file.ReadAt(rows, start); n < len(rows) || !slices.Equal(head, r.header(rows)) {
		return errors.Join(err, errChecksum)
	}
	for b := range slices.Chunk(rows, rowSize) {
		w := row{id: le.Uint64(b), from: int64(le.Uint64(b[16:])), to: int64(le.Uint64(b[24:])), entries: int64(le.Uint64(b[32:]))}
		if p := deltas[w.id]; p != nil && p.Tag == le.Uint64(b[8:]) {
			w.delta = p
		}
		r.rows = append(r.rows, w)
	}
	return nil
}
