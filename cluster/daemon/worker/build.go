package worker

import (
	"maps"
	"path/filepath"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/daemon/attach"
	"mars/cluster/daemon/autorole"
	"mars/cluster/daemon/diskless"
	"mars/cluster/daemon/export"
	"mars/cluster/daemon/fetch"
	"mars/cluster/daemon/logs"
	"mars/cluster/daemon/pitr"
	"mars/cluster/daemon/repair"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/resync"
	"mars/cluster/daemon/scrub"
	"mars/cluster/daemon/services"
	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/vfs"
	"mars/logfile"
	"mars/symlinktree"
)

// buildParts creates the parts of a resource, each after those that it uses.
func (w *Worker) buildParts() {
	leftVolumes, leftSnapshots := w.shared.Leftovers.Claim(w.Res)
	w.start.adopted = len(leftVolumes)+len(leftSnapshots) > 0
	w.buildDevices(leftVolumes)
	w.auto = w.newAutoPart()
	w.service = w.newServicePart()
	w.editSigns = scrub.NewEditSigns(w.Replica)
	w.openSnapshots(leftSnapshots)
	w.Freezer = &pitr.Freezer{Replica: w.Replica}
	w.buildLogs()
	w.buildDisk()
	w.syncMode = w.newSyncMode()
	w.checksums = w.newChecksumPart()
	w.Verifier = w.newVerifier()
	w.Replicas = w.newReplicas()
	w.changeTracking = resync.NewTracking(w.Replica, resync.TrackingConfig{
		Reserves: w.cfg.Reserves,
		Scan:     w.cfg.Scan,
		Retry:    replica.Backoff{Min: w.cfg.RetryMax, Max: MaxHoldoff},
	})
	w.Jobs = w.newJobRunner()
}

func (w *Worker) newBackoff() replica.Backoff {
	return replica.Backoff{Min: w.cfg.RetryMin, Max: w.cfg.RetryMax}
}

// buildDevices creates the devices, and the layers through which their requests pass.
func (w *Worker) buildDevices(leftVolumes map[string]export.Leftover) {
	if dir, ok := w.shared.Exports.SocketDir(); ok {
		w.Fencing.Fence.KeepIn(filepath.Join(dir, "."+string(w.Res)+".fenced"))
	}
	w.clients = w.shared.Exports.NewRegistry(w.Replica)
	path := w.newWritePath()
	w.Remote = w.newRemote(path, w.newBackoff())
	w.Devices = w.newDevices(path, leftVolumes)
	w.Remote.Devices = w.Devices
}

// buildLogs creates the parts that fetch, list and describe the logs.
func (w *Worker) buildLogs() {
	w.damagedEnd = &damagedEndPart{step: &w.step}
	w.Fetcher = fetch.New(w.ctx, w.Replica, fetch.Config{
		RetryMin: w.cfg.RetryMin, RetryMax: w.cfg.RetryMax, Scan: w.cfg.Scan,
		Peer: w.shared.Peers.Client, Alive: w.shared.Peers.Alive, Back: w.shared.Peers.ReconnectedSince,
		Room: w.shared.SpaceMonitor.MayFetch, Later: w.callLater, Cut: w.damagedEnd.note, Watcher: w.auto,
	})
	w.logs = logs.NewFiles(w.Replica, logs.FilesConfig{
		Fetcher: w.Fetcher, PageCache: w.shared.PageCache, Saver: w.shared.LogSaver,
		Now: w.cfg.Now, Scan: w.cfg.Scan, Retry: w.newBackoff(),
	})
	w.room = &roomPart{local: w.Replica, measure: w.shared.SpaceMonitor.MeasureSoon}
	w.ages = &logAges{resource: w.resource, peers: w.shared.Peers}
	w.versions = logs.NewVersions(w.Replica, w.Fetcher, w.cfg.Publish)
	w.own = logs.NewRecovery(w.Replica, w.versions)
}

// buildDisk creates the parts that check, fill and resize the disk.
func (w *Worker) buildDisk() {
	w.disk = attach.NewChecker(w.Replica, w.messages())
	w.switcher = logs.NewSwitcher(w.Replica, logs.SwitcherConfig{
		Versions: w.versions, Own: w.own, Fetcher: w.Fetcher, Clients: w.clients, Space: w.shared.Space,
		EmergencyHold: w.cfg.EmergencyHold, FinishAdoption: w.disk.FinishAdoption,
	})
	w.Syncer = resync.New(w.ctx, w.Replica, &w.limits.slots, resync.Config{
		RetryMin: w.cfg.RetryMin, RetryMax: w.cfg.RetryMax, Publish: w.cfg.Publish, Sizes: w.cfg.SyncSizes,
		Peer: w.shared.Peers.Client, Alive: w.shared.Peers.Alive, Later: w.callLater, Run: w.inRun, Idle: func() bool {
			return w.step.name == ""
		}, Next: w.wakeQueuedSyncs,
		CheckDisk: w.disk.CheckClosed, GivenUp: func() bool { return w.own.LastDiscarded() > 0 }, ForgetDoubts: w.forgetOldContent,
		Expect: w.Snapshots.ExpectResync,
	})
	w.preResync = resync.NewPreResyncKeeper(w.Replica, resync.PreResyncConfig{
		Storage: w.Snapshots, Open: w.disk.OpenWithoutEngine, ErrOtherDisk: attach.ErrOtherDisk,
		Tainted: w.own.HasDiscardedTail, ForgetMap: w.Syncer.ForgetMap,
	})
	w.resizer = &attach.Resizer{Replica: w.Replica, Devices: w.Devices, Syncer: w.Syncer, Snapshots: w.Snapshots.Store, Keeper: w.Keeper,
		Scan: w.cfg.Scan, Retry: w.newBackoff(), DiskRetry: w.newBackoff()}
}

