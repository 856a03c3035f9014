package resync

import (
	"context"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// localReplica is what a resync may use of the resource on this node. Only Sync and Remove block.
type localReplica interface {
	Engine() *device.Engine
	Links() *symlinktree.Snapshot
	MemberState() plan.MemberState
	History() *history.History
	Member() bool
	Wake()
	Sync() error
	Remove(file string) error
}

// ownLinks are the only links that a resync writes.
type ownLinks struct {
	running  replica.OwnedLink[bool]
	stopped  replica.OwnedLink[bool] // see schema.CopyStopped
	cursor   replica.OwnedLink[int64]
	usable   replica.OwnedLink[int64] // see schema.ConsistentSize
	source   replica.OwnedLink[schema.Source]
	end      replica.OwnedLink[symlinktree.Replay]
	compared replica.OwnedLink[symlinktree.VerifyStatus]
	token    replica.OwnedLink[string] // of the map
	offer    replica.OwnedLink[schema.ResyncOffer]
}

// New returns a Syncer that stops when ctx ends.
func New(ctx context.Context, r *replica.Replica, slots *Slots, cfg Config) *Syncer {
	if cfg.Expect == nil {
		cfg.Expect = func(int64) {}
	}
	own := ownLinks{
		running:  replica.OwnedBy(r, schema.IsSyncing.Of(r.Res, r.Node)),
		stopped:  replica.OwnedBy(r, schema.CopyStopped.Of(r.Res, r.Node)),
		cursor:   replica.OwnedBy(r, schema.SyncStatus.Of(r.Res, r.Node)),
		usable:   replica.OwnedBy(r, schema.ConsistentSize.Of(r.Res, r.Node)),
		source:   replica.OwnedBy(r, schema.SyncSource.Of(r.Res, r.Node)),
		end:      replica.OwnedBy(r, schema.SyncPos.Of(r.Res, r.Node)),
		compared: replica.OwnedBy(r, schema.VerifyStatus.Of(r.Res, r.Node)),
		token:    replica.OwnedBy(r, schema.Resync.Of(r.Res, r.Node)),
		offer:    replica.OwnedBy(r, schema.ResyncAnswer.Of(r.Node, r.Res)),
	}
	return &Syncer{
		r: r, own: own, node: r.Node, res: r.Res, root: r.Root, fs: r.FS, log: r.Log,
		cfg: cfg, ctx: ctx, slots: slots, retry: replica.Backoff{Min: cfg.RetryMin, Max: cfg.RetryMax},
	}
}
