package controller

import (
	"context"
	"time"

	"mars/cluster/internal/command/ops/replicaops"
	"mars/cluster/internal/controller/runner"
	"mars/internal/sys/logkey"
)

// pruneInterval is the time between two searches for the links of deleted logs.
const pruneInterval = 30 * time.Second

// cron does the work of marsadm cron where no timer runs that command, as in a container. window is its --window.
func cron(node runner.Node, interval, window time.Duration) *runner.Controller {
	return runner.Periodic("cron", interval, func(ctx context.Context) {
		session, err := node.Session("cron", "").Reopen()
		if err == nil {
			session.Window = window
			err = replicaops.Cron(ctx, session, nil, 0)
		}
		if err != nil && ctx.Err() == nil {
			node.Log.Warn("cron has failed; old logs and links stay until its next run", logkey.Err, err)
		}
	})
}

// pruneLinks keeps the links of the logs that marsd deletes from filling the file system between two runs of cron.
func pruneLinks(node runner.Node, window time.Duration) *runner.Controller {
	return runner.Periodic("prune-links", pruneInterval, func(ctx context.Context) {
		session := node.Session("cron", "")
		session.Window = window
		err := replicaops.PruneLinks(session)
		if err != nil && ctx.Err() == nil {
			node.Log.Warn("cannot remove the links of deleted logs; marsd tries again", logkey.Err, err)
		}
	})
}
