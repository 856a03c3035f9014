package logfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/storage/logtail"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// Info describes one logfile of a directory.
type Info struct {
	Name    Name
	Size    int64
	ModTime time.Time
}

// List returns the logfiles in dir, by serial number and host. It ignores everything that is not a regular file with
// the name of a logfile.
func List(fsys vfs.FS, dir string) ([]Info, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list logfiles: %w", err)
	}
	var out []Info
	for _, e := range entries {
		name, err := ParseName(e.Name())
		if err != nil || !e.Type().IsRegular() {
			continue
		}
		st, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed meanwhile
		}
		if err != nil {
			return nil, fmt.Errorf("list logfiles: %w", err)
		}
		// ReadDir may have seen a file where a tombstone is now.
		if st.Mode().IsRegular() {
			out = append(out, Info{Name: name, Size: st.Size(), ModTime: st.ModTime()})
		}
	}
	slices.SortFunc(out, func(a, b Info) int { return a.Name.Compare(b.Name) })
	return out, nil
}

// maxOpen is how many unused files a chain keeps open. There is one chain for each resource, so this bounds the
// descriptors of a node.
const maxOpen = 8

// Chain is the set of logfiles in the directory of a resource on this node: those that a Writer of this node appends
// to, and those that are fetched piece by piece. It knows how much of each is durable, and wakes callers that wait for
// more. All methods are safe for concurrent use.
type Chain struct {
	fs     vfs.FS
	dir    string
	budget *pagecache.Budget // nil: no limit
	tail   *logtail.Tail

	// createMu serialises Create, Remove and the creation of fetched files, which wait
	// for the disk; it is taken before everything else.
	createMu sync.Mutex

	mu       sync.Mutex
	files    map[Name]*chainFile
	used     map[Name]bool // by any operation since the last call of Used
	useClock uint64        // counts uses, to find the least recently used descriptor
	closed   bool
}

// chainFile is the state of one logfile. Its descriptor is opened when needed, and closed when it has not been used for
// long.
type chainFile struct {
	name   Name
	cached *pagecache.File

	// Guarded by Chain.mu.
	file     vfs.File
	refs     int    // users of file
	used     uint64 // Chain.useClock at the last use
	found    int64  // length of the file when the chain first opened it; -1 before that, and without a budget
	inode    inode  // of the Writer's file
	removed  bool   // removed; the last user closes file
	complete bool
	writer   *Writer
	changed  chan struct{} // closed at the next change of durable, complete or removed

	// Lock order: syncing, appendMu, Chain.mu.
	syncing  wait.Mutex // one sync or truncation at a time
	appendMu sync.Mutex // one append at a time; guards changes of the fields below
	// size is the local length of a file without Writer, -1 before it is known.
	size atomic.Int64
	// durable is the synced part of size, -1 before the first sync.
	durable atomic.Int64
	syncErr error       // of a failed sync, after which no later sync can be trusted
	dirty   atomic.Bool // unsynced bytes: the descriptor stays open, because it would report their loss
	// uncached has the unsynced ranges that were written directly.
	uncached extent.Ranges
}

// OpenChain opens the logfiles in dir. It reads and syncs nothing: an existing file counts as durable when Durable,
// Wait or SyncRaw has synced it.
func OpenChain(fsys vfs.FS, dir string) (*Chain, error) {
	fsys = cmp.Or(fsys, vfs.OS)
	st, err := fsys.Lstat(dir)
	if err != nil {
		return nil, fmt.Errorf("open log chain: %w", err)
	}
	if !st.IsDir() {
		return nil, fmt.Errorf("open log chain: %s is not a directory", dir)
	}
	return &Chain{fs: fsys, dir: dir, tail: logtail.New(nil), files: map[Name]*chainFile{}, used: map[Name]bool{}}, nil
}

// List returns the logfiles in the directory of the chain. The size of a file with a Writer is that of its records.
func (c *Chain) List() ([]Info, error) {
	list, err := List(c.fs, c.dir)
	if err != nil {
		return nil, err
	}
	// Forget files that another program has replaced by tombstones.
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, f := range c.files {
		i, there := slices.BinarySearchFunc(list, name, func(i Info, n Name) int { return i.Name.Compare(n) })
		if there && f.writer != nil {
			list[i].Size = min(list[i].Size, f.writer.End())
		}
		if !there && f.refs == 0 && f.writer == nil && !c.exists(name) {
			c.forget(f)
		}
	}
	return list, nil
}

