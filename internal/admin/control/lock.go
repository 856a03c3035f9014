package control

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"mars/internal/vfs"
)

// Exclusively calls run while no other marsadm runs one in the same directory of the tree, so that the second of two conflicting
// commands reads what the first one has written. It locks the directory itself.
func (s *Session) Exclusively(ctx context.Context, dir string, run func() error) error {
	if s.DryRun {
		return run()
	}
	path := filepath.Join(s.Tree.Root(), dir)
	switch f, err := s.Env.FS.OpenFile(path, os.O_RDONLY, 0); {
	case errors.Is(err, unix.EISDIR): // a file layer in memory: there is no other process
	case err != nil:
		return fmt.Errorf("lock %s: %w", path, err)
	default:
		defer f.Close()
		if err := s.lock(ctx, path, f); err != nil {
			return err
		}
	}
	if _, err := s.Tree.Rescan(); err != nil {
		return err
	}
	return run()
}

// lock waits for an exclusive lock of an open file. The lock ends when the file is closed.
func (s *Session) lock(ctx context.Context, path string, f vfs.File) error {
	fd, ok := f.(vfs.Fd)
	if !ok {
		return nil
	}
	for {
		switch err := unix.Flock(int(fd.Fd()), unix.LOCK_EX|unix.LOCK_NB); err {
		case nil:
			return nil
		case unix.EWOULDBLOCK, unix.EINTR:
		default:
			return fmt.Errorf("lock %s: %w", path, err)
		}
		if err := Pause(ctx, s.Env.Poll); err != nil {
			return fmt.Errorf("another marsadm is changing %s: %w", path, err)
		}
	}
}

// Alone runs an operation that stops a replica to change its links, while no other one does so on this resource.
// Otherwise the second one would save switches that the first one has turned off and restore them, or change links of a
// disk that is open again.
func (s *Session) Alone(ctx context.Context, run func() error) error {
	return s.Exclusively(ctx, s.Res.Dir(), run)
}
