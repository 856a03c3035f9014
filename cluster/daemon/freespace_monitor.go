package daemon

import (
	"context"
	"log/slog"
	"path/filepath"
	"syscall"
	"time"

	"mars/cluster/daemon/fetch"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/daemon/worker"
	"mars/cluster/model/space"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// This file measures the free space of the file system of the logs. It publishes the result, and wakes the resources
// that have to react to it. Package space decides what a measurement means.

// SpaceMonitorConfig has the file system that is measured, and the parts that use its space.
type SpaceMonitorConfig struct {
	Node      string
	Root      string
	FS        vfs.FS
	Tree      *symlinktree.Tree
	Log       *slog.Logger
	Interval  time.Duration // between two measurements
	Reserves  space.Reserves
	Throttles bool // the engines slow writes down while the file system fills

	Space        *space.Watch
	SnapshotRoom *snapshots.Room
	Workers      *worker.Set
}

// SpaceMonitor measures the space for all resources of a node. Its methods can be called from any goroutine.
type SpaceMonitor struct {
	cfg SpaceMonitorConfig
	due chan struct{} // see MeasureSoon
}

// NewSpaceMonitor returns a SpaceMonitor that has not measured yet.
func NewSpaceMonitor(cfg SpaceMonitorConfig) *SpaceMonitor {
	return &SpaceMonitor{cfg: cfg, due: make(chan struct{}, 1)}
}

// InheritLevel begins with the level that this node has published last.
func (m *SpaceMonitor) InheritLevel() {
	if free, total, err := m.cfg.FS.FreeSpace(m.cfg.Root); err == nil { // else Measure reports it
		m.cfg.Space.Inherit(int(schema.SpaceLevel.Of(m.cfg.Node).Get(m.cfg.Tree)), free, total)
	}
}

// Run checks the free space often, because a fast writer needs little time to fill it.
func (m *SpaceMonitor) Run(ctx context.Context) {
	tick := time.NewTicker(m.cfg.Interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-m.due:
		}
		m.Measure()
	}
}

// MeasureSoon makes Run check the free space before its next period. It does not block.
func (m *SpaceMonitor) MeasureSoon() {
	select {
	case m.due <- struct{}{}:
	default:
	}
}

// Measure reads the free space, and wakes the resources that are affected by a change.
func (m *SpaceMonitor) Measure() {
	workers := m.cfg.Workers.All()
	m.cfg.SnapshotRoom.Make(snapshotStores(workers)) // first, so that the space of snapshots causes no level
	free, total, err := m.cfg.FS.FreeSpace(m.cfg.Root)
	if err != nil {
		m.cfg.Log.Error("cannot read free space", logkey.Root, m.cfg.Root, logkey.Err, err)
		return
	}
	if m.cfg.Space.Exact(free, total) {
		free += m.AllocatedAhead(workers)
	}
	level, was, changed := m.cfg.Space.Look(free, total, time.Now())
	m.publishSpace(level, free, total)
	m.publishLogRoom(workers, free, total)
	if level != was {
		m.cfg.Log.Warn("space on the file system of the logs", logkey.Root, m.cfg.Root, "level", level, "was", was, "free", free, "total", total)
	}
	for _, r := range changed {
		if w := m.cfg.Workers.Get(symlinktree.Resource(r)); w != nil {
			w.Wake()
		}
	}
	m.throttle(workers, free, total)
}

// throttle tells each engine from when on it has to slow its writers down.
func (m *SpaceMonitor) throttle(workers []*worker.Worker, free, total int64) {
	if total == 0 {
		return
	}
	backlogs := m.measureBacklogs(workers, total)
	measured := space.LogRoom{Free: free, Total: total, Reserves: m.cfg.Reserves}
	for _, w := range workers {
		eng := w.Engine()
		if eng == nil {
			continue
		}
		_, emergencyLimit := w.LogUse()
		backlogs.Spare = measured.Spare(emergencyLimit)
		eng.LimitBacklog(backlogs.Limit())
		if m.cfg.Throttles {
			eng.SetUsed(100 * float64(total-free) / float64(total))
		}
	}
}

// measureBacklogs adds up the logs of all resources, and what their disks lack of them.
func (m *SpaceMonitor) measureBacklogs(workers []*worker.Worker, total int64) space.Backlogs {
	backlogs := space.Backlogs{Total: total}
	for _, w := range workers {
		logs, _ := w.LogUse()
		backlogs.Logs += logs
		if eng := w.Engine(); eng != nil {
			backlogs.Backlog += eng.Backlog()
		}
	}
	if backlogs.Backlog > 0 { // an idle node need not look at its snapshots
		backlogs.Yielding = m.cfg.SnapshotRoom.Yielding()
	}
	return backlogs
}

// AllocatedAhead returns how many bytes logs have allocated after their ends. Emergency mode frees them. If they
// counted as used, emergency mode would thereby end itself.
func (m *SpaceMonitor) AllocatedAhead(workers []*worker.Worker) (sum int64) {
	for _, w := range workers {
		eng := w.Engine()
		if eng == nil {
			continue
		}
		st := eng.Status()
		if st.Mode != device.Logging {
			continue
		}
		info, err := m.cfg.FS.Lstat(filepath.Join(w.Dir(), st.Current.String()))
		if err != nil {
			continue
		}
		if sys, ok := info.Sys().(*syscall.Stat_t); ok {
			sum += max(0, sys.Blocks*512-st.LogEnd)
		}
	}
	return sum
}

func (m *SpaceMonitor) publishSpace(level int, free, total int64) {
	rest, all := m.cfg.Reserves.Rest(free, total)
	m.put(schema.SpaceLevel.Of(m.cfg.Node).To(int64(level)))
	m.put(schema.RestSpace.Of(m.cfg.Node).To(rest >> 30))
	m.put(schema.TotalSpace.Of(m.cfg.Node).To(all >> 30))
}

// MayFetch is called for each piece that a peer sends. It returns an error from level stop on.
func (m *SpaceMonitor) MayFetch(bytes int, stop int) error {
	level, look := m.cfg.Space.Fetched(bytes)
	if look {
		m.Measure()
		level = m.cfg.Space.State("", 0).Level
	}
	if level >= stop {
		return fetch.ErrSpace
	}
	return nil
}

// publishLogRoom publishes how much room this node has for logs.
func (m *SpaceMonitor) publishLogRoom(workers []*worker.Worker, free, total int64) {
	state := m.cfg.Space.State("", 0)
	measured := space.LogRoom{Free: free, Total: total, Resources: len(workers), Reserves: m.cfg.Reserves,
		Low: state.Level >= space.LevelWarn || state.Near}
	for _, w := range workers {
		bytes, emergencyLimit := w.LogUse()
		measured.Logs += bytes
		measured.EmergencyLimit = max(measured.EmergencyLimit, emergencyLimit)
	}
	link := schema.LogRoom.Of(m.cfg.Node)
	m.put(link.To(measured.Room(link.Get(m.cfg.Tree))))
}

// snapshotStores returns the stores that have snapshots.
func snapshotStores(workers []*worker.Worker) (list []*snapshot.Store) {
	for _, w := range workers {
		if _, has := snapshot.Oldest(w.Snapshots.Store); has {
			list = append(list, w.Snapshots.Store)
		}
	}
	return list
}

func (m *SpaceMonitor) put(path, value string) { replica.Put(m.cfg.Tree, m.cfg.Log, path, value) }