// Used returns the logfiles that were opened, closed or removed through the chain since the last call, sorted. It does
// not report changes by other programs, List does. But it closes files that another program has removed, so that their
// space becomes free.
func (c *Chain) Used() []Name {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, f := range c.files {
		if f.file != nil && f.refs == 0 && f.writer == nil && !c.exists(name) {
			c.forget(f)
		}
	}
	list := slices.SortedFunc(maps.Keys(c.used), Name.Compare)
	clear(c.used)
	return list
}

// Look returns the Info of a logfile without a Writer; ok is false if there is none.
func (c *Chain) Look(name Name) (i Info, ok bool) {
	st, err := c.fs.Lstat(c.path(name))
	if err != nil || !st.Mode().IsRegular() {
		return i, false
	}
	return Info{Name: name, Size: st.Size(), ModTime: st.ModTime()}, true
}

// exists reports whether name is a regular file. It also returns true if that cannot be found out.
func (c *Chain) exists(name Name) bool {
	st, err := c.fs.Lstat(c.path(name))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return st.Mode().IsRegular()
}

func (c *Chain) path(name Name) string { return filepath.Join(c.dir, name.String()) }

// entry returns the chainFile of name, and makes it if needed. c.mu is held.
func (c *Chain) entry(name Name) (*chainFile, error) {
	if c.closed {
		return nil, fmt.Errorf("log chain %s: %w", c.dir, errClosed)
	}
	c.used[name] = true
	f := c.files[name]
	if f == nil {
		if err := logrecord.CheckName(name); err != nil {
			return nil, err
		}
		f = &chainFile{name: name, found: -1}
		f.cached = c.newAccount(name)
		f.size.Store(-1)
		f.durable.Store(-1)
		c.files[name] = f
	}
	return f, nil
}

// acquire returns the open file of name, until release.
func (c *Chain) acquire(name Name) (*chainFile, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f, err := c.entry(name)
	if err != nil {
		return nil, err
	}
	if f.file == nil {
		file, err := c.fs.OpenFile(c.path(name), os.O_RDWR, 0)
		if err != nil {
			if errors.Is(err, fs.ErrNotExist) && f.writer == nil {
				c.forget(f)
			}
			return nil, fmt.Errorf("open %s: %w", name, err)
		}
		f.file = file
		c.noteFound(f)
		f.refs++ // evict must not close it
		c.evict()
		f.refs--
	}
	f.refs++
	c.useClock++
	f.used = c.useClock
	return f, nil
}

func (c *Chain) release(f *chainFile) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f.refs--
	if f.removed && f.refs == 0 {
		f.file.Close()
	}
}

// evict closes the least recently used descriptors that are not in use. c.mu is held.
func (c *Chain) evict() {
	var idle []*chainFile
	for _, f := range c.files {
		if f.file != nil && f.refs == 0 && f.writer == nil && !f.dirty.Load() {
			idle = append(idle, f)
		}
	}
	if len(idle) <= maxOpen {
		return
	}
	slices.SortFunc(idle, func(a, b *chainFile) int {
		if a.used < b.used {
			return -1
		}
		return 1
	})
	for _, f := range idle[:len(idle)-maxOpen] {
		f.file.Close()
		f.file = nil
	}
}

// forget drops f and wakes its waiters. c.mu is held.
func (c *Chain) forget(f *chainFile) {
	c.used[f.name] = true
	delete(c.files, f.name)
	c.tail.Drop(f.name)
	f.removed = true
	if f.refs == 0 && f.file != nil {
		f.file.Close()
	}
	f.wake()
}

