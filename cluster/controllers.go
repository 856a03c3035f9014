package cluster

import (
	"context"
	"log/slog"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/controller"
	"mars/cluster/internal/controller/autoresync"
	"mars/cluster/internal/controller/drills"
	"mars/cluster/internal/controller/runner"
	"mars/symlinktree"
)

// runControllers runs the commands that every node needs, and that nobody gives. cli.Maintain runs the others.
func (n *Node) runControllers(ctx context.Context) {
	host := controller.Host{
		Resyncs: autoresync.Host{SaveLog: n.logSaver.Save, Room: n.snapshotRoom.ResyncRoom, Wake: n.wakeWorker},
		Drills:  drills.Host{Try: n.services.Drill, Room: n.snapshotRoom.ResyncRoom},
	}
	controller.RunReplication(ctx, n.commands(n.log), host)
}

func (n *Node) wakeWorker(r symlinktree.Resource) {
	if w := n.workers.Get(r); w != nil {
		w.Wake()
	}
}

// commands returns what marsd needs to run operations of marsadm on its own tree.
func (n *Node) commands(log *slog.Logger) runner.Node {
	return runner.Node{Tree: n.tree, Env: control.Env{FS: n.cfg.FS, Now: n.cfg.Now}, Log: log}
}
