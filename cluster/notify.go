package cluster

import (
	"cmp"
	"context"
	"sync"

	"mars/cluster/daemon/notifier"
	"mars/cluster/status"
	"mars/internal/format/conf"
)

func (c *Config) notifySettings() notifier.Settings {
	destinations, _ := conf.ParseDestinations(c.Notify, c.NotifyHeartbeat) // Validate has checked them
	proxy, _ := conf.ParseProxy(c.NotifyProxy)
	return notifier.Settings{Destinations: destinations, Delay: cmp.Or(c.NotifyDelay, conf.DefaultNotifyDelay), Proxy: proxy}
}

func (n *Node) runNotifier(ctx context.Context) {
	n.notifier.Run(ctx, notifier.Config{Node: n.cfg.Node, FS: n.cfg.FS, Tree: n.tree, Log: n.log, Now: n.cfg.Now,
		Status: n.notifierStatus, Transport: n.cfg.NotifyTransport})
}

// notifierStatus returns the view of the event log, for a summary of all resources.
func (n *Node) notifierStatus() *status.Context {
	c := n.eventsStatus("")
	c.Mounts = sync.OnceValue(c.Mounts)
	if n.cfg.DiskPresent != nil {
		c.DiskPresent = n.cfg.DiskPresent
	}
	return c.InForce()
}
