package main

import (
	"context"

	"mars/cluster"
	"mars/cmd/internal/settings"
	"mars/internal/admin/control"
	"mars/internal/pool/agent"
)

// servePools carries out the orders for the pools of the node until ctx ends.
func servePools(ctx context.Context, s *settings.Settings, node *cluster.Node) {
	if awaitReady(ctx, node) {
		agent.Run(ctx, node.Tree(), control.Env{}, s.Pools, s.Node.Log)
	}
}
