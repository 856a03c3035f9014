package emptymap

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// Change says that a range of bytes durably reads as zeroes (Empty), or that it is going to be written.
type Change struct {
	Off, Len int64
	Empty    bool
}

// span returns the whole blocks of an empty range, and all blocks that another one touches.
func (c Change) span() span {
	switch end := min(c.Off+c.Len, maxBlocks*BlockSize); {
	case c.Len <= 0:
		return span{}
	case c.Empty:
		return span{(c.Off + BlockSize - 1) / BlockSize, end / BlockSize, true}
	default:
		return span{c.Off / BlockSize, (end + BlockSize - 1) / BlockSize, false}
	}
}

// The journal has room for a number of records that grows with the cost of rewriting the file.
const (
	recordsPerChunk = 8
	minRecords      = 1 << 14
	maxRecords      = 1 << 19
)

// Map knows empty blocks of a disk. It has no file while it knows none. Extent and Additions may be called at any time,
// the other methods only one at a time. If one of those fails, an outdated file is left, and the disk must not be written.
type Map struct {
	fs   vfs.FS
	path string
	log  *slog.Logger

	file       vfs.File // nil: there is none
	head       header
	unsaved    int  // changes that only the table has
	mustRemove bool // an outdated file can exist, or come back after a power cut

	view      wait.Mutex // guards the rest; it is not held while the file is written
	table     *table
	readErr   error // if set, the table does not count
	additions uint64
}

// Open reads a file, and returns its label. If there is none, or it cannot be used, found is false and nothing is known.
// Update or Drop has to follow before the disk is written.
func Open(fsys vfs.FS, path string, log *slog.Logger) (m *Map, label Label, found bool) {
	m = &Map{fs: fsys, path: path, log: log, table: newTable(nil), mustRemove: true}
	f, err := fsys.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return m, Label{}, false
	}
	h, err := readHeader(f)
	if err == nil {
		err = h.write(f) // after a kill of marsd, it may be in the page cache only
	}
	if err == nil {
		err = m.use(f, h)
	}
	if err != nil {
		f.Close()
		m.warn(err)
		return m, Label{}, false
	}
	_ = fsys.Remove(m.tempPath()) // a crash may have left one
	return m, h.Label, true
}

func (m *Map) tempPath() string { return m.path + "-new" }

// use makes the name of a file durable, and replaces the table by its content.
func (m *Map) use(f vfs.File, h header) error {
	dir := filepath.Dir(m.path)
	if err := errors.Join(m.fs.SyncDir(dir), m.fs.SyncDir(filepath.Dir(dir))); err != nil {
		return err
	}
	t, err := readTable(f, h)
	if err != nil {
		return err
	}
	m.replace(f, t)
	m.head, m.mustRemove = h, false
	return nil
}

func (m *Map) replace(f vfs.File, t *table) {
	m.view.Lock()
	m.table, m.readErr = t, nil
	m.view.Unlock()
	if m.file != nil {
		m.file.Close() // all its writes were synced
	}
	m.file, m.unsaved = f, 0
}

// Extent returns whether off is known to be empty, and for how many bytes up to end that stays so.
func (m *Map) Extent(off, end int64) (length int64, empty bool) {
	length, empty, _ = m.extent(off, end)
	return length, empty
}

// MayBeEmpty reports whether a write to a range needs an Update first.
func (m *Map) MayBeEmpty(off, length int64) bool {
	n, empty, err := m.extent(off, off+length)
	return empty || n < length || err != nil
}

func (m *Map) extent(off, end int64) (length int64, empty bool, err error) {
	m.view.Lock()
	defer m.view.Unlock()
	from, to := off/BlockSize, (end+BlockSize-1)/BlockSize
	for _, empty := range [...]bool{true, false} {
		if m.readErr != nil {
			break
		}
		var stop int64
		stop, m.readErr = m.table.runEnd(from, to, empty)
		if stop > from {
			return min(stop*BlockSize, end) - off, empty, nil
		}
	}
	return end - off, false, m.readErr
}

// Additions grows whenever blocks become empty.
func (m *Map) Additions() uint64 {
	m.view.Lock()
	defer m.view.Unlock()
	return m.additions
}

