package logfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
)

// AppendRaw appends a fetched piece of a logfile. If off is not the local size, it returns an *offsetError with that
// size. At offset 0 it creates a missing file. It also replaces a tombstone: the caller has decided that the file is
// needed. After a failed write the file is as before, if the disk allows that.
func (c *Chain) AppendRaw(name Name, off int64, p []byte) error {
	f, err := c.acquire(name)
	if errors.Is(err, fs.ErrNotExist) {
		if off != 0 {
			return &offsetError{Log: name, Offset: off, Have: 0}
		}
		f, err = c.createRaw(name)
	}
	if err != nil {
		return err
	}
	defer c.release(f)
	f.appendMu.Lock()
	defer f.appendMu.Unlock()
	if err := c.checkWritable(f, "append to"); err != nil {
		return err
	}
	if f.syncErr != nil {
		return f.syncErr
	}
	if err := f.learnSize(); err != nil {
		return err
	}
	have := f.size.Load()
	if off != have {
		return &offsetError{Log: name, Offset: off, Have: have}
	}
	if len(p) == 0 {
		return nil
	}
	f.dirty.Store(true)
	write := f.appendCached
	if c.tail.BypassesCache(name, off, p) {
		write = f.appendDirect
	}
	n, err := write(p, off)
	if err != nil {
		c.tail.Drop(name)
		if f.file.Truncate(off) != nil {
			f.size.Store(-1) // unknown; learnSize reads it again
		}
		return fmt.Errorf("append to %s: %d of %d bytes written: %w", Position{Log: name, Offset: off}, n, len(p), err)
	}
	c.tail.KeepCopy(name, off, p)
	f.size.Store(off + int64(n))
	return nil
}

// createRaw makes an empty logfile for fetched pieces and acquires it.
func (c *Chain) createRaw(name Name) (*chainFile, error) {
	c.createMu.Lock()
	defer c.createMu.Unlock()
	file, err := createFile(c.fs, c.dir, name)
	if err != nil && !errors.Is(err, errNotEmpty) {
		return nil, err
	}
	// errNotEmpty: another caller has created it meanwhile.
	if err == nil {
		c.tail.Drop(name) // an append may have ended after the removal of an earlier file
		if err := file.Close(); err != nil {
			return nil, fmt.Errorf("create %s: %w", name, err)
		}
	}
	return c.acquire(name)
}

// checkWritable refuses changes of a file that has a Writer or was removed. f.appendMu is held.
func (c *Chain) checkWritable(f *chainFile, verb string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case f.writer != nil:
		return fmt.Errorf("%s %s: %w", verb, f.name, errInUse)
	case f.removed:
		return fmt.Errorf("%s %s: removed: %w", verb, f.name, os.ErrNotExist)
	}
	return nil
}

// SyncRaw makes all appended pieces durable and returns the durable length. After a failed sync it fails, until Rewrite
// has written the file again, or Truncate has cut it back to what was durable before.
func (c *Chain) SyncRaw(name Name) (durable int64, err error) {
	f, err := c.acquire(name)
	if err != nil {
		return 0, err
	}
	defer c.release(f)
	if w := c.writerOf(f); w != nil {
		return 0, fmt.Errorf("sync %s: %w", name, errInUse)
	}
	return c.sync(f)
}

// sync makes a file without Writer durable. Appends go on meanwhile. Calls during a sync share the next one.
func (c *Chain) sync(f *chainFile) (int64, error) {
	f.syncing.Lock()
	defer f.syncing.Unlock()
	f.appendMu.Lock()
	err := f.syncErr
	if err == nil {
		err = f.learnSize()
	}
	size, durable := f.size.Load(), f.durable.Load()
	f.appendMu.Unlock()
	if err != nil || size == durable {
		return max(durable, 0), err
	}
	err = f.file.Datasync()
	f.appendMu.Lock()
	if err != nil {
		err = &SyncError{Position{Log: f.name, Offset: size}, err}
		f.syncErr = err
		size = max(durable, 0)
	} else {
		f.durable.Store(size)
		f.dirty.Store(f.size.Load() != size)
		if durable >= 0 {
			f.countSynced(extent.Between(durable, size))
		}
	}
	f.appendMu.Unlock()
	c.notify(f)
	return size, err
}

// Unsynced reports whether a sync of the logfile has failed, and neither Rewrite nor Truncate has repaired that since.
func (c *Chain) Unsynced(name Name) bool {
	c.mu.Lock()
	f := c.files[name]
	c.mu.Unlock()
	if f == nil {
		return false
	}
	if !f.appendMu.TryLock() {
		return false // it is being written; a later call reports it
	}
	defer f.appendMu.Unlock()
	return f.syncErr != nil
}

