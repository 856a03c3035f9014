package cluster

import (
	"context"
	"path/filepath"

	"mars/cluster/daemon/services"
	"mars/cluster/daemon/services/machine"
	"mars/cluster/daemon/worker"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/pool"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// openServices finds what an earlier marsd has left of services. It removes those of resources that get no worker.
func (n *Node) openServices(ctx context.Context) {
	allowed, _ := conf.ParseAllowance(n.cfg.AllowServices) // Validate has checked it
	runDir, _ := filepath.Abs(filepath.Join(n.cfg.NBDDir, ".services-"+n.cfg.Node))
	n.services = machine.NewHost(services.Config{
		Node: n.cfg.Node, Root: n.cfg.Root, FS: n.cfg.FS, RunDir: runDir, Allowed: allowed, HasDriver: n.cfg.BlockDevices != nil,
		Storage: n.storagePaths, Log: n.log,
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

// storagePaths returns the directories and files in which this node keeps data.
func (n *Node) storagePaths() []string {
	root, _ := filepath.Abs(n.cfg.Root) // it fails only without a working directory
	paths := []string{root, n.cfg.NBDDir, n.cfg.SnapshotDir}
	t := n.tree.Snapshot()
	for _, offer := range pool.OffersOf(t, n.cfg.Node) {
		paths = append(paths, schema.KnownPool.Of(n.cfg.Node, offer.Name).Get(t).Place)
	}
	for _, r := range symlinktree.Resources(t) {
		paths = append(paths, schema.Disk.Of(r, n.cfg.Node).Get(t)) // a resource that is being created has no layout yet
		for _, v := range schema.Layout.Of(r).Get(t).Volumes() {
			paths = append(paths, diskstate.VolumeDisk(t, r, n.cfg.Node, v).Path)
		}
	}
	return lists.Filter(paths, filepath.IsAbs)
}
