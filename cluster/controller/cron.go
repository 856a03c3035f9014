package controller

import (
	"context"
	"time"

	"mars/cluster/command/ops"
	"mars/internal/sys/logkey"
)

// pruneInterval is the time between two searches for the links of deleted logs.
const pruneInterval = 30 * time.Second

// cron does the work of marsadm cron where no timer runs that command, as in a container. window is its --window.
func cron(node Node, interval, window time.Duration) *Controller {
	return periodic("cron", interval, func(ctx context.Context) {
		session, err := node.Session("cron", "").Reopen()
		if err == nil {
			session.Window = window
			err = ops.Cron(ctx, session, nil, 0)
		}
		if err != nil && ctx.Err() == nil {
			node.Log.Warn("cron has failed; old logs and links stay until its next run", logkey.Err, err)
		}
	})
}

// pruneLinks keeps the links of the logs that marsd deletes from filling the file system between two runs of cron.
func pruneLinks(node Node, window time.Duration) *Controller {
	return periodic("prune-links", pruneInterval, func(ctx context.Context) {
		session := node.Session("cron", "")
		session.Window = window
		err := ops.PruneLinks(session)
		if err != nil && ctx.Err() == nil {
			node.Log.Warn("cannot remove the links of deleted logs; marsd tries again", logkey.Err, err)
		}
	})
}