// Rewrite repairs the effect of a failed sync, also of one before a restart. After that the kernel may have dropped
// pages that it could not write, and treat them as clean. So everything after durable, the length that is certainly on
// the disk, is read and written again. If the kernel returns other data than was written, the checksums of the records
// reveal that. Rewrite returns the size of the file, all of which is durable then.
func (c *Chain) Rewrite(name Name, durable int64) (size int64, err error) {
	f, done, err := c.lockFile(name, "rewrite")
	if err != nil {
		return 0, err
	}
	defer done()
	c.tail.Drop(name) // readers have to check what the file has kept
	if size, err = f.file.Size(); err != nil {
		return 0, fmt.Errorf("rewrite %s: %w", name, err)
	}
	buf := make([]byte, min(max(size, 0), rewriteStep))
	for off := max(durable, 0); off < size; off += int64(len(buf)) {
		buf = buf[:min(int64(len(buf)), size-off)]
		if _, err := f.file.ReadAt(buf, off); err != nil {
			return 0, fmt.Errorf("rewrite %s: %w", Position{Log: name, Offset: off}, err)
		}
		if _, err := f.file.WriteAt(buf, off); err != nil {
			return 0, fmt.Errorf("rewrite %s: %w", Position{Log: name, Offset: off}, err)
		}
	}
	if err := f.file.Datasync(); err != nil {
		return 0, &SyncError{Position{Log: name, Offset: size}, err}
	}
	f.syncErr = nil
	f.size.Store(size)
	f.durable.Store(size)
	f.dirty.Store(false)
	c.notify(f)
	return size, nil
}

// rewriteStep is how many bytes are copied at a time.
const rewriteStep = 1 << 20

// lockFile gives the caller exclusive access to a logfile without a Writer, until done is called.
func (c *Chain) lockFile(name Name, verb string) (f *chainFile, done func(), err error) {
	if f, err = c.acquire(name); err != nil {
		return nil, nil, err
	}
	f.syncing.Lock()
	f.appendMu.Lock()
	done = func() {
		f.appendMu.Unlock()
		f.syncing.Unlock()
		c.release(f)
	}
	if err := c.checkWritable(f, verb); err != nil {
		done()
		return nil, nil, err
	}
	return f, done, nil
}

// Truncate cuts a logfile to size bytes, durably: a torn tail, or a damaged copy that is to be fetched again. It cannot
// lengthen a file, and refuses one that has a Writer. Afterwards the file is not marked as complete any more.
func (c *Chain) Truncate(name Name, size int64) error {
	f, done, err := c.lockFile(name, "truncate")
	if err != nil {
		return err
	}
	defer done()
	have, err := f.file.Size()
	if err != nil {
		return fmt.Errorf("truncate %s: %w", name, err)
	}
	if size < 0 || size > have {
		return fmt.Errorf("truncate %s to %d bytes: it has %d", name, size, have)
	}
	if f.syncErr != nil && size > max(f.durable.Load(), 0) {
		return fmt.Errorf("truncate %s to %d bytes: only %d are known to be on the disk: %w",
			name, size, max(f.durable.Load(), 0), f.syncErr)
	}
	c.tail.Drop(name)
	// Callers of Wait must not take the old length for durable any more.
	f.size.Store(size)
	if f.durable.Load() > size {
		f.durable.Store(size)
	}
	if size < have {
		c.mu.Lock()
		f.complete = false
		c.mu.Unlock()
	}
	defer c.notify(f)
	known := f.syncErr != nil // the kernel reports a failure once for each open file, even if the chain knows it already
	for {
		if err := f.file.Truncate(size); err != nil {
			f.size.Store(-1)
			return fmt.Errorf("truncate %s to %d bytes: %w", name, size, err)
		}
		if err = f.file.Datasync(); err == nil || !known {
			break
		}
		known = false
	}
	if err != nil {
		f.syncErr = &SyncError{Position{Log: name, Offset: size}, err}
		return f.syncErr
	}
	f.syncErr = nil
	f.durable.Store(size)
	f.dirty.Store(false)
	return nil
}

// Restore lengthens a logfile whose end was lost to size bytes. The missing part becomes a hole in the file, which no
// Reader accepts. Restore never shortens a file.
func (c *Chain) Restore(name Name, size int64) error {
	if err := c.AppendRaw(name, 0, nil); err != nil {
		if _, ok := errors.AsType[*offsetError](err); !ok {
			return err
		}
	}
	f, done, err := c.lockFile(name, "restore")
	if err != nil {
		return err
	}
	defer done()
	c.tail.Drop(name)
	have, err := f.file.Size()
	if err == nil && have < size {
		err = f.file.Truncate(size)
	}
	f.size.Store(-1)
	if err == nil {
		err = f.file.Datasync()
	}
	if err != nil {
		return fmt.Errorf("restore %s to %d bytes: %w", name, size, err)
	}
	f.size.Store(max(have, size))
	f.durable.Store(max(have, size))
	f.syncErr = nil
	f.dirty.Store(false)
	c.notify(f)
	return nil
}

