package daemon

import (
	"context"
	"fmt"
	"io"
	"io/fs"

	"mars/cluster/daemon/worker"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/disksample"
)

// CompareSample tells a node that may join a resource whether its disk was seeded from a volume.
func (h *DataPort) CompareSample(ctx context.Context, peer, resource, name string, sample disksample.Sample) (bool, error) {
	w, err := h.resource(resource)
	if err != nil {
		return false, err
	}
	if !trust.MayJoin(h.cfg.Tree, w.Res, peer) {
		return false, fmt.Errorf("%s does not let %s join %s: %w", h.cfg.Node, peer, w.Res, fs.ErrPermission)
	}
	content := volumeReader{ctx: ctx, worker: w, layout: schema.Layout.Of(w.Res).Get(h.cfg.Tree), name: name}
	return sample.StemsFrom(content, content.layout.SizeOf(name))
}

// volumeReader reads one volume from the device of the primary.
type volumeReader struct {
	ctx    context.Context
	worker *worker.Worker
	layout volume.Layout
	name   string
}

func (r volumeReader) ReadAt(p []byte, off int64) (n int, err error) {
	for piece := range r.layout.PiecesOf(r.name, off, int64(len(p))) {
		part := p[n:][:piece.Len]
		if _, err := r.worker.Syncer.ReadRange(r.ctx, part, piece.Addr); err != nil {
			return n, err
		}
		n += len(part)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}
