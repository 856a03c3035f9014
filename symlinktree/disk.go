package symlinktree

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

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

// probeExpecting reads a file name like probe, but skips the second lstat if the result is as expected: memory knows
// this pair of text and stamp, so it is no mixture of two links.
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
		if validValue(value) != nil {
			return diskEntry{kind: badLink}, nil
		}
		return diskEntry{kind: link, value: value, stamp: stampOf(after.ModTime())}, nil
	}
	return diskEntry{}, &fs.PathError{Op: "read", Path: name, Err: errContended}
}

// sameFile reports whether two Lstat results of one name show the same, unchanged file.
func sameFile(a, b fs.FileInfo) bool {
	if a.Mode() != b.Mode() || !a.ModTime().Equal(b.ModTime()) || a.Size() != b.Size() {
		return false
	}
	x, ok1 := a.Sys().(*syscall.Stat_t)
	y, ok2 := b.Sys().(*syscall.Stat_t)
	if !ok1 || !ok2 {
		return true
	}
	return x.Dev == y.Dev && x.Ino == y.Ino && x.Ctim == y.Ctim
}

// notThere reports whether err means that a file, or a directory above it, does not exist.
func notThere(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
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
	st, err := r.fs.Lstat(tmp)
	bothLinks := err == nil && was.kind == link && st.Mode().Type() == symlinkMode
	if bothLinks && stampOf(st.ModTime()) == was.stamp && st.Size() == int64(len(was.value)) {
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
	sameDecision := err == nil && again.write && again.value == v.value
	return sameDecision && (displaced.kind != link || v.stamp > displaced.stamp)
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
	return errContended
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
					Err: fmt.Errorf("%w: it is a symlink to %.80q; remove it", errNotDirectory, v)}
			}
			if err := r.fs.Remove(name); err != nil && !notThere(err) {
				return false, err
			}
		case err == nil:
			return false, &fs.PathError{Op: "mkdir", Path: name, Err: errNotDirectory}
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
	return false, &fs.PathError{Op: "mkdir", Path: name, Err: errContended}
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
		return fmt.Errorf("%w: %w", errRootGone, err)
	}
	if !st.IsDir() || identify(st) != r.rootID {
		return fmt.Errorf("%w: %s is not the directory that was opened; was it unmounted?", errRootGone, filepath.Clean(r.root))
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

func (r *rootDir) isDir(dir string) (bool, error) {
	st, err := r.fs.Lstat(r.abs(dir))
	if notThere(err) {
		return false, nil
	}
	return err == nil && st.IsDir(), err
}

func (r *rootDir) openRoot(create bool) error {
	st, err := r.fs.Lstat(r.root)
	if errors.Is(err, fs.ErrNotExist) && create && !r.readOnly {
		if err := r.fs.Mkdir(r.root, 0o700); err != nil {
			return err
		}
		st, err = r.fs.Lstat(r.root)
	}
	switch {
	case err != nil:
		return err
	case st.Mode()&fs.ModeSymlink != 0:
		return fmt.Errorf("%w: it is a symlink; name the directory itself", errNotDirectory)
	case !st.IsDir():
		return errNotDirectory
	}
	r.rootID = identify(st)
	if r.readOnly {
		return nil
	}
	if sys, ok := st.Sys().(*syscall.Stat_t); ok && int(sys.Uid) != os.Geteuid() {
		return fmt.Errorf("belongs to uid %d, this process runs as uid %d; its owner could change the cluster", sys.Uid, os.Geteuid())
	}
	if st.Mode().Perm() != 0o700 {
		return r.chmodRoot()
	}
	return nil
}

func (r *rootDir) chmodRoot() error {
	f, err := r.fs.OpenFile(r.root, os.O_RDONLY, 0)
	if err != nil {
		return fmt.Errorf("mode must be 0700: %w", err)
	}
	defer f.Close()
	fd, ok := f.(vfs.Fd)
	if !ok {
		return errors.New("mode must be 0700")
	}
	if err := unix.Fchmod(int(fd.Fd()), 0o700); err != nil {
		return fmt.Errorf("mode must be 0700: %w", err)
	}
	return nil
}
