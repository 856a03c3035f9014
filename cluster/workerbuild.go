package cluster

import (
	"maps"
	"math"
	"path/filepath"

	"mars/cluster/fetch"
	"mars/cluster/fullsync"
	"mars/cluster/internal/daemon/changetracking"
	"mars/cluster/internal/daemon/pitr"
	"mars/cluster/internal/daemon/pitr/snapshots"
	"mars/cluster/internal/daemon/preresync"
	"mars/cluster/internal/daemon/resizer"
	"mars/cluster/internal/daemon/serve/syncmode"
	"mars/cluster/internal/daemon/verifier"
	"mars/cluster/local"
	"mars/symlinktree"
)

// buildParts creates the parts of a resource, each after those that it uses. The caller holds Node.mu.
func (w *worker) buildParts() {
	leftVolumes, leftSnapshots := w.n.leftDevices(w.Res)
	maps.DeleteFunc(w.n.leftover, func(dev symlinktree.Resource, _ int) bool {
		of, _ := snapshots.PartOf(string(dev))
		return of == w.Res // a later worker must not get the index, which another device can have by then
	})
	w.buildDevices(leftVolumes)
	w.auto = w.newAutoPart()
	w.service = w.newServicePart()
	w.scrubSums = verifier.NewScrubSums(w.Replica, w.n.peers)
	w.openSnapshots(leftSnapshots)
	w.freeze = &pitr.Freezer{Replica: w.Replica}
	w.buildLogs()
	w.buildDisk()
	w.syncMode = w.newSyncMode()
	w.verify = w.newVerifier()
	w.replicas = w.newReplicas()
	w.changeTracking = changetracking.New(w.Local, changetracking.Config{
		Reserves: w.cfg.Reserves,
		Scan:     w.cfg.Scan,
		Retry:    local.Backoff{Min: w.cfg.RetryMax, Max: maxHoldoff},
	})
	w.jobs = w.newJobRunner()
}

func (w *worker) newBackoff() local.Backoff {
	return local.Backoff{Min: w.cfg.RetryMin, Max: w.cfg.RetryMax}
}

// buildDevices creates the devices, and the layers through which their requests pass.
func (w *worker) buildDevices(leftVolumes map[string]snapshots.Leftover) {
	n := w.n
	if n.cfg.OpenExport == nil { // else there is no directory of sockets
		w.Fencing.Fence.KeepIn(filepath.Join(n.cfg.NBDDir, "."+string(w.Res)+".fenced"))
	}
	w.clients = n.exports.newRegistry(w.Replica)
	w.remote = w.newRemote(w.newBackoff())
	w.device = n.newDevices(w, leftVolumes)
	w.remote.Devices = w.device
}

// buildLogs creates the parts that fetch, list and describe the logs.
func (w *worker) buildLogs() {
	n := w.n
	w.damagedEnd = &damagedEndPart{step: &w.step}
	w.fetch = fetch.New(w.ctx, w.Replica, fetch.Config{
		RetryMin: n.cfg.RetryMin, RetryMax: n.cfg.RetryMax, Scan: n.cfg.Scan,
		Peer: n.peers.Client, Alive: n.peers.Alive, Back: n.peers.ReconnectedSince, Room: n.mayFetch, Later: w.callLater,
		Cut: w.damagedEnd.note, Watcher: w.auto,
	})
	w.logs = &logFiles{resource: w.resource, fetch: w.fetch, pageCache: n.pageCache, rewriteRetry: w.newBackoff()}
	w.room = &roomPart{local: w.Local, measure: n.measureSpaceSoon}
	w.ages = &logAges{resource: w.resource, peers: n.peers}
	w.versions = &versionLinks{resource: w.resource, fetch: w.fetch}
	w.own = &ownLogs{resource: w.resource, versions: w.versions}
}

// buildDisk creates the parts that check, fill and resize the disk.
func (w *worker) buildDisk() {
	n := w.n
	fault := w.messages().Current(msgDisk) // published before marsd was restarted
	w.disk = &checkedDisk{resource: w.resource, lostFrom: math.MaxInt64, fault: diskFault{msg: fault.Message, at: fault.Lamport}}
	w.disk.setIncomplete = func(incomplete bool) error { return w.n.merger.SetIncomplete(w.Res, incomplete) }
	w.switcher = &switcher{resource: w.resource, versions: w.versions, own: w.own, disk: w.disk,
		fetch: w.fetch, clients: w.clients, space: n.space}
	w.sync = fullsync.New(w.ctx, w.Replica, &n.slots, fullsync.Config{
		RetryMin: n.cfg.RetryMin, RetryMax: n.cfg.RetryMax, Publish: n.cfg.Publish, Sizes: n.cfg.SyncSizes,
		Peer: n.peers.Client, Alive: n.peers.Alive, Later: w.callLater, Run: w.inRun, Idle: func() bool {
			return w.step.name == ""
		}, Next: n.wakeQueuedSyncs,
		CheckDisk: w.disk.checkClosed, GivenUp: func() bool { return w.own.lastDiscarded() > 0 }, ForgetDoubts: w.forgetOldContent,
	})
	w.preResync = preresync.New(w.Local, preresync.Config{
		Storage: w.snapshots, Open: w.disk.openWithoutEngine, ErrOtherDisk: errOtherDisk,
		Tainted: w.own.hasDiscardedTail, ForgetMap: w.sync.ForgetMap,
	})
	w.resizer = &resizer.Resizer{Local: w.Local, Devices: w.device, Syncer: w.sync, Snapshots: w.snapshots.Store, Keeper: w.keeper,
		Scan: n.cfg.Scan, Retry: w.newBackoff(), DiskRetry: w.newBackoff()}
}

func (w *worker) newSyncMode() *syncmode.Part {
	return syncmode.New(syncmode.Config{
		Local: w.Local, Scan: w.cfg.Scan, Messages: w.messages(), SendReports: w.fetch.Report, EndKnown: w.own.endKnown,
		HasOwnDevice:  func() bool { return w.device.Exists() && !w.remote.IsDisklessClient() },
		LeasedMembers: w.clients.LeasedMembers,
	})
}
