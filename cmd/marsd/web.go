package main

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster"
	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/cmd/internal/settings"
	"mars/cmd/internal/web"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/symlinktree"
)

// startWeb starts the server of --http; nil if it is off.
func startWeb(ctx context.Context, s *settings.Settings, node *cluster.Node, up *upgrade, lostMessages func() int64,
	risk *trend.RecentRPO,
) *web.Server {
	if s.HTTP.Addr == "" {
		return nil
	}
	reports := &web.Reporter{Node: s.Node.Node}
	history := &trend.Reader{FS: s.Node.FS, Root: s.Node.Root, Node: s.Node.Node}
	events := eventlog.At(s.Node.FS, s.Node.Root, s.Node.Node)
	return web.Start(ctx, web.Config{
		Addr: s.HTTP.Addr, Names: append([]string{s.Node.Node}, s.HTTP.Names...), Listen: up.listen, Log: s.Node.Log,
		Ready:  node.Ready(),
		Report: func() (*status.Overview, error) { return overview(node, reports) },
		Counts: node, LostMessages: lostMessages,
		Page: web.PageSource{Node: s.Node.Node,
			Summary:      func(resources ...string) (*status.Summary, error) { return summary(node, s.Node.Node, resources) },
			Trend:        history.Read,
			Events:       events.Follow().Next,
			Measurements: events.Follow(web.MeasurementFilter(time.Now())).Next,
			Risk:         risk,
			RestorePoints: func(resource string, own timeline.Timeline) []timeline.RestorePoint {
				return status.RestorePoints(node.Tree(), symlinktree.Resource(resource), own)
			},
			Timeline: func(resource string) (timeline.Timeline, error) {
				return snapshot.ReadTimeline(s.Node.FS, filepath.Join(s.Node.Root,
					schema.MemberLocalDir.Of(symlinktree.Resource(resource), s.Node.Node).Path))
			}},
	})
}

// overview reports on this node and its resources.
func overview(node *cluster.Node, reports *web.Reporter) (*status.Overview, error) {
	if err := started(node); err != nil {
		return nil, err
	}
	reports.Tree = node.Tree()
	return reports.Overview(), nil
}

// summary reports on all nodes and on the given resources, or on all resources if none are given. Resources that do not
// exist are left out.
func summary(node *cluster.Node, name string, resources []string) (*status.Summary, error) {
	if err := started(node); err != nil {
		return nil, err
	}
	c := cluster.StatusContext(node.Tree(), name)
	all := slices.DeleteFunc(status.Resources(c.Tree), func(r string) bool { return !status.Exists(c.Tree, r) })
	if len(resources) > 0 {
		all = slices.DeleteFunc(all, func(r string) bool { return !slices.Contains(resources, r) })
	}
	return c.Summary(all), nil
}

// started returns an error while the tree cannot be read yet.
func started(node *cluster.Node) error {
	select {
	case <-node.Ready():
	case <-node.Waiting():
	default:
		return errors.New("marsd is starting")
	}
	return nil
}
