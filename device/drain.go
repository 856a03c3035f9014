package device

import (
	"context"
	"errors"
	"fmt"
)

// WriteBack returns when everything that was logged or replayed before the call is on the disk, flushed and
// checkpointed. Clients and replay go on meanwhile.
func (e *Engine) WriteBack(ctx context.Context) error {
	defer e.wb.force()()
	end := e.idx.End()
	var cause error
	err := e.rep.Await(ctx, func() (bool, error) {
		e.mu.Lock()
		defer e.mu.Unlock()
		cause = errors.Join(e.diskErr, e.journalErr)
		return !after(end, e.applied), nil
	})
	if err != nil {
		return errors.Join(fmt.Errorf("resource %s: writeback: %w", e.cfg.Resource, err), cause)
	}
	return nil
}

// Progress grows while writeback makes progress, and is 0 while it fails. So a caller can tell a slow disk from a
// broken one.
func (e *Engine) Progress() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.diskErr != nil || e.journalErr != nil {
		return 0
	}
	return e.idx.WrittenBack()
}

// DiskSize is the present size of the disk in bytes, or the last known one if it cannot be read.
func (e *Engine) DiskSize() int64 {
	e.disk.refresh()
	return e.disk.Size()
}