const setAsidePrefix = "given-up-"

// ParseSetAside parses the name of a file that SetAside or NoteGivenUp has made.
func ParseSetAside(file string) (Name, bool) {
	rest, ok := strings.CutPrefix(file, setAsidePrefix)
	if !ok {
		return Name{}, false
	}
	name, err := ParseName(rest)
	return name, err == nil
}

// NoteGivenUp stores durably that a part of a logfile was discarded although a disk may have it. The note is an empty
// file with the name that SetAside uses, unless that file exists.
func (c *Chain) NoteGivenUp(name Name) error {
	if err := c.createEmpty(setAsidePrefix + name.String()); err != nil {
		return fmt.Errorf("note that a part of %s is discarded: %w", name, err)
	}
	return nil
}

// createEmpty makes an empty file durably, unless there is one of that name.
func (c *Chain) createEmpty(file string) error {
	f, err := c.fs.OpenFile(filepath.Join(c.dir, file), os.O_WRONLY|os.O_CREATE, filePerm)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), c.fs.SyncDir(c.dir))
}

// ForgetGivenUp removes the notes of NoteGivenUp durably. It also removes empty logs that were set aside: they look the
// same, and have no content.
func (c *Chain) ForgetGivenUp() error {
	list, err := c.fs.ReadDir(c.dir)
	removed := false
	for _, e := range list {
		if _, ok := ParseSetAside(e.Name()); !ok {
			continue
		}
		info, ierr := e.Info()
		err = errors.Join(err, ierr)
		if ierr == nil && info.Size() == 0 {
			err = errors.Join(err, c.fs.Remove(filepath.Join(c.dir, e.Name())))
			removed = true
		}
	}
	if removed {
		err = errors.Join(err, c.fs.SyncDir(c.dir))
	}
	return err
}

const excessPrefix = "excess-"

// NoteExcess stores durably that the records of a log after pos are also the first records of the next log of its
// host. As soon as that has data, the old log has to be cut at pos. The note is an empty file.
func (c *Chain) NoteExcess(pos Position) error {
	if err := c.createEmpty(excessPrefix + pos.String()); err != nil {
		return fmt.Errorf("note the end of %s: %w", pos, err)
	}
	return nil
}

// CutExcess cuts the logs that NoteExcess has noted, durably, and removes the notes.
func (c *Chain) CutExcess() error {
	entries, err := c.fs.ReadDir(c.dir)
	if err != nil {
		return fmt.Errorf("look for ends of logs: %w", err)
	}
	for _, e := range entries {
		text, ok := strings.CutPrefix(e.Name(), excessPrefix)
		if !ok {
			continue
		}
		pos, err := ParsePosition(text)
		if err != nil {
			continue // not a note
		}
		if err = c.cutExcess(pos); err == nil {
			if err = c.fs.Remove(filepath.Join(c.dir, e.Name())); err == nil {
				err = c.fs.SyncDir(c.dir)
			}
		}
		if err != nil {
			return fmt.Errorf("cut what follows %s: %w", pos, err)
		}
	}
	return nil
}

func (c *Chain) cutExcess(pos Position) error {
	list, err := c.List()
	if err != nil {
		return err
	}
	there, followed := false, false
	for _, l := range list {
		if l.Name == pos.Log && l.Size >= pos.Offset { // also if it has been cut already: maybe not durably
			there = true
		}
		if l.Name.Host == pos.Log.Host && l.Name.Seq > pos.Log.Seq && l.Size > 0 {
			followed = true
		}
	}
	if !there || !followed {
		return nil
	}
	return c.Truncate(pos.Log, pos.Offset)
}

// SetAside renames a logfile durably, so that it does not belong to the chain any more. It returns the new path, and
// replaces an older file there.
func (c *Chain) SetAside(name Name) (path string, err error) {
	if err := logrecord.CheckName(name); err != nil {
		return "", err
	}
	path = filepath.Join(c.dir, setAsidePrefix+name.String())
	c.createMu.Lock()
	defer c.createMu.Unlock()
	if err := c.checkNoWriter(name, "set aside"); err != nil {
		return "", err
	}
	if err = c.fs.Rename(c.path(name), path); err == nil {
		err = c.fs.SyncDir(c.dir)
	}
	if err != nil {
		return "", fmt.Errorf("set %s aside: %w", name, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.files[name]; f != nil {
		c.forget(f)
	}
	return path, nil
}
