package cluster

import (
	"context"
	"path/filepath"
	"time"

	"mars/cluster/internal/daemon/services"
	"mars/cluster/internal/daemon/services/machine"
	"mars/internal/format/servicespec"
	"mars/internal/sys/logkey"
)

// serviceRemovalLimit bounds the removal of a service from a node that has left its resource.
const serviceRemovalLimit = 30 * time.Second

// openServices finds what an earlier marsd has left of services. It removes those of resources that get no worker.
func (n *Node) openServices(ctx context.Context) {
	allowed, _ := servicespec.ParseAllowance(n.cfg.AllowServices) // Validate has checked it
	runDir, _ := filepath.Abs(filepath.Join(n.cfg.NBDDir, ".services-"+n.cfg.Node))
	n.services = machine.NewHost(services.Config{
		Node: n.cfg.Node, Root: n.cfg.Root, FS: n.cfg.FS, RunDir: runDir, Allowed: allowed, HasDriver: n.cfg.BlockDevices != nil,
	})
	ctx, cancel := context.WithTimeout(ctx, serviceRemovalLimit)
	defer cancel()
	for _, r := range n.services.Left() {
		if n.needsWorker(n.tree.Snapshot(), r) {
			n.auto.ContinueRestart(r, n.services.For(r).RestartRest())
			continue
		}
		if err := services.Remove(ctx, n.services.For(r)); err != nil {
			n.log.Error("cannot remove the service of a former resource", logkey.Resource, string(r), logkey.Err, err)
		}
	}
}

func (w *worker) newServicePart() *services.Part {
	return services.NewPart(services.PartConfig{
		Local: w.Local, Host: w.n.services, Devices: w.device, Exclude: w.clients.Exclude,
		RestartLease: w.auto.RestartLease, EndRestart: func() { w.n.auto.EndRestart(w.Res) },
	})
}

// retireService removes the service after the last round of a membership.
func (w *worker) retireService() {
	ctx, cancel := context.WithTimeout(context.Background(), serviceRemovalLimit)
	defer cancel()
	if err := w.service.Retire(ctx); err != nil {
		w.Log.Error("cannot remove the service; the next start of marsd tries again", logkey.Err, err)
	}
}