func (m *Map) journalLimit() int {
	return min(max(recordsPerChunk*len(m.table.kinds), minRecords), maxRecords)
}

// apply changes the table, and returns the records for the journal. Those that do not fit count as unsaved.
func (m *Map) apply(changes iter.Seq[Change]) (records []byte, err error) {
	m.view.Lock()
	defer m.view.Unlock()
	for c := range changes {
		if m.readErr != nil {
			break
		}
		var changed bool
		changed, m.readErr = m.table.apply(c.span())
		if !changed {
			continue
		}
		if c.Empty {
			m.additions++
		}
		if (int(m.head.Journal.Len)+len(records))/spanSize < m.journalLimit() {
			records = appendSpan(records, c.span())
		} else {
			m.unsaved++
		}
	}
	return records, m.readErr
}

// Update applies changes in their order, and stores them durably with a label.
func (m *Map) Update(label Label, changes iter.Seq[Change]) error {
	records, err := m.apply(changes)
	switch {
	case err != nil:
	case m.unsaved > 0, m.file == nil && len(records) > 0:
		err = m.rewrite(label)
	default:
		err = m.commit(label, records)
	}
	return m.settle(err)
}

// UpdateInMemory applies changes while the file system is full. The file has the zero Label until the next Update, and
// does not grow.
func (m *Map) UpdateInMemory(changes iter.Seq[Change]) error {
	records, err := m.apply(changes)
	m.unsaved += len(records) / spanSize
	switch {
	case err != nil:
	case m.unsaved > maxRecords:
		err = fmt.Errorf("more than %d writes to empty ranges could not be stored", maxRecords)
	default:
		err = m.commit(Label{}, nil)
	}
	return m.settle(err)
}

// commit appends records to the journal. They count when the header has their length.
func (m *Map) commit(label Label, records []byte) error {
	if m.file == nil || (len(records) == 0 && label == m.head.Label) {
		return nil
	}
	if len(records) > 0 {
		if err := writeDurably(m.file, records, m.head.Journal.end()); err != nil {
			return err
		}
	}
	m.head.Journal = m.head.Journal.extended(records)
	m.head.Label = label
	return m.head.write(m.file)
}

// rewrite replaces the file by one with an empty journal.
func (m *Map) rewrite(label Label) error {
	dir := filepath.Dir(m.path)
	_ = m.fs.Mkdir(dir, 0o700) // an error shows when the file is created
	// The new file can have four times the size, if many chunks become bitmaps. The logs need the space more.
	if free, _, err := m.fs.FreeSpace(dir); err == nil && free < 4*m.head.Journal.end() {
		return fmt.Errorf("rewrite the file: %w", syscall.ENOSPC)
	}
	f, err := m.fs.OpenFile(m.tempPath(), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	h, err := writeTable(f, m.table, label)
	if err == nil {
		err = m.fs.Rename(m.tempPath(), m.path)
	}
	if err == nil {
		err = m.use(f, h)
	}
	if err != nil {
		f.Close()
	}
	return err
}

// settle drops the map after an error, and removes an outdated file.
func (m *Map) settle(err error) error {
	if err != nil {
		return m.Drop(err)
	}
	return m.removeOutdated()
}

// Drop forgets everything, and logs why.
func (m *Map) Drop(why error) error {
	if m.file != nil {
		m.warn(why)
	}
	m.Close()
	return m.removeOutdated()
}

func (m *Map) warn(why error) {
	m.log.Warn("the map of empty ranges is dropped, so the next fstrim can read all trimmed space", logkey.Path, m.path, logkey.Err, why)
}

func (m *Map) removeOutdated() error {
	if !m.mustRemove {
		return nil
	}
	_ = m.fs.Remove(m.tempPath()) // it is never read
	if err := vfs.RemoveDurably(m.fs, m.path); err != nil {
		return fmt.Errorf("the map of empty ranges can neither be written nor removed: %w", err)
	}
	m.mustRemove = false
	return nil
}

// Stored reports whether the map has a file.
func (m *Map) Stored() bool { return m.file != nil }

// Close closes the file. The map knows nothing afterwards.
func (m *Map) Close() {
	m.replace(nil, newTable(nil))
	m.head, m.mustRemove = header{}, true
}
