package cluster

import (
	"context"
	"path/filepath"
	"syscall"
	"time"

	"mars/cluster/fetch"
	"mars/cluster/space"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// inheritLevel begins with the level that this node has published last.
func (n *Node) inheritLevel() {
	if free, total, err := n.cfg.FS.FreeSpace(n.cfg.Root); err == nil { // else lookAtSpace reports it
		n.space.Inherit(int(schema.SpaceLevel.Of(n.cfg.Node).Get(n.tree)), free, total)
	}
}

// watchSpace checks the free space often, because a fast writer needs little time to fill it.
func (n *Node) watchSpace(ctx context.Context) {
	tick := time.NewTicker(n.cfg.SpaceInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-n.spaceDue:
		}
		n.lookAtSpace()
	}
}

// measureSpaceSoon makes watchSpace check the free space before its next period. It does not block.
func (n *Node) measureSpaceSoon() {
	select {
	case n.spaceDue <- struct{}{}:
	default:
	}
}

// lookAtSpace reads the free space, and wakes the resources that are affected by a change.
func (n *Node) lookAtSpace() {
	workers := n.allWorkers()
	n.snapshotRoom.Make(snapshotStores(workers)) // first, so that the space of snapshots causes no level
	free, total, err := n.cfg.FS.FreeSpace(n.cfg.Root)
	if err != nil {
		n.log.Error("cannot read free space", logkey.Root, n.cfg.Root, logkey.Err, err)
		return
	}
	if n.space.Exact(free, total) {
		free += n.allocatedAhead(workers)
	}
	level, was, changed := n.space.Look(free, total, time.Now())
	n.publishSpace(level, free, total)
	n.publishLogRoom(workers, free, total)
	if level != was {
		n.log.Warn("space on the file system of the logs", logkey.Root, n.cfg.Root, "level", level, "was", was, "free", free, "total", total)
	}
	for _, r := range changed {
		if w := n.worker(symlinktree.Resource(r)); w != nil {
			w.Wake()
		}
	}
	if n.cfg.Throttle.StartPercent == 0 || total == 0 {
		return // no engine throttles
	}
	for _, w := range workers {
		if eng := w.Engine(); eng != nil {
			eng.SetUsed(100 * float64(total-free) / float64(total))
		}
	}
}

// logsShort reports whether the space for logs is short; see pitr.Config.LogsShort. It becomes true before snapshots
// have to give their space back.
func (w *worker) logsShort() bool {
	w.n.lookAtSpace()
	st := w.n.space.State(string(w.Res), w.emergencyLimit())
	return st.Level >= space.LevelWarn || st.Near || st.Emergency
}

// emergencyLimit returns the emergency-limit of the resource in percent, 0 if it has none.
func (w *worker) emergencyLimit() int64 {
	if limit := schema.EmergencyLimit.Of(w.Res, w.Node).Get(w.Tree); limit >= 0 && limit <= 100 {
		return limit
	}
	return 0
}

// allocatedAhead returns how many bytes logs have allocated after their ends. Emergency mode frees them. If they
// counted as used, emergency mode would thereby end itself.
func (n *Node) allocatedAhead(workers []*worker) (sum int64) {
	for _, w := range workers {
		eng := w.Engine()
		if eng == nil {
			continue
		}
		st := eng.Status()
		if st.Mode != device.Logging {
			continue
		}
		info, err := n.cfg.FS.Lstat(filepath.Join(w.Dir(), st.Current.String()))
		if err != nil {
			continue
		}
		if sys, ok := info.Sys().(*syscall.Stat_t); ok {
			sum += max(0, sys.Blocks*512-st.LogEnd)
		}
	}
	return sum
}

func (n *Node) publishSpace(level int, free, total int64) {
	rest, all := n.cfg.Reserves.Rest(free, total)
	n.put(schema.SpaceLevel.Of(n.cfg.Node).To(int64(level)))
	n.put(schema.RestSpace.Of(n.cfg.Node).To(rest >> 30))
	n.put(schema.TotalSpace.Of(n.cfg.Node).To(all >> 30))
}

// publishInodes publishes how many inodes are in use. They do not count for the emergency levels: deleting logs frees
// none, because tombstones take their places, and emergency mode would only spoil the replicas.
func (n *Node) publishInodes() {
	if percent, known := vfs.UsedInodes(n.cfg.FS, n.cfg.Root); known && n.peers.TreeFault().Text == "" {
		n.put(schema.UsedInodes.Of(n.cfg.Node).To(percent))
	}
}

// mayFetch is called for each piece that a peer sends. It returns an error from level stop on.
func (n *Node) mayFetch(bytes int, stop int) error {
	level, look := n.space.Fetched(bytes)
	if look {
		n.lookAtSpace()
		level = n.space.State("", 0).Level
	}
	if level >= stop {
		return fetch.ErrSpace
	}
	return nil
}
