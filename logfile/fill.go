package logfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// Fill says when a Writer writes zeroes after the end of its log. New records then overwrite space that the file
// already has, so a sync writes no metadata, which would take half of its time or more. The zero value never fills.
type Fill struct {
	Syncs   int           // filling starts after so many syncs ...
	Window  time.Duration // ... within this time ...
	PerSync int64         // ... with at most so many bytes each, on average
	Ahead   int64         // bytes of zeroes after the end of the log
	// Anywhere fills on every file layer and file system, for tests. Otherwise the Writer fills only where it saves time.
	Anywhere bool
}

// DefaultFill is for clients that flush after each write or each few writes.
func DefaultFill() Fill {
	return Fill{Syncs: 16, Window: time.Second, PerSync: 128 << 10, Ahead: 2 << 20}
}

const (
	fillAlign       = 4096      // a filled file ends at a multiple of this
	fillStep        = 64 << 10  // bytes written at a time; an append waits for one step at most
	maxUnsyncedFill = 256 << 10 // bytes of zeroes that a client's sync may have to write
	maxFill         = 16 << 20  // a longer run of zeroes is not from a Writer
	minFreeFactor   = 128       // the free space must be at least so many times Fill.Ahead
)

// chanMutex is a mutex that may be held during a write. Lock waits for a channel, so that testing/synctest can advance
// its clock meanwhile.
type chanMutex chan struct{}

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }

func (m chanMutex) TryLock() bool {
	return wait.TrySend(m)
}

// filler writes zeroes after the end of one log. Its mutex is held while the size of the file changes.
type filler struct {
	opt   Fill
	space func() (free int64) // of the file system of the log, in bytes

	mu       chanMutex
	logEnd   int64         // end of the records
	fileSize int64         // of the file
	stopped  bool          // no more zeroes are written
	running  chan struct{} // closed when the goroutine that fills has ended; nil: there was none

	// Owned by the leader of a sync.
	frequent     bool // syncs are frequent enough to fill
	syncs        int  // since windowStart
	windowStart  time.Time
	windowOffset int64 // end of the log at windowStart
}

// noteSync counts a sync that has covered the log up to end. If syncs are frequent, it starts to write zeroes after
// the log.
func (w *Writer) noteSync(end int64) {
	f := &w.fill
	if f.opt.Syncs == 0 || end == 0 { // an empty log stays an empty file
		return
	}
	f.syncs++
	if f.syncs >= f.opt.Syncs {
		now := time.Now()
		f.frequent = now.Sub(f.windowStart) <= f.opt.Window && end-f.windowOffset <= f.opt.PerSync*int64(f.syncs)
		f.syncs = 0
		f.windowStart = now
		f.windowOffset = end
	}
	if !f.frequent || !f.mu.TryLock() { // locked: the file is growing, and the next sync comes soon
		return
	}
	defer f.mu.Unlock()
	if f.stopped || f.fileSize-f.logEnd > f.opt.Ahead/2 || !f.idle() {
		return
	}
	f.running = make(chan struct{})
	go w.fillTo((f.logEnd+f.opt.Ahead+fillAlign-1)/fillAlign*fillAlign, f.running)
}

// idle reports whether no goroutine is writing zeroes. mu is held.
func (f *filler) idle() bool {
	if f.running == nil {
		return true
	}
	return wait.TryReceive(f.running)
}

// fillTo writes zeroes up to offset end.
func (w *Writer) fillTo(end int64, done chan struct{}) {
	defer close(done)
	f := &w.fill
	if f.space()/minFreeFactor < f.opt.Ahead {
		f.stop()
		return
	}
	file, sync, err := reopen(w.file, f.opt.Anywhere)
	if err != nil {
		f.stop()
		return
	}
	if sync {
		defer file.Close()
	}
	for unsynced := int64(0); ; {
		n := f.writeNext(file, end)
		unsynced += n
		due := unsynced >= maxUnsyncedFill || (n == 0 && unsynced > 0)
		if sync && due {
			if file.Datasync() != nil {
				f.stop() // if records are concerned, the next sync of the log fails, too
				return
			}
			unsynced = 0
		}
		if n == 0 {
			return
		}
	}
}

// writeNext writes the next zeroes and returns their number, 0 at the end.
func (f *filler) writeNext(file vfs.File, end int64) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	// after each step the size is aligned: other processes recognise the zeroes by that (Length)
	n := min(end-f.fileSize, fillStep-f.fileSize%fillAlign)
	if f.stopped || n <= 0 {
		return 0
	}
	bufs := slices.Repeat([][]byte{logrecord.Zeros[:fillAlign]}, int(n/fillAlign))
	if rest := n % fillAlign; rest > 0 {
		bufs = append(bufs, logrecord.Zeros[:rest])
	}
	if _, err := file.WritevAt(bufs, f.fileSize); err != nil {
		f.stopped = true
		file.Truncate(f.fileSize) // a full file system may have taken a part
		return 0
	}
	f.fileSize += n
	return n
}

