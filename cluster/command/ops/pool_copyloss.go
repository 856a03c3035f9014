package ops

import (
	"context"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/storage/extent"
	"mars/symlinktree"
)

// passOnLoss records the ranges that the source lacks as bad blocks on all replicas. Their disks already have the copy,
// so no later write of it clears these bad blocks.
func (c *copying) passOnLoss(ctx context.Context) error {
	if len(c.lost) == 0 {
		return nil
	}
	if err := c.leaveLog(ctx); err != nil {
		return err
	}
	order := schema.LossOrder{Token: c.token, Ranges: c.lost}
	if err := c.applyIfUnchanged(ctx, change.Set(schema.InheritedLoss.Of(c.Res).To(order))); err != nil {
		return err
	}
	return c.awaitEachReplica(ctx, "has recorded the lost ranges", func(host string) string {
		if member.BadBlocksOf(c.Tree, c.Res, host).Inherited != c.token {
			return host + " has not recorded them"
		}
		return ""
	})
}

// leaveLog returns when all replicas are in a log that has no part of the copy. The copy may have written arbitrary
// bytes to the bad blocks. A new member replays the current log from its start, and such a write would clear them.
func (c *copying) leaveLog(ctx context.Context) error {
	if c.end.Offset == 0 {
		return nil
	}
	err := c.ifUnchanged(ctx, func() error {
		input := rules.RotateInput{Res: c.Res, Host: c.Node, Logs: c.Logs().List(string(c.Res)), Force: true}
		batch, _ := rules.PlanRotate(c.Tree.Snapshot(), input) // it is empty if marsd has rotated by itself
		return c.Apply(batch)
	})
	if err != nil {
		return err
	}
	return c.awaitEachReplica(ctx, "has begun the next log", func(host string) string {
		if schema.Replay.Of(c.Res, host).Get(c.Tree).Seq <= c.end.Log.Seq {
			return host + " is still in " + c.end.Log.String()
		}
		return ""
	})
}

// lossError is the result of a complete copy whose source lacks so many bytes. It is nil for none.
func lossError(r symlinktree.Resource, lacking int64) error {
	if lacking == 0 {
		return nil
	}
	return refusal.Salvaged.New(fmt.Sprintf("marsadm why %s lists the ranges", r),
		"the source lacks %s, so reads of %s fail there until they are written", wording.SizeText(lacking), r)
}

// translated returns the addresses that ranges of one layout have in another one with the same volumes.
func translated(ranges extent.Ranges, from, to volume.Layout) (result extent.Ranges) {
	for _, r := range ranges {
		for src := range from.Pieces(r.Off, r.Len) {
			for dst := range to.PiecesOf(src.Volume, src.Off, src.Len) {
				result.Add(extent.Range{Off: dst.Addr, Len: dst.Len})
			}
		}
	}
	return result
}
