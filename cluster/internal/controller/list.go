// Package controller lists the commands that marsd runs without being asked. Each is a runner.Controller, which decides
// in a pure function what is due, and carries that out with the operations of marsadm. Small controllers are in this
// package, and the others in its subdirectories.
//
// The list has two parts, because a program can run a cluster.Node without the settings for pools and cron. marsd and
// the simulation run both parts.
//
// Failover, fencing and services are no controllers, so they never wait for a pass or a backoff.
package controller

import (
	"context"
	"time"

	"mars/cluster/internal/controller/agent"
	"mars/cluster/internal/controller/autoresync"
	"mars/cluster/internal/controller/drills"
	"mars/cluster/internal/controller/runner"
	"mars/internal/format/poolspec"
)

// Host has the parts of marsd that the controllers of a cluster.Node use beside the tree.
type Host struct {
	Resyncs autoresync.Host
	Drills  drills.Host
}

// RunReplication runs the controllers that are part of each cluster.Node, until ctx ends.
func RunReplication(ctx context.Context, node runner.Node, host Host) {
	runner.Run(ctx, node.Tree, replication(node, host))
}

func replication(node runner.Node, host Host) []*runner.Controller {
	return []*runner.Controller{
		finishEnds(node),
		publishLostTimes(node),
		autoresync.New(node, host.Resyncs),
		drills.New(node, host.Drills),
	}
}

// Maintenance has the settings of marsd that a cluster.Node does not know.
type Maintenance struct {
	Pools       []poolspec.Spec
	Cron        time.Duration // between two runs of cron; 0: never
	AliveWindow time.Duration // a node that was not heard for longer counts as unreachable
}

// RunMaintenance runs the controllers for pools and cleanup beside a running node, until ctx ends.
func RunMaintenance(ctx context.Context, node runner.Node, settings Maintenance) {
	runner.Run(ctx, node.Tree, maintenance(node, settings))
}

func maintenance(node runner.Node, settings Maintenance) []*runner.Controller {
	window := 2 * settings.AliveWindow // the defaults of marsadm and marsd have this ratio
	list := agent.New(node, settings.Pools)
	list = append(list, pruneLinks(node, window))
	if settings.Cron > 0 {
		list = append(list, cron(node, settings.Cron, window))
	}
	return list
}