func (f *filler) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
}

// reopen returns another open file of the same inode, for writing and syncing zeroes. The kernel reports a failed write
// once to each open file; the Writer must not miss the report because the filler got it. A file layer without
// descriptors returns f itself. own: the caller has to close file.
func reopen(f vfs.File, anywhere bool) (file vfs.File, own bool, err error) {
	fd, ok := f.(vfs.Fd)
	if !ok {
		return f, false, nil
	}
	var st unix.Statfs_t
	if err := unix.Fstatfs(int(fd.Fd()), &st); err != nil {
		return nil, false, err
	}
	if st.Type != unix.EXT4_SUPER_MAGIC && st.Type != unix.XFS_SUPER_MAGIC && !anywhere {
		return nil, false, errors.ErrUnsupported // copy-on-write file systems would become slower
	}
	file, err = vfs.OS.OpenFile(fmt.Sprintf("/proc/self/fd/%d", fd.Fd()), os.O_RDWR, 0)
	return file, err == nil, err
}

// stopFill removes the zeroes after the log, and ends filling for good.
func (w *Writer) stopFill() (cut bool, err error) {
	f := &w.fill
	f.mu.Lock()
	f.stopped = true
	cut = f.fileSize > f.logEnd
	if cut {
		if err = w.file.Truncate(f.logEnd); err == nil {
			f.fileSize, w.prealloc.allocated = f.logEnd, f.logEnd
		}
	}
	running := f.running
	f.mu.Unlock()
	if running != nil {
		<-running
	}
	return cut, err
}

// Finish syncs a log that another one is going to follow. It also removes the zeroes after the last record, and no more
// are written. Records can still be appended. Release 9cf02c3 takes such zeroes for damage if a later log has data.
func (w *Writer) Finish() (durable int64, err error) {
	cut, err := w.stopFill()
	if err != nil {
		return w.Durable(), fmt.Errorf("finish %s: %w", w.name, err)
	}
	if cut {
		w.syncMu.Lock()
		w.resized = true
		w.syncMu.Unlock()
	}
	return w.Sync()
}

// Length is the length of the log in a file of size bytes, without the zeroes that a Writer has written after its end.
func Length(f io.ReaderAt, size int64) (int64, error) {
	if size%fillAlign != 0 {
		return size, nil
	}
	length, err := lengthInSteps(f, size, fillStep)
	if err != nil { // a bad sector before the last block must not hide the end
		const block = 4096
		return lengthInSteps(f, size, block)
	}
	return length, nil
}

// lengthInSteps finds the length of a log with reads of step bytes.
func lengthInSteps(f io.ReaderAt, size int64, step int) (int64, error) {
	from := max(0, size-maxFill)
	last, err := logrecord.StartOfZeroes(f, from, size, step)
	if err != nil {
		return 0, err
	}
	if last == from {
		return size, nil // not from a Writer, which fills only after a record
	}
	return logrecord.RecordEnd(f, last, size)
}

// CutFill removes the zeroes after the last log of host durably, which a killed process has left.
func (c *Chain) CutFill(host string) error {
	list, err := List(c.fs, c.dir)
	if err != nil {
		return err
	}
	var last Info
	for _, l := range list {
		if l.Name.Host == host && l.Size > 0 {
			last = l
		}
	}
	if last.Size%fillAlign != 0 || last.Size == 0 {
		return nil
	}
	f, err := c.acquire(last.Name)
	if err != nil {
		return err
	}
	defer c.release(f)
	if c.writerOf(f) != nil {
		return nil
	}
	n, err := Length(f.file, last.Size)
	if err != nil || n == last.Size {
		return err
	}
	return c.Truncate(last.Name, n)
}

// ListWritten lists the logfiles for processes other than the one that writes the logs of host. The sizes leave out the
// zeroes after the end of a log.
func ListWritten(fsys vfs.FS, dir, host string) ([]Info, error) {
	list, err := List(fsys, dir)
	for i := len(list) - 1; i >= 0; i-- {
		l := &list[i]
		if l.Name.Host != host || l.Size == 0 {
			continue
		}
		if n, err := WrittenLength(fsys, filepath.Join(dir, l.Name.String()), l.Size); err == nil {
			l.Size = n
		}
		break // only the last log has such zeroes
	}
	return list, err
}

// WrittenLength returns the length of the log in the file at a path, without the zeroes after its end.
func WrittenLength(fsys vfs.FS, path string, size int64) (int64, error) {
	if size%fillAlign != 0 {
		return size, nil
	}
	f, err := fsys.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return Length(f, size)
}
