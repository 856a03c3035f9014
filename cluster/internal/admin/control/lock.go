package control

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// Exclusively calls run while no other marsadm runs one in the same directory of the tree, so that the second of two conflicting
// commands reads what the first one has written. It locks the directory itself.
func (s *Session) Exclusively(ctx context.Context, dir string, run func() error) error {
	if s.DryRun {
		return run()
	}
	path := filepath.Join(s.Tree.Root(), dir)
	for {
		unlock, err := vfs.TryLock(s.Env.FS, path)
		if err == nil {
			defer unlock()
			break
		} else if !errors.Is(err, vfs.ErrLocked) {
			return fmt.Errorf("lock %s: %w", path, err)
		}
		if err := wait.Sleep(ctx, s.Env.Poll); err != nil {
			return fmt.Errorf("another marsadm is changing %s: %w", path, err)
		}
	}
	if _, err := s.Tree.Rescan(); err != nil {
		return err
	}
	return run()
}

// Alone runs an operation that stops a replica to change its links, while no other one does so on this resource.
// Otherwise the second one would save switches that the first one has turned off and restore them, or change links of a
// disk that is open again.
func (s *Session) Alone(ctx context.Context, run func() error) error {
	return s.Exclusively(ctx, s.Res.Dir(), run)
}
