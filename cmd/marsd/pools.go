package main

import (
	"context"

	"mars/cluster"
	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/pool/agent"
	"mars/cmd/internal/settings"
)

// servePools carries out the orders for the pools of the node until ctx ends.
func servePools(ctx context.Context, s *settings.Settings, node *cluster.Node) {
	if awaitReady(ctx, node) {
		agent.Run(ctx, node.Tree(), control.Env{}, s.Pools, s.Node.Log)
	}
}