// wake makes callers of Wait check the file again. Chain.mu is held.
func (f *chainFile) wake() {
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

func (c *Chain) notify(f *chainFile) {
	c.mu.Lock()
	f.wake()
	c.mu.Unlock()
}

// ReadAt reads from a logfile like io.ReaderAt, also after the durable length. A call that runs during Remove still
// succeeds.
func (c *Chain) ReadAt(name Name, p []byte, off int64) (int, error) {
	f, err := c.acquire(name)
	if err != nil {
		return 0, err
	}
	defer c.release(f)
	return f.ReadAt(p, off)
}

// NewReader opens a Reader, which keeps the file readable until Close (or until it is garbage collected), even if the
// file is removed meanwhile. With a negative opt.End it reads up to the present size of the file.
func (c *Chain) NewReader(name Name, opt ReaderOptions) (*Reader, error) {
	f, err := c.acquire(name)
	if err != nil {
		return nil, err
	}
	size, err := f.file.Size()
	if err != nil {
		c.release(f)
		return nil, fmt.Errorf("open reader of %s: %w", name, err)
	}
	if w := c.writerOf(f); w != nil {
		size = min(size, w.End())
	}
	return logrecord.NewOwningReader(f, size, name, opt, func() { c.release(f) }), nil
}

// Create opens a Writer on a new logfile; Size, Durable and Wait follow it.
func (c *Chain) Create(name Name, opt WriterOptions) (*Writer, error) {
	opt.FS = cmp.Or(opt.FS, c.fs)
	c.createMu.Lock()
	defer c.createMu.Unlock()
	if err := c.checkNoWriter(name, "create"); err != nil {
		return nil, err
	}
	w, err := Create(c.dir, name, opt)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	f, err := c.entry(name)
	if err == nil {
		// An old descriptor may belong to a removed file of the same name.
		c.forget(f)
		f, err = c.entry(name)
	}
	if err == nil {
		if st, serr := c.fs.Lstat(c.path(name)); serr == nil {
			f.inode = inodeOf(st)
		}
		f.writer = w
		w.tail = c.tail
		counted := int64(0)
		w.onSync = func() {
			durable := w.Durable()
			f.cached.Add(counted, durable-counted)
			counted = durable
			c.notify(f)
		}
		w.onClose = func() { c.writerClosed(f, w) }
	}
	c.mu.Unlock()
	if err == nil {
		// Open it now: data that the device's disk lacks is read from this descriptor, even if another program removes the file.
		var opened *chainFile // not f, which writerClosed needs
		if opened, err = c.acquire(name); err == nil {
			c.release(opened)
		}
	}
	if err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// checkNoWriter refuses an operation on a file that has a Writer. c.createMu is held.
func (c *Chain) checkNoWriter(name Name, verb string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return fmt.Errorf("%s %s: log chain %s: %w", verb, name, c.dir, errClosed)
	}
	if f := c.files[name]; f != nil && f.writer != nil {
		return fmt.Errorf("%s %s: %w", verb, name, errInUse)
	}
	return nil
}

// writerClosed takes size and durable length from a closed Writer.
func (c *Chain) writerClosed(f *chainFile, w *Writer) {
	f.appendMu.Lock()
	defer f.appendMu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	// Remains of a failed batch after End do not count. Truncate cuts them off.
	f.size.Store(w.End())
	f.durable.Store(w.Durable())
	if w.Durable() != w.End() {
		f.syncErr = w.Err()
	}
	f.writer = nil
	c.used[f.name] = true
	f.wake()
}

// Size is the length of a logfile on this node. If it has a Writer, that is the end of the last complete record.
func (c *Chain) Size(name Name) (int64, error) {
	f, err := c.acquire(name)
	if err != nil {
		return 0, err
	}
	defer c.release(f)
	if w := c.writerOf(f); w != nil {
		return w.End(), nil
	}
	if size := f.size.Load(); size >= 0 {
		return size, nil // an append can hold appendMu while it waits for the disk
	}
	f.appendMu.Lock()
	defer f.appendMu.Unlock()
	if err := f.learnSize(); err != nil {
		return 0, err
	}
	return f.size.Load(), nil
}

func (c *Chain) writerOf(f *chainFile) *Writer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return f.writer
}

