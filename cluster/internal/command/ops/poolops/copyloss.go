package poolops

import (
	"context"

	"mars/cluster/internal/command/change"
	"mars/cluster/internal/model/buildtag"
	"mars/cluster/internal/model/loststate"
	"mars/cluster/internal/model/pool"
	"mars/cluster/internal/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/extent"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// passOnLoss makes the ranges that the source lacks lost on all replicas. Their disks have the copy, so no later write
// ends that loss.
func (c *copying) passOnLoss(ctx context.Context) error {
	if len(c.lost) == 0 {
		return nil
	}
	for _, r := range pool.AllReplicas(c.Tree, c.Res) {
		if !buildtag.Has(c.Tree, r.Host, buildtag.Level06) {
			return refusal.New("upgrade marsd there, and repeat the command",
				"the source has lost sectors, and the older release on %s would serve zeroes for them", r.Host)
		}
	}
	order := schema.LossOrder{Token: c.token, Ranges: c.lost}
	if err := c.applyIfUnchanged(ctx, change.Set(schema.InheritedLoss.Of(c.Res).To(order))); err != nil {
		return err
	}
	err := c.awaitEachReplica(ctx, "has recorded the lost ranges", func(host string) string {
		if loststate.Of(c.Tree, c.Res, host).Inherited != c.token {
			return host + " has not recorded them"
		}
		return ""
	})
	if err == nil {
		c.Warn("the source lacks %s, so reads of %s fail there until they are written; marsadm why %[2]s lists the ranges",
			status.SizeText(c.lost.Bytes()), c.Res)
	}
	return err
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
