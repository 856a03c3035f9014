package symlinktree

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"mars/internal/sys/vfs"
)

// rootDir reads and replaces the files below the root. It knows nothing of the tree in memory.
type rootDir struct {
	root           string
	rootID         identity
	fs             vfs.FS
	exchanger      vfs.Exchanger // exchanges file names; nil if the file layer cannot
	cannotExchange atomic.Bool   // the file system cannot exchange names
	readOnly       bool
	pid            string
	log            *slog.Logger
}

// kind is the type of a file on the disk.
type kind int

const (
	absent kind = iota
	link
	regular
	directory
	badLink // a link whose text is not valid
	special // a socket, a device, ...
)

// diskEntry is the state of one path on the disk.
type diskEntry struct {
	kind  kind
	value string // link
	stamp Stamp  // link
	size  int64  // regular
}

// maxAttempts is the maximum of attempts when another process keeps changing the same path.
const maxAttempts = 32

// backOff yields the processor a random number of times from the third attempt on, so that processes that change the same
// path do not stay in step. It does not sleep, because the caller holds locks.
func backOff(attempt int) {
	for range rand.IntN(max(1, (attempt-1)*50)) {
		runtime.Gosched()
	}
}

// abs returns the absolute path.
func (r *rootDir) abs(path string) string {
	if path == "" {
		return r.root
	}
	return r.root + "/" + path
}

// probe reads a file name on the disk. If the link is replaced between reading its text and its stamp, probe reads both
// again, so they always belong together.
func (r *rootDir) probe(name string) (diskEntry, error) { return r.probeExpecting(name, diskEntry{}) }

// probeExpecting is probe, but skips the second lstat if the result is as expected: memory knows this pair of text and
// stamp, so it is no mixture of two links.
func (r *rootDir) probeExpecting(name string, expect diskEntry) (diskEntry, error) {
	for range maxAttempts {
		before, err := r.fs.Lstat(name)
		if notThere(err) {
			return diskEntry{}, nil
		}
		if err != nil {
			return diskEntry{}, err
		}
		switch mode := before.Mode(); {
		case mode.IsRegular():
			return diskEntry{kind: regular, size: before.Size()}, nil
		case mode.IsDir():
			return diskEntry{kind: directory}, nil
		case mode&fs.ModeSymlink == 0:
			return diskEntry{kind: special}, nil
		}
		value, err := r.fs.Readlink(name)
		if notThere(err) || errors.Is(err, syscall.EINVAL) {
			continue
		}
		if err != nil {
			return diskEntry{}, err
		}
		if d := (diskEntry{kind: link, value: value, stamp: stampOf(before.ModTime())}); d == expect {
			return d, nil
		}
		after, err := r.fs.Lstat(name)
		if notThere(err) {
			continue
		}
		if err != nil {
			return diskEntry{}, err
		}
		if !sameFile(before, after) {
			continue
		}
		if ValidValue(value) != nil {
			return diskEntry{kind: badLink}, nil
		}
		return diskEntry{kind: link, value: value, stamp: stampOf(after.ModTime())}, nil
	}
	return diskEntry{}, &fs.PathError{Op: "read", Path: name, Err: ErrContended}
}

// probePath is probe for a path in the tree.
func (t *Tree) probePath(path string) (diskEntry, error) {
	var expect diskEntry
	if known, ok := t.top.Load().entry(path); ok {
		expect = diskEntry{kind: link, value: known.Value, stamp: known.Stamp}
	}
	return t.probeLink(path, expect)
}

// probeLink is probePath with the entry that memory has.
func (t *Tree) probeLink(path string, expect diskEntry) (diskEntry, error) {
	d, err := t.disk.probeExpecting(t.disk.abs(path), t.renewed.asOnDisk(path, expect))
	return validated(path, t.renewed.asInMemory(path, d)), err
}

// sameFile reports whether two Lstat results of one name show the same, unchanged file.
func sameFile(a, b fs.FileInfo) bool {
	if a.Mode() != b.Mode() || !a.ModTime().Equal(b.ModTime()) || a.Size() != b.Size() {
		return false
	}
	x, ok1 := a.Sys().(*syscall.Stat_t)
	y, ok2 := b.Sys().(*syscall.Stat_t)
	return !ok1 || !ok2 || x.Dev == y.Dev && x.Ino == y.Ino && x.Ctim == y.Ctim
}

