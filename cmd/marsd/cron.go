package main

import (
	"context"

	"mars/cluster"
	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/operation"
	"mars/cmd/internal/settings"
)

// runCron does the work of marsadm cron at the interval of the settings until ctx ends.
func runCron(ctx context.Context, s *settings.Settings, node *cluster.Node) {
	if s.Cron <= 0 || !awaitReady(ctx, node) {
		return
	}
	for control.Pause(ctx, s.Cron) == nil {
		session, err := control.InDaemon("cron", node.Tree(), control.Env{}, s.Node.Log).Reopen()
		if err == nil {
			session.Window = 2 * s.Node.AliveWindow // the defaults of marsadm and marsd have this ratio
			err = operation.Cron(ctx, session, nil, 0)
		}
		if err != nil && ctx.Err() == nil {
			s.Node.Log.Warn("cron has failed; old logs and links stay until its next run", "err", err)
		}
	}
}
