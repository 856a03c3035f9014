package daemon

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"mars/cluster/daemon/peers"
	"mars/cluster/daemon/worker"
	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// The code in rootwatch*.go holds the lock of the root directory, and notices when the file system of that directory
// fails or hangs. It fences the resources whose primary role moves away during such a fault.

const (
	// RootWriteLimit is how long the links of a heartbeat may take. Peers learn of a hang before they take the node for dead.
	RootWriteLimit = 7 * time.Second
	// probeInterval is the time between two syncs by Probe.
	probeInterval = 10 * time.Second
)

// RootWatchConfig has the root of a node, and the parts that a fault of it concerns.
type RootWatchConfig struct {
	Root         string
	FS           vfs.FS
	Log          *slog.Logger
	DiskDeadline time.Duration // see cluster.Config
	Poll         time.Duration // how often FenceDuringFaults looks for a fault

	Peers   *peers.Set // it stores the present fault, and tells the other nodes of it
	Workers *worker.Set
	Spawn   func(func()) // starts a goroutine for which the node waits when it stops
}

// RootWatch owns the lock of the root, and keeps blocked system calls from stopping the heartbeat.
type RootWatch struct {
	cfg  RootWatchConfig
	lock *rootLock

	links, rootSync wait.CallTimeout
}

// OpenRootWatch locks the root. It fails if another marsd runs there.
func OpenRootWatch(cfg RootWatchConfig) (*RootWatch, error) {
	lock, err := lockRoot(cfg.FS, cfg.Root)
	if err != nil {
		return nil, err
	}
	return &RootWatch{cfg: cfg, lock: lock}, nil
}

// Close releases the lock, unless the root hangs.
func (rw *RootWatch) Close() { rw.links.Do(RootWriteLimit, rw.lock.close) }

// WriteLinks calls write, and waits for it at most for RootWriteLimit. It reports whether write has returned.
func (rw *RootWatch) WriteLinks(write func()) bool { return rw.links.Do(RootWriteLimit, write) }

// Hangs reports whether a write of links or a probe is overdue.
func (rw *RootWatch) Hangs() bool { return rw.links.Stuck() || rw.rootSync.Stuck() }

// ProbeHangs reports whether the disk of the root has not answered a probe within Deadline.
func (rw *RootWatch) ProbeHangs() bool { return rw.rootSync.Stuck() }

// Deadline returns after how long without an answer the root hangs, and is not only slow.
func (rw *RootWatch) Deadline() time.Duration {
	return max(RootWriteLimit, cmp.Or(rw.cfg.DiskDeadline, device.DefaultEngineConfig().DiskDeadline))
}

// Probe syncs a file of the root periodically: the page cache takes links long after the disk has stopped.
func (rw *RootWatch) Probe(ctx context.Context) {
	if rw.lock.boot == "" {
		return // not a real file system
	}
	for wait.Sleep(ctx, probeInterval) == nil {
		rw.rootSync.Do(rw.Deadline(), rw.lock.sync)
	}
}

// Fails reports whether the root fails or hangs, and is not only slow.
func (rw *RootWatch) Fails() bool {
	fault := rw.cfg.Peers.TreeFault()
	return fault.Text != "" && fault.Reason.Code != message.TreeSlow
}

// Measure returns which peers are unreachable now, and why the tree cannot be written.
func (rw *RootWatch) Measure() status.Measured {
	return status.Measured{Silent: rw.cfg.Peers.Silences(), TreeFault: rw.cfg.Peers.TreeFault()}
}

// PublishSilence tells marsadm which peers are unreachable, and why the tree cannot be written. Stamps cannot show that
// a peer is unreachable after a clock was ahead: they do not advance until real time has reached them.
func (rw *RootWatch) PublishSilence() {
	m := rw.Measure()
	if repaired, err := rw.lock.repair(rw.cfg.FS, rw.cfg.Root); repaired {
		rw.cfg.Log.Warn("another program has removed the lock file: created it again", logkey.Path, schema.LockFile.Path)
	} else if err != nil {
		rw.cfg.Log.Debug("cannot create the lock file again", logkey.Err, err)
	}
	if err := rw.lock.write(m); err != nil {
		rw.cfg.Log.Debug("cannot write into the lock file", logkey.Err, err) // marsadm then falls back to stamps
	}
}
