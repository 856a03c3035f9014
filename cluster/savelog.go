package cluster

import (
	"context"

	"mars/cluster/internal/command/ops/resyncops"
)

// runResyncs starts the automatic resyncs: it invalidates the replicas that need no command for that.
func (n *Node) runResyncs(ctx context.Context) {
	resyncops.Run(ctx, resyncops.Config{Tree: n.tree, FS: n.cfg.FS, Now: n.cfg.Now, Log: n.log, Save: n.logSaver.Save})
}
