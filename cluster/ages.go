package cluster

import (
	"context"
	"path/filepath"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/ops/roleops"
	"mars/cluster/internal/model/elapsed"
	"mars/internal/format/schema"
)

// openLinkAges continues the measurements of link ages that the previous marsd has stored.
func (n *Node) openLinkAges() {
	n.linkAges = elapsed.OpenLinks(elapsed.File{FS: n.cfg.FS,
		Path: filepath.Join(n.cfg.Root, schema.LinkAgesFile.Of(n.cfg.Node).Path), Now: n.cfg.Now})
}

// publishLostTimes tells other nodes how old the writes are that this node lacks from an unreachable primary.
func (n *Node) publishLostTimes(ctx context.Context) {
	roleops.PublishLostTimes(ctx, control.InDaemon("failover", n.tree, control.Env{FS: n.cfg.FS, Now: n.cfg.Now}, n.log))
}
