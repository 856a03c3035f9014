package snapshot

import (
	"context"
	"errors"

	"mars/internal/sys/wait"
)

// A protected member stops its replay when Config.Room objects. Writeback still has records then, and may use the
// reserve for them. If that does not suffice, it waits: a write that fails would drop the snapshots.

// lastRoom is how many bytes a protected Store leaves for its catalog and for links.
const lastRoom = 2 << 20

var errNoRoom = errors.New("the file system of the snapshots has no space to save more blocks")

// checkLastRoom returns errNoRoom if a protected or spared delta must not grow by so many bytes. change is held.
func (s *Store) checkLastRoom(p *delta, bytes int64) error {
	mustStay := s.cfg.Protected() || s.sparesPreResyncSnapshot()
	if bytes == 0 || !mustStay || s.leavesLastRoom(s.dir(p), bytes) {
		return nil
	}
	s.noteShortage(p)
	return errNoRoom
}

// leavesLastRoom reports whether so many more bytes fit into dir, as far as its file system tells.
func (s *Store) leavesLastRoom(dir string, bytes int64) bool {
	free, _, err := s.cfg.FS.FreeSpace(dir)
	return err != nil || free-bytes >= lastRoom
}

// withRoom calls step with change held, again and again while it returns errNoRoom.
func (s *Store) withRoom(ctx context.Context, step func() error) error {
	defer s.full.Store(false)
	for {
		s.change.Lock()
		err := step()
		s.change.Unlock()
		if err != errNoRoom {
			return err
		}
		if !s.full.Swap(true) {
			s.cfg.Changed()
		}
		wait.Sleep(ctx, mountPoll)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// Full returns an error while writeback waits for space in a protected Store. It takes no lock.
func Full(s *Store) error {
	if s.full.Load() {
		return errNoRoom
	}
	return nil
}
