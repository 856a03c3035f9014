package daemon

import (
	"context"
	"fmt"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/transport"
)

// OpenLog subscribes a member to a log.
func (h *DataPort) OpenLog(_ context.Context, peer, resource, log string) (transport.LogSource, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, err
	}
	name, err := logfile.ParseName(log)
	if err != nil {
		return nil, err
	}
	source, err := h.openLog(w, name)
	if err != nil {
		return nil, err
	}
	urgent := func() bool { return schema.SyncMode.Of(w.Res).Get(h.cfg.Tree).Members > 0 }
	return memberLog{
		LogSource: &pacedLog{LogSource: source, urgent: urgent},
		served:    source,
		urgent:    urgent,
		check:     func() error { return h.checkReader(peer, w.Res) },
	}, nil
}

// memberLog ends a subscription as soon as its reader is no member any more.
type memberLog struct {
	transport.LogSource
	served *servedLog
	urgent func() bool
	check  func() error
}

// Awaited lets the log go first on a saturated network while a FLUSH waits for it.
func (l memberLog) Awaited() bool { return l.urgent() }

// Lend lets the transport send recent bytes from where they are.
func (l memberLog) Lend(off int64, n int) (p []byte, done func()) {
	if l.check() != nil {
		return nil, nil // ReadAt reports it
	}
	return l.served.lend(off, n)
}

func (l memberLog) ReadAt(p []byte, off int64) (int, error) {
	if err := l.check(); err != nil {
		return 0, err
	}
	return l.LogSource.ReadAt(p, off)
}

// Received handles the report of a member that its copy of a log has length bytes.
func (h *DataPort) Received(_ context.Context, peer, resource, log string, length int64) error {
	w, err := h.resource(resource)
	if err != nil {
		return err
	}
	name, err := logfile.ParseName(log)
	if err != nil {
		return err
	}
	eng := w.Engine()
	if !trust.MayRead(w.Links(), w.Res, peer) || eng == nil {
		// The membership or the engine may appear shortly: ErrBusy makes the member repeat its report.
		return fmt.Errorf("resource %s: %s does not wait for reports of %s: %w", resource, h.cfg.Node, peer, transport.ErrBusy)
	}
	return eng.Received(peer, logfile.Position{Log: name, Offset: length})
}
