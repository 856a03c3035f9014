package fetch

import (
	"context"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// localReplica is what fetching may use of the resource on this node. Its methods do not block.
type localReplica interface {
	Storage() (*logfile.Chain, *device.Engine)
	Engine() *device.Engine
	Links() *symlinktree.Snapshot
	MemberState() plan.MemberState
	History() *history.History
	Wake()
}

// New returns a Fetcher that stops when ctx ends.
func New(ctx context.Context, r *replica.Replica, cfg Config) *Fetcher {
	copies := &Copies{r: r, node: r.Node, res: r.Res, log: r.Log}
	return &Fetcher{
		Copies: copies, otherLog: replica.OwnedBy(r, schema.OtherLog.Of(r.Res, r.Node)), dir: r.Dir(), cfg: cfg, ctx: ctx,
		sources:   newSources(cfg.RetryMin, cfg.RetryMax, r.Wake),
		refetches: refetches{retry: wait.Backoff{Min: cfg.RetryMax, Max: SlowRefetch * cfg.RetryMax}},
		replayed:  replayedCopies{modTimes: make(map[logfile.Name]time.Time)},
	}
}
