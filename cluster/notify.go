package cluster

import (
	"cmp"
	"context"

	"mars/cluster/daemon/notifier"
	"mars/cluster/status"
	"mars/internal/format/conf"
)

func (c *Config) notifySettings() notifier.Settings {
	destinations, _ := conf.ParseDestinations(c.Notify, c.NotifyHeartbeat) // Validate has checked them
	return notifier.Settings{Destinations: destinations, Delay: cmp.Or(c.NotifyDelay, conf.DefaultNotifyDelay)}
}

func (n *Node) runNotifier(ctx context.Context) {
	n.notifier.Run(ctx, notifier.Config{Node: n.cfg.Node, FS: n.cfg.FS, Tree: n.tree, Log: n.log, Now: n.cfg.Now,
		Status: func() *status.Context { return StatusContext(n.tree, n.cfg.Node) }})
}
