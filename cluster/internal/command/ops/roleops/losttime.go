package roleops

import (
	"context"
	"slices"
	"time"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/rules/rolerules"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

const lostTimeInterval = 2 * time.Second

// PublishLostTimes runs in marsd until ctx ends. Only a node with the logs can tell how many seconds of writes are at
// risk in a forced failover, and a failover on another node needs that.
func PublishLostTimes(ctx context.Context, s *control.Session) {
	for published := true; wait.Sleep(ctx, lostTimeInterval) == nil; {
		c := s.Status()
		if !published && !slices.ContainsFunc(symlinktree.Hosts(c.Tree), c.Silent) {
			continue
		}
		published = false
		for _, r := range symlinktree.Resources(c.Tree) {
			one := *c
			one.Res = string(r)
			one.Tree = s.Tree.Snapshot()
			link := schema.LostTime.Of(r, s.Node)
			old, exists := link.Lookup(one.Tree)
			var err error
			switch loss, ok := rolerules.MeasureLoss(&one); {
			case ok && (loss.From != old.From || loss.Until != old.Until):
				exists = true
				err = s.Tree.Set(link.To(loss))
			case !ok && exists:
				err = s.Tree.Delete(link.Path)
			}
			published = published || exists
			if err != nil {
				s.Detail("write %s: %v", link.Path, err)
			}
		}
	}
}
