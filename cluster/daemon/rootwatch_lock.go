package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/linux"
	"mars/internal/sys/vfs"
)

// marsd tries several times, because marsadm briefly takes the lock to see whether marsd holds it. On a busy machine,
// that can last for a second.
const (
	lockTries = 200
	lockPause = 10 * time.Millisecond
)

// rootLock prevents a second marsd on the same tree.
type rootLock struct {
	boot string
	mu   sync.Mutex // held while the content changes
	file vfs.File
}

func lockRoot(fsys vfs.FS, root string) (*rootLock, error) {
	name := filepath.Join(root, schema.LockFile.Path)
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", root, err)
	}
	fd, ok := f.(vfs.Fd)
	if !ok { // not a real file system, so no other process can use it
		return &rootLock{file: f}, nil
	}
	for range lockTries {
		if err = syscall.Flock(int(fd.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
			return &rootLock{file: f, boot: linux.BootID()}, nil
		}
		time.Sleep(lockPause)
	}
	f.Close()
	return nil, fmt.Errorf("another marsd already runs on %s (it holds %s)", root, name)
}

// repair takes the lock again if another program has removed its file: without it marsadm and marsd reload do not find
// this marsd, and a second one could start.
func (l *rootLock) repair(fsys vfs.FS, root string) (repaired bool, err error) {
	if l.boot == "" {
		return false, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var st syscall.Stat_t
	if err := syscall.Fstat(int(l.file.(vfs.Fd).Fd()), &st); err != nil || st.Nlink > 0 {
		return false, err
	}
	next, err := lockRoot(fsys, root)
	if err != nil {
		return false, err
	}
	l.file.Close()
	l.file = next.file
	return true, nil
}

func (l *rootLock) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file.Close()
}

// sync returns when the disk of the root has answered. Its errors show when links are written.
func (l *rootLock) sync() {
	l.mu.Lock()
	file := l.file
	l.mu.Unlock()
	_ = file.Datasync()
}

// write stores a measurement in the file, for marsadm.
func (l *rootLock) write(m status.Measured) error {
	if l.boot == "" {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	text := m.Encode(l.boot, linux.Uptime())
	if _, err := l.file.WriteAt(text, 0); err != nil {
		return err
	}
	return l.file.Truncate(int64(len(text)))
}
