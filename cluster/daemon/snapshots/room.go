package snapshots

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"mars/internal/format/wording"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
)

// Room limits the space of all snapshots of a node. Its methods can be called from any goroutine.
type Room struct {
	FS   vfs.FS
	Root string // the directory of the tree and the logs
	Dir  string // the directory of the data of new snapshots; "": Root
	// Users returns the resources of the node; without it, resyncs have no budget.
	Users func() []User
	// Reserve returns how many bytes snapshots have to leave free in a file system of that size.
	Reserve func(total int64, hasLogs bool) int64

	mu       sync.Mutex
	making   chan struct{} // closed when the running Make has ended; nil: none runs
	deadline time.Time     // until which callers wait for it
}

// Check returns why snapshots must not take so many more bytes in dir; see snapshot.Config.Room. A file system that
// does not report its space gets no objection, because a write to it fails by itself.
func (r *Room) Check(dir string, bytes int64) error {
	free, total, err := r.FS.FreeSpace(dir)
	if err != nil {
		dir = filepath.Dir(dir) // the store creates dir with its first file
		if free, total, err = r.FS.FreeSpace(dir); err != nil {
			return nil
		}
	}
	reserve := r.Reserve(total, r.hasLogs(dir, total))
	if free-bytes >= reserve {
		return nil
	}
	err = fmt.Errorf("the file system of %s has %s free, and snapshots have to leave %s", dir, wording.SizeText(free), wording.SizeText(reserve))
	if free >= reserve {
		err = fmt.Errorf("%w, so %s more do not fit", err, wording.SizeText(bytes))
	}
	return err
}

// hasLogs reports whether dir shares its space with the logs. Subvolumes of one file system differ in their device
// numbers, but have the same size.
func (r *Room) hasLogs(dir string, total int64) bool {
	if strings.HasPrefix(dir+"/", filepath.Clean(r.Root)+"/") {
		return true
	}
	_, rootTotal, err := r.FS.FreeSpace(r.Root)
	return err != nil || rootTotal == total || r.deviceOf(dir) == r.deviceOf(r.Root)
}

// deviceOf returns the device number of the file system of dir; 0 if it is not known.
func (r *Room) deviceOf(dir string) uint64 {
	if info, err := r.FS.Lstat(dir + "/."); err == nil { // dir can be a symbolic link
		if sys, ok := info.Sys().(*syscall.Stat_t); ok {
			return uint64(sys.Dev)
		}
	}
	return 0
}

// makeTimeout limits how long the check of the space for logs waits for the file system of the snapshots.
const makeTimeout = time.Second

// Make drops snapshots that have to give their space back, beginning with the store that has the oldest one. It returns
// when the space is free, or after makeTimeout.
func (r *Room) Make(stores []*snapshot.Store) {
	if len(stores) == 0 {
		return
	}
	r.mu.Lock()
	if r.making == nil {
		r.making, r.deadline = make(chan struct{}), time.Now().Add(makeTimeout)
		go r.make(stores)
	}
	done, timer := r.making, time.NewTimer(time.Until(r.deadline))
	r.mu.Unlock()
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}
}

func (r *Room) make(stores []*snapshot.Store) {
	oldest := make(map[*snapshot.Store]time.Time, len(stores))
	for _, s := range stores {
		oldest[s], _ = snapshot.Oldest(s)
	}
	slices.SortStableFunc(stores, func(a, b *snapshot.Store) int { return oldest[a].Compare(oldest[b]) })
	for _, s := range stores {
		s.MakeRoom()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.making)
	r.making = nil
}
