package cluster

import (
	"context"
	"path/filepath"

	"mars/cluster/internal/daemon/services"
	"mars/cluster/internal/daemon/services/machine"
	"mars/cluster/internal/daemon/worker"
	"mars/internal/format/servicespec"
	"mars/internal/sys/logkey"
)

// openServices finds what an earlier marsd has left of services. It removes those of resources that get no worker.
func (n *Node) openServices(ctx context.Context) {
	allowed, _ := servicespec.ParseAllowance(n.cfg.AllowServices) // Validate has checked it
	runDir, _ := filepath.Abs(filepath.Join(n.cfg.NBDDir, ".services-"+n.cfg.Node))
	n.services = machine.NewHost(services.Config{
		Node: n.cfg.Node, Root: n.cfg.Root, FS: n.cfg.FS, RunDir: runDir, Allowed: allowed, HasDriver: n.cfg.BlockDevices != nil,
	})
	ctx, cancel := context.WithTimeout(ctx, worker.ServiceRemovalLimit)
	defer cancel()
	for _, r := range n.services.Left() {
		if worker.Needed(n.tree.Snapshot(), r, n.cfg.Node) {
			n.auto.ContinueRestart(r, n.services.For(r).RestartRest())
			continue
		}
		if err := services.Remove(ctx, n.services.For(r)); err != nil {
			n.log.Error("cannot remove the service of a former resource", logkey.Resource, string(r), logkey.Err, err)
		}
	}
}
