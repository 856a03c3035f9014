package disk

import (
	"slices"
	"sync"

	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
)

// blockLocks excludes others from ranges of blocks, while their content and their checksums do not belong together.
type blockLocks struct {
	mu      sync.Mutex
	held    []extent.Range
	changed wait.Signal // fires when a range is unlocked, and when the disk begins to hang
}

// lock waits until no part of a range is locked, and locks it. It fails instead of waiting for a disk that hangs.
func (l *blockLocks) lock(r extent.Range, d *Disk) error {
	for {
		changed := l.tryLock(r)
		if changed == nil {
			return nil
		}
		if err := d.Hang(); err != nil {
			return err
		}
		<-changed
	}
}

// tryLock returns nil if it has locked a range. Otherwise the channel tells when to try again.
func (l *blockLocks) tryLock(r extent.Range) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, other := range l.held {
		if other.Overlaps(r.Off, r.Len) {
			return l.changed.Wait()
		}
	}
	l.held = append(l.held, r)
	return nil
}

func (l *blockLocks) unlock(r extent.Range) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.held, r)
	l.held = slices.Delete(l.held, i, i+1)
	l.changed.Fire()
}