// notThere reports whether err means that a file, or a directory above it, does not exist.
func notThere(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// writeDecision is the result of a decide function: whether to write a link, and which.
type writeDecision struct {
	write bool
	value string
	stamp Stamp
}

// store writes a link. decide gets what is on the disk and returns what to write, if anything. It is called again
// whenever another process has changed the path meanwhile, so no edit is overwritten unseen. store returns what was on
// the disk, and the last decision.
func (t *Tree) store(path string, decide func(diskEntry) (writeDecision, error)) (was diskEntry, done writeDecision, err error) {
	dir, _ := splitPath(path)
	for attempt := range maxAttempts {
		backOff(attempt)
		was, err = t.probePath(path)
		if err != nil {
			return was, writeDecision{}, err
		}
		done, err = decide(was)
		if err != nil || !done.write {
			return was, done, err
		}
		if t.disk.readOnly {
			return was, writeDecision{}, ErrReadOnly
		}
		changed, err := t.ensureDir(dir)
		if err != nil {
			return was, writeDecision{}, err
		}
		if changed {
			continue // restored directories contain links again, so decide has to look again
		}
		ok, err := t.replace(path, was, done, decide)
		if err != nil || ok {
			return was, done, err
		}
		t.recheckDirs = true // the directory may be missing
	}
	return was, writeDecision{}, ErrContended
}

// replace writes v at path if was is still on the disk. Otherwise it returns false, and the caller must read the path
// again.
func (t *Tree) replace(path string, was diskEntry, v writeDecision, decide func(diskEntry) (writeDecision, error)) (bool, error) {
	name, tmp := t.disk.abs(path), t.disk.tempName(path)
	if err := t.disk.fs.Symlink(v.value, tmp, v.stamp.Time()); err != nil {
		if notThere(err) {
			return false, nil
		}
		return false, err
	}
	done, err := t.disk.renameOver(name, tmp, t.renewed.asOnDisk(path, was), v, decide)
	if !done && !errors.Is(err, ErrContended) { // then tmp may hold the edit of another process
		t.disk.discard(tmp)
	}
	return done, err
}

// renameOver renames tmp to name. If the file system can exchange names, it checks which link it has replaced. If not,
// an edit since the probe, microseconds ago, is lost: the last rename wins.
func (r *rootDir) renameOver(name, tmp string, was diskEntry, v writeDecision, decide func(diskEntry) (writeDecision, error)) (bool, error) {
	if r.exchanger == nil || r.cannotExchange.Load() {
		return renameResult(r.fs.Rename(tmp, name))
	}
	if was.kind == absent {
		err := r.exchanger.RenameNoReplace(tmp, name)
		if r.exchangeUnsupported(err) {
			return renameResult(r.fs.Rename(tmp, name))
		}
		if errors.Is(err, fs.ErrExist) {
			return false, nil
		}
		return renameResult(err)
	}
	ours, err := r.readTemp(tmp)
	if err != nil {
		return renameResult(err)
	}
	err = r.exchanger.Exchange(tmp, name)
	if r.exchangeUnsupported(err) {
		return renameResult(r.fs.Rename(tmp, name))
	}
	if err != nil {
		return renameResult(err)
	}
	// Each stamp is given out once, so an equal stamp and length show that this is the old link.
	if st, err := r.fs.Lstat(tmp); err == nil && was.kind == link && st.Mode().Type() == symlinkMode &&
		stampOf(st.ModTime()) == was.stamp && st.Size() == int64(len(was.value)) {
		r.discard(tmp)
		return true, nil
	}
	displaced, err := r.probe(tmp)
	if err != nil {
		return false, err
	}
	if displaced != was && !mayReplace(v, displaced, decide) {
		return false, r.undoExchange(name, tmp, ours)
	}
	r.discard(tmp)
	return true, nil
}

// mayReplace reports whether v may replace the entry that it has displaced: decide would also write it over that entry,
// and its stamp is newer.
func mayReplace(v writeDecision, displaced diskEntry, decide func(diskEntry) (writeDecision, error)) bool {
	again, err := decide(displaced)
	return err == nil && again.write && again.value == v.value &&
		(displaced.kind != link || v.stamp > displaced.stamp)
}

// undoExchange exchanges the names again: tmp is a link that another process wrote between probe and exchange, and name
// is ours, if nothing has happened since. If another process has replaced ours, its link is the newest and goes back to
// name. If it has only touched ours, it meant the link that ours had displaced.
func (r *rootDir) undoExchange(name, tmp string, ours tempFile) error {
	for attempt := range maxAttempts {
		backOff(attempt)
		edit, err := r.readTemp(tmp)
		if err == nil {
			err = r.exchanger.Exchange(tmp, name)
		}
		if err != nil {
			_, err = renameResult(err)
			return err
		}
		out, err := r.readTemp(tmp)
		if err != nil || out == ours {
			return err
		}
		ours = edit
	}
	return ErrContended
}

// tempFile tells a file from another one at the same name, also after a touch. A new link can have the inode of a
// removed one, but then rarely its text.
type tempFile struct {
	id   identity
	text string // of a link
}

// readTemp reads a temporary file, which no other process changes.
func (r *rootDir) readTemp(tmp string) (f tempFile, err error) {
	st, err := r.fs.Lstat(tmp)
	if err != nil {
		return f, err
	}
	f.id = identify(st)
	if st.Mode().Type() == symlinkMode {
		f.text, err = r.fs.Readlink(tmp)
	}
	return f, err
}

// renameResult converts the error of a rename: true = done, false without an error = the path has changed, try again.
func renameResult(err error) (bool, error) {
	switch {
	case err == nil:
		return true, nil
	case notThere(err):
		return false, nil
	}
	return false, err
}

// exchangeUnsupported reports whether err means that the file system cannot exchange names, and remembers that.
func (r *rootDir) exchangeUnsupported(err error) bool {
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.ENOSYS) || errors.Is(err, errors.ErrUnsupported) {
		r.cannotExchange.Store(true)
		return true
	}
	return false
}

