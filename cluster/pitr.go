package cluster

import (
	"context"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"

	"mars/cluster/internal/daemon/archiver"
	"mars/cluster/internal/daemon/pitr"
	"mars/cluster/internal/daemon/pitr/snapshots"
	"mars/cluster/internal/daemon/replica"
	"mars/cluster/internal/daemon/serve/devices"
	"mars/cluster/internal/model/buildtag"
	"mars/cluster/internal/model/growth"
	"mars/cluster/internal/model/message"
	"mars/cluster/internal/model/remote"
	"mars/cluster/internal/planning"
	"mars/cluster/internal/planning/pitrplan"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/symlinktree"
	"mars/transport"
)

// pitrPart connects point-in-time recovery with the role of this node and with its device.
type pitrPart struct {
	replica.NopPart
	resource
	pitr    *pitr.Controller
	devices *devices.Set
	step    *step
	alone   func() bool // no member can be promoted automatically
}

// Collect counts the users of a device for whose removal a rollback waits.
func (p pitrPart) Collect(_ *symlinktree.Snapshot, f *plan.Facts) {
	facts := &planning.PartsOf(f).Rewind
	facts.Wanted = p.pitr.WantsClosed()
	awaitsClose := f.Withheld && facts.Wanted
	if f.Busy != "" || !awaitsClose || !p.devices.Exported() {
		return
	}
	p.devices.Reserve(pitrplan.RewindReason)
	var now plan.Facts // counted again, because no client can connect any more
	p.devices.Facts(&now)
	facts.AwaitsClose = true
	facts.InUse = now.OpenCount > 0 || len(remote.Attachments(p.Links(), p.Res)) > 0
}

func (p pitrPart) Execute(_ *symlinktree.Snapshot, a plan.Action) (replica.Transition, bool) {
	switch a.(type) {
	case pitrplan.CloseDevice:
		return p.closeDevice, true
	case pitrplan.RefuseRewind:
		p.pitr.DeviceInUse()
		return nil, true
	}
	return nil, false
}

func (p pitrPart) closeDevice(context.Context) (apply func(), err error) {
	used, err := p.devices.Close()
	if used || err != nil {
		p.pitr.DeviceInUse()
		return nil, err
	}
	return p.devices.Closed, nil
}

// Finish tells the pitr.Controller whether a rollback may write.
func (p pitrPart) Finish(s *symlinktree.Snapshot, f *plan.Facts, _ message.Set) {
	primary := leads(s, p.Res, f)
	deviceGone := f.Withheld && p.step.name == "" && !p.devices.Exists()
	p.pitr.Round(pitr.Device{Primary: primary, Log: f.Current, Hidden: primary && deviceGone && p.alone()})
}

// listenFeed opens the socket through which a restore sends its data; see pitr.Config.ListenFeed.
func (w *worker) listenFeed() (net.Listener, error) {
	path := filepath.Join(w.cfg.NBDDir, string(w.Res)+".feed")                    // as long as the path of the device's socket
	if listen := w.cfg.Network.Listen; listen != nil && w.cfg.OpenExport != nil { // there is no directory of sockets
		return listen("unix", path)
	}
	if err := os.MkdirAll(w.cfg.NBDDir, 0o700); err != nil {
		return nil, err
	}
	_ = os.Remove(path) // of a killed marsd; Listen reports one that stays
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// atBarrier decides what happens when the disk reaches a barrier; see device.EngineConfig.AtMark.
func (w *worker) atBarrier(token string) (snapshot.Spec, bool) {
	if snapshot.IsRewindBarrier(token) {
		in := w.Intent()
		in.Attach = true // a detach also writes back
		return snapshot.Spec{}, snapshots.Refusal(in) == ""
	}
	if len(growth.LacksAtPosition(w.Links(), w.Res, w.Node)) > 0 {
		return snapshot.Spec{}, false // old data of a volume without a disk cannot be saved, which would drop all snapshots
	}
	return w.verify.AtBarrier(token)
}

// disownSnapshots drops all snapshots if an older release has run here. That release may have resynced a disk, and so
// written it without moving its position.
func (c *Config) disownSnapshots(s *symlinktree.Snapshot) error {
	if !buildtag.IsOlder(s, c.Node) {
		return nil
	}
	for _, r := range symlinktree.Resources(s) {
		if err := snapshot.Disown(c.FS, filepath.Join(c.Root, schema.MemberLocalDir.Of(r, c.Node).Path)); err != nil {
			return err
		}
	}
	return nil
}

var _ transport.PastSender = (*handler)(nil)

func (h *handler) SendPast(ctx context.Context, peer, resource string, query url.Values, out io.Writer) error {
	if w, err := h.resource(resource); err == nil && pitr.AsksPresent(query) {
		if _, opens := remote.AttachmentOn(h.n.tree, w.Res, peer); opens { // it can set a restore point without being a member
			return w.pitr.Serve(ctx, peer, query, out)
		}
	}
	w, err := h.content(peer, resource)
	if err != nil {
		return err
	}
	if query.Has(archiver.SuccessorKey) {
		return w.archiver.ServeSuccessor(peer, out)
	}
	return w.pitr.Serve(ctx, peer, query, out)
}