// learnSize sets f.size if it is not known. f.appendMu is held and f.file acquired.
func (f *chainFile) learnSize() error {
	if f.size.Load() >= 0 {
		return nil
	}
	n, err := f.file.Size()
	if err != nil {
		return fmt.Errorf("size of %s: %w", f.name, err)
	}
	f.size.Store(n)
	return nil
}

// Durable is the length of a logfile that has been synced. The first call syncs a file from an earlier run.
func (c *Chain) Durable(name Name) (int64, error) {
	if n := c.knownDurable(name); n >= 0 {
		return n, nil
	}
	f, err := c.acquire(name)
	if err != nil {
		return 0, err
	}
	defer c.release(f)
	if w := c.writerOf(f); w != nil {
		return w.Durable(), nil
	}
	return c.firstSync(f)
}

// knownDurable is the durable length of a file without a Writer, -1 if it is not known yet. It opens no file: callers
// that repeatedly ask for all logs would open most of them each time.
func (c *Chain) knownDurable(name Name) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.files[name]; f != nil && f.writer == nil && !c.closed {
		return f.durable.Load()
	}
	return -1
}

// firstSync returns the durable length. It syncs a file that this chain has never synced.
func (c *Chain) firstSync(f *chainFile) (int64, error) {
	if n := f.durable.Load(); n >= 0 {
		return n, nil
	}
	return c.sync(f)
}

// Wait returns when the durable length is greater than beyond, when the file is complete and durable to its end
// (sealed), or with the cause of ctx. If the file does not exist, or is removed meanwhile, it returns fs.ErrNotExist.
func (c *Chain) Wait(ctx context.Context, name Name, beyond int64) (durable int64, sealed bool, err error) {
	f, err := c.acquire(name)
	if err != nil {
		return 0, false, err
	}
	if c.writerOf(f) == nil {
		_, err = c.firstSync(f)
	}
	// Without a descriptor, because the wait may be long.
	c.release(f)
	if err != nil {
		return 0, false, err
	}
	for {
		c.mu.Lock()
		durable, sealed = f.progress()
		switch {
		case c.closed:
			err = fmt.Errorf("wait for %s: %w", name, errClosed)
		case f.removed:
			err = fmt.Errorf("wait for %s: removed: %w", name, fs.ErrNotExist)
		}
		if err != nil || durable > beyond || sealed {
			c.mu.Unlock()
			return durable, sealed, err
		}
		if f.changed == nil {
			f.changed = make(chan struct{})
		}
		change := f.changed
		c.mu.Unlock()
		if err := wait.For(ctx, change); err != nil {
			return durable, false, err
		}
	}
}

// progress returns the durable length, and whether that is the final one. Chain.mu is held.
func (f *chainFile) progress() (durable int64, complete bool) {
	if w := f.writer; w != nil {
		durable = w.Durable()
		return durable, f.complete && durable == w.End()
	}
	durable = max(f.durable.Load(), 0)
	return durable, f.complete && durable == f.size.Load()
}

// MarkComplete declares that nothing will be appended to a file any more. Wait reports this when all of the file is
// durable.
func (c *Chain) MarkComplete(name Name) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f, err := c.entry(name)
	if err != nil {
		return // the chain is closed: no caller waits any more
	}
	f.complete = true
	f.wake()
}

// Remove deletes a logfile. Open Readers can still read it. If a tombstone has already replaced the file, it stays.
func (c *Chain) Remove(name Name) error {
	if err := logrecord.CheckName(name); err != nil {
		return err
	}
	c.createMu.Lock()
	defer c.createMu.Unlock()
	if err := c.checkNoWriter(name, "remove"); err != nil {
		return err
	}
	st, err := c.fs.Lstat(c.path(name))
	if err == nil && st.Mode().IsRegular() {
		if err = c.fs.Remove(c.path(name)); err == nil {
			err = c.fs.SyncDir(c.dir)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.files[name]; f != nil {
		c.forget(f)
	}
	return nil
}

// Close ends all calls of Wait with errClosed, and closes the files. Writers must be closed by their owners; Readers
// keep their files until their own Close.
func (c *Chain) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return fmt.Errorf("close log chain %s: %w", c.dir, errClosed)
	}
	c.closed = true
	for _, f := range c.files {
		c.forget(f)
	}
	return nil
}
