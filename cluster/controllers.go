package cluster

import (
	"context"
	"log/slog"

	"mars/cluster/command/control"
	"mars/cluster/controller"
	"mars/symlinktree"
)

// runControllers runs the commands that every node needs, and that nobody gives. marsd starts the others.
func (n *Node) runControllers(ctx context.Context) {
	host := controller.Host{
		Resyncs: controller.ResyncHost{SaveLog: n.logSaver.Save, Room: n.snapshotRoom.ResyncRoom, Wake: n.wakeWorker},
		Drills:  controller.DrillHost{Try: n.services.Drill, Room: n.snapshotRoom.ResyncRoom},
	}
	controller.RunReplication(ctx, n.commands(n.log), host)
}

func (n *Node) wakeWorker(r symlinktree.Resource) {
	if w := n.workers.Get(r); w != nil {
		w.Wake()
	}
}

// commands returns what marsd needs to run operations of marsadm on its own tree.
func (n *Node) commands(log *slog.Logger) controller.Node {
	return controller.Node{Tree: n.tree, Env: control.Env{FS: n.cfg.FS, Now: n.cfg.Now}, Log: log}
}
