package main

import (
	"context"

	"mars/cluster"
	"mars/cluster/status"
	"mars/cluster/trend"
	"mars/cmd/internal/settings"
)

// recordTrend records lag, rates and events for marsadm history, from when the node serves its resources until ctx ends.
func recordTrend(ctx context.Context, s *settings.Settings, node *cluster.Node) {
	if !awaitReady(ctx, node) {
		return
	}
	failed := func(err error) { s.Node.Log.Warn("history of lag and rates is not recorded", "err", err) }
	r, err := trend.NewRecorder(trend.Source{FS: s.Node.FS, Root: s.Node.Root, Node: s.Node.Node, Since: node.Tree().Since,
		Context: func() *status.Context { return cluster.StatusContext(node.Tree(), s.Node.Node) }})
	if err != nil {
		failed(err)
		return
	}
	r.Run(ctx, failed)
}
