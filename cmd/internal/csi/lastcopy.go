package csi

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cmd/internal/kube"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

const guardInterval = 10 * time.Second

// guardLastCopies keeps this node from being drained while it has the last healthy copy of a resource, until ctx ends.
func (d *Driver) guardLastCopies(ctx context.Context) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, guardInterval) {
		if node, _ := d.Admin.NodeStatus(ctx); !node.Running {
			continue // the last decision holds
		}
		list, err := d.lastCopies(ctx)
		if err == nil {
			err = d.Platform.GuardNode(ctx, d.Pod, kube.NodeName(d.Host), strings.Join(list, " "))
		}
		if err != nil && ctx.Err() == nil {
			d.Log.Warn("cannot guard the last copies against a drain", logkey.Err, err)
		}
	}
}

// lastCopies returns the resources with a replica here of which no remaining node has another healthy copy.
func (d *Driver) lastCopies(ctx context.Context) (last []string, err error) {
	copies, err := d.Admin.SoundCopies(ctx)
	stays := map[string]bool{d.Host: false}
	for _, res := range slices.Sorted(maps.Keys(copies)) {
		elsewhere := slices.ContainsFunc(copies[res], func(host string) bool {
			if _, known := stays[host]; !known {
				stays[host] = !d.leaving(ctx, host)
			}
			return stays[host]
		})
		if !elsewhere {
			last = append(last, res)
		}
	}
	return last, err
}
