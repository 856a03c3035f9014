// Package controller lists the commands that marsd runs without being asked. Each is a Controller, which decides
// in a pure function what is due, and carries that out with the operations of marsadm.
//
// The list has two parts, because a program can run a cluster.Node without the settings for pools and cron. marsd and
// the simulation run both parts.
//
// Failover, fencing and services are no controllers, so they never wait for a pass or a backoff.
package controller

import (
	"context"
	"time"

	"mars/internal/format/conf"
)

// Host has the parts of marsd that the controllers of a cluster.Node use beside the tree.
type Host struct {
	Resyncs ResyncHost
	Drills  DrillHost
}

// RunReplication runs the controllers that are part of each cluster.Node, until ctx ends.
func RunReplication(ctx context.Context, node Node, host Host) {
	Run(ctx, node.Tree, replication(node, host))
}

func replication(node Node, host Host) []*Controller {
	return []*Controller{
		finishEnds(node),
		publishLostTimes(node),
		newAutoResync(node, host.Resyncs),
		newDrills(node, host.Drills),
	}
}

// Maintenance has the settings of marsd that a cluster.Node does not know.
type Maintenance struct {
	Pools       []conf.Pool
	Cron        time.Duration // between two runs of cron; 0: never
	AliveWindow time.Duration // a node that was not heard for longer counts as unreachable
}

// RunMaintenance runs the controllers for pools and cleanup beside a running node, until ctx ends.
func RunMaintenance(ctx context.Context, node Node, settings Maintenance) {
	Run(ctx, node.Tree, maintenance(node, settings))
}

func maintenance(node Node, settings Maintenance) []*Controller {
	window := 2 * settings.AliveWindow // the defaults of marsadm and marsd have this ratio
	list := newPoolAgents(node, settings.Pools)
	list = append(list, pruneLinks(node, window))
	if settings.Cron > 0 {
		list = append(list, cron(node, settings.Cron, window))
	}
	return list
}
