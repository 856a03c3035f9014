package adm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"mars/internal/vfs"
)

// exclusive makes commands that stop a replica to change its links run one after the other on a resource. Otherwise the second one
// would save switches that the first one has turned off and restore them, or change links of a disk that is open again.
func exclusive(each func(context.Context, *job) error) func(context.Context, *job) error {
	return func(ctx context.Context, j *job) error {
		return j.exclusively(ctx, j.r.Dir(), func() error { return each(ctx, j) })
	}
}

// exclusively runs change while no other marsadm runs one in the same directory of the tree, so that the second of two conflicting
// commands reads what the first one has written. It locks the directory itself.
func (s *session) exclusively(ctx context.Context, dir string, change func() error) error {
	if s.opt.dryRun {
		return change()
	}
	path := filepath.Join(s.tree.Root(), dir)
	switch f, err := s.env.FS.OpenFile(path, os.O_RDONLY, 0); {
	case errors.Is(err, unix.EISDIR): // a file layer in memory: there is no other process
	case err != nil:
		return fmt.Errorf("lock %s: %w", path, err)
	default:
		defer f.Close()
		if err := s.lock(ctx, path, f); err != nil {
			return err
		}
	}
	if _, err := s.tree.Rescan(); err != nil {
		return err
	}
	return change()
}

// lock waits for an exclusive lock of an open file. The lock ends when the file is closed.
func (s *session) lock(ctx context.Context, path string, f vfs.File) error {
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
		if err := pause(ctx, s.env.Poll); err != nil {
			return fmt.Errorf("another marsadm is changing %s: %w", path, err)
		}
	}
}
