package resync

import (
	"fmt"
	"path/filepath"

	"mars/cluster/model/pool"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
)

// checkRoom refuses to copy further bytes to a new replica if the other disks of its pool need that space. It can be
// called from any goroutine.
func (s *Syncer) checkRoom(bytes int64) error {
	t := s.r.Links()
	replica, _ := schema.Placed.Of(s.res).Get(t).On(s.node)
	// A replica that was complete has its space already.
	if !replica.Added || !pool.Joined(t, s.res, replica) || schema.Allocated.Of(s.res, s.node).Exists(t) {
		return nil
	}
	state := schema.Pool.Of(s.node, replica.Pool).Get(t)
	if state.Kind == conf.DirPool { // of a thin pool, the published figure is about a second old
		if free, _, err := s.fs.FreeSpace(filepath.Dir(schema.Disk.Of(s.res, s.node).Get(t))); err == nil {
			state.Backing = free
		}
	}
	stopped := state.Reserve > 0 && state.Backing-bytes < state.Reserve
	if stopped != s.own.stopped.Read().V {
		s.own.stopped.Put(stopped)
	}
	if stopped {
		return fmt.Errorf("the other disks of the pool %s need its remaining space", replica.Pool)
	}
	return nil
}
