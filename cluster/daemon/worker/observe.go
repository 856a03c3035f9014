package worker

import "mars/cluster/model/remote"

// The node observes a worker through these methods. They need no round, and can be called from any goroutine.

// PublishUse publishes how many users the devices have now. A heartbeat vouches for that number.
func (w *Worker) PublishUse() {
	w.Devices.PublishUse()
	w.Remote.PublishUse()
}

// PublishNewDiskSize publishes the size of the disk if it has changed. It blocks while the disk hangs.
func (w *Worker) PublishNewDiskSize() { w.resizer.PublishNewDiskSize() }

// LogUse returns the size of the logs and the emergency limit in percent, as the last round has found them.
func (w *Worker) LogUse() (bytes, emergencyLimit int64) {
	return w.room.logBytes.Load(), w.room.emergencyLimit.Load()
}

// LogsRecovered reports whether the real end of the logs that this node has written is known.
func (w *Worker) LogsRecovered() bool { return w.own.Recovered() }

// NeedsPeers reports whether clients depend on the connections to the peers, for a lease or a remote attachment.
func (w *Worker) NeedsPeers() bool {
	return w.auto.Active() || remote.IsDisklessClient(w.Tree, w.Res, w.Node)
}

// Rounds returns how many rounds have begun.
func (w *Worker) Rounds() uint64 { return w.schedule.rounds.Load() }

// Idle reports whether the resource is idle, so that the worker only polls for changes.
func (w *Worker) Idle() bool { return w.schedule.idle.Load() != nil }
