package worker

import (
	"iter"
	"net"
	"path/filepath"

	"mars/cluster/daemon/archiver"
	"mars/cluster/daemon/export"
	"mars/cluster/daemon/pitr"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/plan"
	"mars/device/nbd"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/linux"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// pitrTimeoutScans is pitr.Config.Timeout in multiples of Config.Scan.
const pitrTimeoutScans = 30

// openSnapshots opens the store of the resource's snapshots, and creates their Keeper. Both stay while the disk is
// detached.
func (w *Worker) openSnapshots(left map[schema.SnapshotPart]export.Leftover) {
	changed := make(chan struct{}, 1)
	cfg := snapshot.Config{
		StateDir: w.Path(schema.MemberLocalDir), Now: w.cfg.Now, Uptime: linux.Uptime,
		Changed: func() { w.Wake(); wait.TrySend(changed) },
	}
	if w.cfg.SnapshotDir != "" {
		cfg.DataDir = filepath.Join(w.cfg.SnapshotDir, string(w.Res)+"."+w.Node) // no name has a dot
	}
	cfg.Spare = func(at logfile.Position, off int64) iter.Seq[[]byte] { return w.PITR.Spare(at, off) }
	w.Snapshots = snapshots.OpenStorage(w.Replica, w.shared.SnapshotRoom, cfg)
	w.PITR = pitr.New(w.Replica, pitr.Config{
		Store: w.Snapshots.Store, Now: w.cfg.Now, Peer: w.shared.Peers.Client, Alive: w.shared.Peers.Alive,
		Poll: w.cfg.Scan, Timeout: pitrTimeoutScans * w.cfg.Scan, Ends: w.Closing.Load,
		Room: w.Snapshots.CheckRoom, LogsShort: w.logsShort, ReadRate: w.limits.verifiers.Share, Transfers: w.limits.transfers,
		BeforeRewind: w.clients.NewEpoch, Fenced: w.Fencing.Fenced, AwaitStandbys: w.Fencing.AwaitConfirmed,
		ListenFeed: func() (net.Listener, error) { return w.shared.Exports.ListenFeed(w.Res) },
		Other: func(r symlinktree.Resource) *pitr.Controller {
			if other := w.siblings.Get(r); other != nil && other.Engine() != nil {
				return other.PITR
			}
			return nil
		},
	})
	w.Archiver = archiver.New(w.Replica, archiver.Config{
		Store: w.Snapshots.Store, PITR: w.PITR, Now: w.cfg.Now, Peer: w.shared.Peers.Client,
		Poll: w.cfg.Scan, SecretDir: w.cfg.SecretDir,
		Turns: w.limits.archiveTurns, FirstImages: w.limits.firstImages, ReadRate: w.limits.verifiers.Share,
	})
	w.policyController = &archiver.PolicyController{
		Replica: w.Replica, Storage: w.Snapshots, Archiver: w.Archiver, Silences: w.shared.Peers.Silences, Scan: w.cfg.Scan,
	}
	w.Keeper = snapshots.New(w.Replica, snapshots.Config{
		Store: w.Snapshots.Store, Changed: changed, OpenRecoveryWindow: w.PITR.Open, Poll: w.cfg.Scan, Lease: symlinktree.HoldLease,
		Open: w.shared.Exports.SnapshotOpener(w.clients), Block: w.cfg.BlockDevices, Fuse: w.cfg.FuseDevices,
		Leftovers: left, Down: w.shared.Leftovers.LastAlive(), Ends: w.Closing.Load, HandOver: w.shared.Leftovers.HandsOver,
		Give: func(name string, parts []nbd.Handed) {
			w.shared.Leftovers.KeepHanded(symlinktree.Resource(name), parts)
		},
	})
}

func (w *Worker) closeSnapshots() {
	w.closeRequests()
	if !w.shared.Node.Abandoned() {
		w.Jobs.WriteFinalAnswers()
	}
	w.Archiver.Close()
	if err := w.Snapshots.Close(); err != nil {
		w.Log.Error("cannot close the snapshots", logkey.Err, err)
	}
}

// doubtProof withdraws the result of the last scrub, which applies to the former content, after a disk was accepted
// without a comparison.
func (w *Worker) doubtProof(s *symlinktree.Snapshot, adopted bool) error {
	if adopted {
		return w.Verifier.Doubt(w.Tree.Clock().Now())
	}
	if faked := schema.Faked.Of(w.Res, w.Node).Read(s); faked.V.All {
		return w.Verifier.Doubt(faked.Stamp)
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
