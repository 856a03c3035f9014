package fullsync

import (
	"context"

	"mars/cluster/history"
	"mars/cluster/internal/daemon/owned"
	"mars/cluster/internal/planning"
	"mars/cluster/local"
	"mars/device"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// replica is what a resync may use of the resource on this node. Only Sync and Remove block.
type replica interface {
	Engine() *device.Engine
	Links() *symlinktree.Snapshot
	Intent() planning.MemberState
	History() *history.History
	Member() bool
	Wake()
	Sync() error
	Remove(file string) error
}

// ownLinks are the only links that a resync writes.
type ownLinks struct {
	running  owned.Link[bool]
	stopped  owned.Link[bool] // see schema.CopyStopped
	cursor   owned.Link[int64]
	usable   owned.Link[int64] // see schema.ConsistentSize
	source   owned.Link[schema.Source]
	end      owned.Link[symlinktree.Replay]
	compared owned.Link[symlinktree.VerifyStatus]
	token    owned.Link[string] // of the map
	offer    owned.Link[schema.ResyncOffer]
}

// New returns a Syncer that stops when ctx ends.
func New(ctx context.Context, r *local.Replica, slots *Slots, cfg Config) *Syncer {
	if cfg.Expect == nil {
		cfg.Expect = func(int64) {}
	}
	own := ownLinks{
		running:  owned.By(r, schema.IsSyncing.Of(r.Res, r.Node)),
		stopped:  owned.By(r, schema.CopyStopped.Of(r.Res, r.Node)),
		cursor:   owned.By(r, schema.SyncStatus.Of(r.Res, r.Node)),
		usable:   owned.By(r, schema.ConsistentSize.Of(r.Res, r.Node)),
		source:   owned.By(r, schema.SyncSource.Of(r.Res, r.Node)),
		end:      owned.By(r, schema.SyncPos.Of(r.Res, r.Node)),
		compared: owned.By(r, schema.VerifyStatus.Of(r.Res, r.Node)),
		token:    owned.By(r, schema.Resync.Of(r.Res, r.Node)),
		offer:    owned.By(r, schema.ResyncAnswer.Of(r.Node, r.Res)),
	}
	return &Syncer{
		r: r, own: own, node: r.Node, res: r.Res, root: r.Root, fs: r.FS, log: r.Log,
		cfg: cfg, ctx: ctx, slots: slots, retry: local.Backoff{Min: cfg.RetryMin, Max: cfg.RetryMax},
	}
}