// discard removes a temporary link. If that fails, RemoveTemp removes it later.
func (r *rootDir) discard(tmp string) {
	if err := r.fs.Remove(tmp); err != nil && !notThere(err) {
		r.log.Warn("cannot remove temporary link", keyPath, tmp, keyError, err)
	}
}

// tempPrefix is the prefix of temporary names, which are not part of the tree.
const tempPrefix = ".tmp."

// tempName returns a name in the directory of path that no other process or goroutine uses.
func (r *rootDir) tempName(path string) string {
	dir, name := splitPath(path)
	return r.abs(joinPath(dir, tempPrefix+r.pid+"-"+strconv.FormatUint(tempSeq.Add(1), 36)+"."+name))
}

// ensureDir makes dir (mode 0700) and missing directories above it. If one of them had vanished, its links are written
// back. changed reports that this has happened, or that a directory was made.
func (t *Tree) ensureDir(dir string) (changed bool, err error) {
	if err := t.disk.checkRoot(); err != nil || dir == "" {
		return false, err
	}
	if !t.recheckDirs && !t.lostDirs[dir] && t.top.Load().lookup(dir) != nil {
		return false, nil // if it is missing, the write fails and sets recheckDirs
	}
	t.recheckDirs = false
	for at := nextDir("", dir); ; at = nextDir(at, dir) {
		made, err := t.disk.makeDir(at)
		if err != nil {
			return false, err
		}
		if made {
			t.durableDirs.Delete(at)
		}
		if t.top.Load().lookup(at) == nil {
			t.addDir(at)
		}
		if made || t.lostDirs[at] {
			changed = true
			if err := t.restoreDir(at); err != nil {
				return false, err
			}
		}
		if at == dir {
			return changed, nil
		}
	}
}

func (r *rootDir) makeDir(dir string) (made bool, err error) {
	name := r.abs(dir)
	for range maxAttempts {
		st, err := r.fs.Lstat(name)
		switch {
		case err == nil && st.IsDir():
			return false, nil
		case err == nil && st.Mode()&fs.ModeSymlink != 0:
			// MARS as a kernel module replaces empty directories by tombstones. They count as absent.
			if v, err := r.fs.Readlink(name); err == nil && v != Deleted {
				return false, &fs.PathError{Op: "mkdir", Path: name,
					Err: fmt.Errorf("%w: it is a symlink to %.80q; remove it", ErrNotDirectory, v)}
			}
			if err := r.fs.Remove(name); err != nil && !notThere(err) {
				return false, err
			}
		case err == nil:
			return false, &fs.PathError{Op: "mkdir", Path: name, Err: ErrNotDirectory}
		case !notThere(err):
			return false, err
		}
		switch err := r.fs.Mkdir(name, 0o700); {
		case err == nil:
			return true, nil
		case !errors.Is(err, fs.ErrExist):
			return false, err
		}
	}
	return false, &fs.PathError{Op: "mkdir", Path: name, Err: ErrContended}
}

// restoreDir writes back the links of a directory that had vanished.
func (t *Tree) restoreDir(dir string) error {
	n := t.top.Load().find(dir)
	if n == nil || t.passive {
		delete(t.lostDirs, dir)
		return nil
	}
	for e := range n.links.all() {
		cur, err := t.disk.probe(t.disk.abs(e.Path))
		if err != nil {
			return err
		}
		if cur.kind != absent {
			continue
		}
		v := writeDecision{write: true, value: e.Value, stamp: e.Stamp}
		if _, err := t.replace(e.Path, cur, v, func(diskEntry) (writeDecision, error) { return writeDecision{}, nil }); err != nil {
			return err
		}
	}
	delete(t.lostDirs, dir)
	if n.links.count > 0 {
		t.log.Warn("a directory had vanished; its links are restored", keyDir, dir, keyCount, n.links.count)
	}
	return nil
}

// identity identifies a directory, whatever its name.
type identity struct {
	dev, ino uint64
	known    bool
}

func identify(st fs.FileInfo) identity {
	if sys, ok := st.Sys().(*syscall.Stat_t); ok {
		return identity{dev: uint64(sys.Dev), ino: sys.Ino, known: true}
	}
	return identity{}
}

// checkRoot returns an error if the root is no longer the directory that was opened, because it was unmounted or
// something was mounted over it.
func (r *rootDir) checkRoot() error {
	st, err := r.fs.Lstat(r.root)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRootGone, err)
	}
	if !st.IsDir() || identify(st) != r.rootID {
		return fmt.Errorf("%w: %s is not the directory that was opened; was it unmounted?", ErrRootGone, filepath.Clean(r.root))
	}
	return nil
}

const symlinkMode = fs.ModeSymlink

// createdAt returns when a name was last written to the directory. That is the ctime if there is one, because the mtime
// of a link is its stamp.
func createdAt(st fs.FileInfo) time.Time {
	if sys, ok := st.Sys().(*syscall.Stat_t); ok {
		return time.Unix(sys.Ctim.Unix())
	}
	return st.ModTime()
}
