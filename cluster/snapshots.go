package cluster

import (
	"errors"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"time"

	"mars/cluster/internal/daemon/archiver"
	"mars/cluster/internal/daemon/pitr"
	"mars/cluster/internal/daemon/pitr/snapshots"
	"mars/cluster/internal/daemon/policyctl"
	"mars/cluster/internal/daemon/serve/clients"
	"mars/cluster/internal/daemon/serve/inherited"
	"mars/cluster/plan"
	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/internal/sys/uptime"
	"mars/internal/sys/vfs"
	"mars/internal/sys/vfs/timedfs"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// pitrTimeoutScans is pitr.Config.Timeout in multiples of Config.Scan.
const pitrTimeoutScans = 30

// openSnapshots opens the store of the resource's snapshots, and creates their Keeper. Both stay while the disk is
// detached.
func (w *worker) openSnapshots(left map[schema.SnapshotPart]snapshots.Leftover) {
	n, changed := w.n, make(chan struct{}, 1)
	cfg := snapshot.Config{
		StateDir: w.Path(schema.MemberLocalDir), Now: n.cfg.Now, Uptime: uptime.Now,
		Changed: func() { w.Wake(); wait.TrySend(changed) },
	}
	if n.cfg.SnapshotDir != "" {
		cfg.DataDir = filepath.Join(n.cfg.SnapshotDir, string(w.Res)+"."+w.Node) // no name has a dot
	}
	cfg.Spare = func(at logfile.Position, off int64) iter.Seq[[]byte] { return w.pitr.Spare(at, off) }
	w.snapshots = snapshots.OpenStorage(w.Replica, n.snapshotRoom, cfg)
	w.pitr = pitr.New(w.Replica, pitr.Config{
		Store: w.snapshots.Store, Now: n.cfg.Now, Peer: n.peers.Client, Alive: n.peers.Alive, BeforeRewind: w.clients.NewEpoch,
		Room: w.snapshots.CheckRoom, ReadRate: n.verifiers.Share, Poll: n.cfg.Scan, Timeout: pitrTimeoutScans * n.cfg.Scan,
		Transfers: n.transfers, LogsShort: w.logsShort, Ends: w.Closing.Load, ListenFeed: w.listenFeed, Fenced: w.Fencing.Fenced,
		AwaitStandbys: w.Fencing.AwaitConfirmed, ScrubSums: w.scrubSums,
		Other: func(r symlinktree.Resource) *pitr.Controller {
			if other := n.worker(r); other != nil && other.Engine() != nil {
				return other.pitr
			}
			return nil
		},
	})
	w.archiver = archiver.New(w.Replica, archiver.Config{
		Store: w.snapshots.Store, PITR: w.pitr, Now: n.cfg.Now, Peer: n.peers.Client, Turns: n.archiveTurns, Poll: n.cfg.Scan,
		SecretDir: filepath.Dir(n.cfg.SecretFile), ReadRate: n.verifiers.Share, FirstImages: n.firstImages, ScrubSums: w.scrubSums,
	})
	w.policyController = &policyctl.Controller{Local: w.Local, Storage: w.snapshots, Archiver: w.archiver, Silences: n.peers.Silences, Scan: n.cfg.Scan}
	w.keeper = snapshots.New(w.Replica, snapshots.Config{
		OpenRecoveryWindow: w.pitr.Open,
		Store:              w.snapshots.Store, Changed: changed, Open: n.exports.snapshotOpener(w.clients), Block: n.cfg.BlockDevices, Fuse: n.cfg.FuseDevices,
		Leftovers: left, Down: n.lastAlive,
		Ends: w.Closing.Load, HandOver: n.handsOver.Load, Give: func(name string, parts []nbd.Handed) {
			n.keepHanded(symlinktree.Resource(name), parts)
		},
		Poll: n.cfg.Scan, Lease: symlinktree.HoldLease,
	})
}

// snapshotOpener returns snapshots.Config.Open.
func (x *exports) snapshotOpener(
	registry *clients.Registry,
) func(*device.Engine, *snapshot.Snapshot, string, string, *inherited.Device) (*device.Export, error) {
	if x == nil || x.openExport != nil {
		return nil
	}
	return func(eng *device.Engine, s *snapshot.Snapshot, name, volume string, waiting *inherited.Device) (*device.Export, error) {
		return x.serve(device.ExportConfig{Engine: eng, Snapshot: s, Resource: name, Volume: volume, Clients: registry.Snapshot(name)}, waiting)
	}
}

// snapshotSockets returns the names of the exports of snapshots that have a socket.
func (x *exports) snapshotSockets() (names []symlinktree.Resource) {
	entries, _ := os.ReadDir(x.dir) // it is missing before the first export
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), filepath.Ext(e.Name()))
		if _, snap := snapshots.SplitDeviceName(name); snap != "" && e.Type() == fs.ModeSocket {
			names = append(names, symlinktree.Resource(name))
		}
	}
	return names
}

func (w *worker) closeSnapshots() {
	w.closeRequests()
	if !w.n.abandoned.Load() {
		w.jobs.WriteFinalAnswers()
	}
	w.archiver.Close()
	if err := w.snapshots.Close(); err != nil {
		w.Log.Error("cannot close the snapshots", logkey.Err, err)
	}
}

// snapshotStores returns the stores that have snapshots.
func snapshotStores(workers []*worker) (list []*snapshot.Store) {
	for _, w := range workers {
		if _, has := snapshot.Oldest(w.snapshots.Store); has {
			list = append(list, w.snapshots.Store)
		}
	}
	return list
}

// doubtProof withdraws the result of the last scrub, which applies to the former content, after a disk was accepted
// without a comparison.
func (w *worker) doubtProof(s *symlinktree.Snapshot, adopted bool) error {
	if adopted {
		return w.verify.Doubt(w.Tree.Clock().Now())
	}
	if faked := schema.Faked.Of(w.Res, w.Node).Read(s); faked.V.All {
		return w.verify.Doubt(faked.Stamp)
	}
	return nil
}

// hasLeftSnapshots reports whether this node has left a resource, and still has snapshots of it. That happens when it
// leaves while marsd does not run.
func (c *Config) hasLeftSnapshots(s *symlinktree.Snapshot, r symlinktree.Resource) bool {
	if !plan.HasLeft(s, r, c.Node) {
		return false
	}
	_, err := c.FS.Lstat(filepath.Join(c.Root, schema.SnapshotCatalog.Of(r, c.Node).Path))
	return err == nil
}

// checkSnapshotDir returns an error for a SnapshotDir that cannot work. The directory need not exist yet: a missing
// mount must not keep marsd from replicating.
func (c *Config) checkSnapshotDir() error {
	switch rel, _ := filepath.Rel(c.Root, c.SnapshotDir); {
	case c.SnapshotDir == "":
	case !filepath.IsAbs(c.SnapshotDir):
		return errors.New("it is not an absolute path")
	case filepath.IsLocal(rel):
		return errors.New("it is inside the root, where snapshots are without this setting")
	}
	return nil
}

// roomTimeout limits the wait for the free space of SnapshotDir. Without an answer the space counts as sufficient.
const roomTimeout = 5 * time.Second

// roomFS returns the file layer that tells the free space for snapshots.
func (c *Config) roomFS() vfs.FS {
	if c.SnapshotDir == "" {
		return c.FS
	}
	return timedfs.New(c.FS, c.SnapshotDir, roomTimeout, func() bool { return true })
}
