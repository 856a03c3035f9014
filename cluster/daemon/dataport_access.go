package daemon

import (
	"fmt"
	"io/fs"

	"mars/cluster/daemon/worker"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
	"mars/transport"
)

// checkReader returns an error unless a peer may get logs and data of a resource.
func (h *DataPort) checkReader(peer string, r symlinktree.Resource) error {
	if trust.MayRead(h.cfg.Tree, r, peer) {
		return nil
	}
	return fmt.Errorf("%s does not know %s as a member of %s: %w", h.cfg.Node, peer, r, fs.ErrPermission)
}

func (h *DataPort) checkFullMember(peer string) error {
	if trust.StandingOf(h.cfg.Tree, peer) != trust.Member || peer == h.cfg.Node {
		return fmt.Errorf("%s does not know %s as another full member of the cluster: %w", h.cfg.Node, peer, fs.ErrPermission)
	}
	return nil
}

// content returns the worker of a resource for a peer that asks for logs or data. Only members get them.
func (h *DataPort) content(peer, name string) (*worker.Worker, error) {
	w, err := h.resource(name)
	if err != nil {
		return nil, err
	}
	if err := h.checkReader(peer, w.Res); err != nil {
		return nil, err
	}
	return w, nil
}

// resource returns the worker of a resource. A starting node may not have it yet: then the peer has to ask again.
func (h *DataPort) resource(name string) (*worker.Worker, error) {
	if err := symlinktree.ValidName(name); err != nil {
		return nil, err
	}
	w := h.cfg.Workers.Get(symlinktree.Resource(name))
	if w == nil {
		if schema.Disk.Of(symlinktree.Resource(name), h.cfg.Node).Exists(h.cfg.Tree) {
			return nil, fmt.Errorf("resource %s is not open on %s: %w", name, h.cfg.Node, transport.ErrBusy)
		}
		return nil, fmt.Errorf("resource %s is not on %s: %w", name, h.cfg.Node, fs.ErrNotExist)
	}
	return w, nil
}
