package worker

import (
	"cmp"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/forward"
	"mars/device"
	"mars/device/kernel"
	"mars/internal/format/volume"
)

// writePath has the layers through which the requests for a resource pass.
type writePath struct {
	open    func(name string, eng *device.Engine, waiting *export.Inherited) (export.Exported, error) // the export of a volume
	route   *forward.Route
	guarded func(*device.Engine) device.Space // the engine as the route and remote clients may use it
}

// newWritePath joins the layers between the socket and the log. A write passes them in this order, each by Submit:
//
//  1. The export reads it from the socket or from ublk, and queues it behind the writes that it overlaps (request.Queue).
//  2. The export turns its offset in the volume into an address of the resource (device.NewVolumeBackend).
//  3. The route sends it to the primary if that is another node. Otherwise the writer lock checks that no other node
//     has the right to write.
//  4. The enforcer holds it back while the node is fenced, lacks its lease, or is too far ahead of its standbys.
//  5. The engine appends it to the log, or writes the disk in emergency mode (logging.Router, logfile.Writer).
//
// Writeback brings it from the log to the disk later. The write of a remote client arrives on the data port, and joins
// at the writer lock. The route and the lock outlast each engine, so a device stays open during a live handover.
func (w *Worker) newWritePath() writePath {
	route := &forward.Route{WriterLock: forward.NewWriterLock(w.Node, w.forwardTimeout(), w.Wake)}
	open := func(name string, eng *device.Engine, waiting *export.Inherited) (export.Exported, error) {
		cfg := device.ExportConfig{Resource: volume.DeviceName(w.Res, name), Volume: name, Clients: w.clients.Volume(name),
			Space: route, Engine: eng}
		return w.shared.Exports.Open(cfg, waiting)
	}
	guarded := func(eng *device.Engine) device.Space { return w.Fencing.Around(eng.Backend()) }
	return writePath{open: open, route: route, guarded: guarded}
}

// forwardTimeout returns forward.Config.Timeout.
func (w *Worker) forwardTimeout() time.Duration {
	return cmp.Or(w.cfg.NBDDeadTimeout, kernel.DefaultConfig().DeadConn)
}