func (w *Worker) newSyncMode() *syncModePart {
	return newSyncModePart(SyncModeConfig{
		Replica: w.Replica, Scan: w.cfg.Scan, Messages: w.messages(), SendReports: w.Fetcher.Report, EndKnown: w.own.EndKnown,
		ConfirmDurably: w.Fetcher.ConfirmDurably,
		HasOwnDevice:   func() bool { return w.Devices.Exists() && !w.Remote.IsDisklessClient() },
		LeasedMembers:  w.clients.LeasedMembers,
	})
}

// newDevices returns the devices of a resource; they are not open yet.
func (w *Worker) newDevices(path writePath, left map[string]export.Leftover) *export.DeviceSet {
	further := slices.DeleteFunc(slices.Sorted(maps.Keys(left)), func(name string) bool { return name == volume.First })
	return export.NewDeviceSet(w.Replica, w.Remote.Layout, func(name string) export.Config {
		dev := symlinktree.Resource(volume.DeviceName(w.Res, name))
		index, waiting := -1, (*export.Inherited)(nil)
		if l, ok := left[name]; ok {
			index, waiting = l.Index, l.Waiting
			delete(left, name) // a later volume of this name has nothing to take over
		}
		return export.Config{
			Block: w.cfg.BlockDevices, Fuse: w.cfg.FuseDevices, Space: path.route, ReadOnly: w.Remote.LooksReadOnly,
			Open: func(eng *device.Engine) (export.Exported, error) { return path.open(name, eng, waiting) },
			Left: index, Down: w.shared.Leftovers.LastAlive(), Inherited: waiting.Take, Waiting: waiting,
			Ends: w.Closing.Load, HandOver: w.shared.Leftovers.HandsOver, RetryMin: w.cfg.RetryMin, RetryMax: w.cfg.RetryMax,
			Give: func(list []nbd.Handed) { w.shared.Leftovers.KeepHanded(dev, list) },
		}
	}, further)
}

// newRemote returns the part for remote attachments.
func (w *Worker) newRemote(path writePath, retry replica.Backoff) *diskless.Part {
	socketDir, hasSockets := w.shared.Exports.SocketDir()
	cfg := diskless.Config{Route: path.route, Space: path.guarded,
		Replica: w.Replica, Clients: w.clients, Peer: w.shared.Peers.Client, Retry: retry,
		Lineage: func() *lineage.Tracker { return w.versions.Lineage }, Rotate: func(next logfile.Name) error { return w.switcher.Rotate(next) },
		MemoryFS: vfs.OS, Memory: socketDir, Timeout: w.forwardTimeout()}
	if !hasSockets {
		cfg.MemoryFS, cfg.Memory = w.FS, w.Path(schema.MemberLocalDir)
	}
	return diskless.New(cfg)
}

func (w *Worker) newAutoPart() *autorole.Part {
	return w.shared.Auto.NewPart(autorole.PartConfig{Replica: w.Replica,
		ID:        func() int64 { return w.held.Resource },
		HasDevice: func() bool { return w.Devices.Exists() && !schema.Opened.Of(w.Res, w.Node).Exists(w.Tree) },
		Apply: func(batch []change.Op) error {
			return w.shared.Node.ApplyFailover(w.Res, w.Log, batch)
		}})
}

func (w *Worker) newServicePart() *services.Part {
	return services.NewPart(services.PartConfig{
		Replica: w.Replica, Host: w.shared.Services, Devices: w.Devices, Exclude: w.clients.Exclude,
		RestartLease: w.auto.RestartLease, EndRestart: func() { w.shared.Auto.EndRestart(w.Res) },
	})
}

// newReplicas connects the reads from replicas with this node.
func (w *Worker) newReplicas() *repair.Replicas {
	return repair.NewReplicas(w.Replica, repair.ReplicasConfig{
		Peer: w.shared.Peers.Client, Alive: w.shared.Peers.Alive, Retry: w.cfg.RetryMin,
		GivenUp:      func() bool { return w.own.LastDiscarded() > 0 },
		RepairedFile: w.Path(schema.HealedFile),
	})
}
