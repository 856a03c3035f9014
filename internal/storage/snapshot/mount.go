package snapshot

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"mars/internal/sys/wait"
)

// A missing directory is not an empty one: its file system may be mounted later. Until then the Store keeps its
// snapshots without opening a file, and reads fail. The snapshots are dropped only if the disk has to be overwritten.

const (
	mountTimeout = 2 * time.Minute // after Open; longer than systemd waits for a mount
	mountPoll    = 200 * time.Millisecond
)

// missingDir describes a directory that Open has not found.
type missingDir struct {
	err      error
	deadline time.Time // until which writeback waits for it
}

// MissingDir returns an error while a Store waits for the directory of its files. It takes no lock.
func MissingDir(s *Store) error {
	if m := s.missing.Load(); m != nil {
		return m.err
	}
	return nil
}

// checkDirs returns an error if a directory has none of its deltas. A directory of that name can exist below the mount
// point. change is held.
func (s *Store) checkDirs() error {
	found := map[string]bool{"": true} // the directory of the catalog
	for _, p := range s.deltas {
		if !found[p.Dir] {
			_, err := s.cfg.FS.Lstat(p.file.path)
			found[p.Dir] = err == nil
		}
	}
	for _, p := range s.deltas {
		if !found[p.Dir] {
			return fmt.Errorf("the content of %s is missing; mount its file system (%w)", p.Dir, syscall.EIO)
		}
	}
	return nil
}

// openMounted opens the files if their missing directory has appeared, and returns MissingDir. change is held.
func (s *Store) openMounted() error {
	if MissingDir(s) != nil && !s.closed && s.checkDirs() == nil {
		_ = s.openFiles() // after an error the catalog is stale, and Save stores it again
		s.cfg.Changed()
	}
	return MissingDir(s)
}

// awaitMount waits for the missing directory. After the deadline it drops the snapshots that need it, unless they are
// protected. No lock is held.
func (s *Store) awaitMount(ctx context.Context) error {
	for ; ctx.Err() == nil; wait.Sleep(ctx, mountPoll) {
		s.change.Lock()
		if s.openMounted() != nil && time.Now().After(s.missing.Load().deadline) && !s.cfg.Protected() {
			_ = s.openFiles() // as in openMounted
		}
		s.change.Unlock()
		if MissingDir(s) == nil {
			return nil
		}
	}
	return context.Cause(ctx)
}

// hurry notes that writeback waits for the Store until the result is called.
func (s *Store) hurry() (done func()) {
	restart := func() { now := time.Now(); s.stalled.Store(&now) }
	if s.waiting.Load() == 0 {
		restart()
	}
	s.waiting.Add(1)
	return func() { restart(); s.waiting.Add(-1) }
}

// impatient reports whether a directory that does not answer counts as failed, because writeback has waited too long.
func (s *Store) impatient() bool {
	return s.waiting.Load() > 0 && time.Since(*s.stalled.Load()) >= mountTimeout && !s.cfg.Protected()
}
