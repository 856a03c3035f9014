package repair

import (
	"fmt"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/symlinktree"
	"mars/transport"
)

// checkNewPart fails unless a range after the end of own, the layout of node, has begun as zeroes on primary. Replay waits
// before the first write to it, so these zeroes are its content at the position of node.
func checkNewPart(t schema.Reader, res symlinktree.Resource, node, primary string, own volume.Layout, r extent.Range) error {
	published, theirs := schema.Layout.Of(res).Get(t), diskstate.Layout(t, res, primary)
	if r.End() > min(published.Size(), theirs.Size()) {
		return fmt.Errorf("the new size of %s has not reached %s: %w", res, node, transport.ErrBusy)
	}
	last := schema.DesignatedOrLast(t, res)
	if !own.LeadsTo(published) || !published.Reads(theirs) || (last != primary && schema.IsPrimary.Of(res, last).Get(t)) {
		return fmt.Errorf("%s has the size of %s from another primary", node, res)
	}
	zeroed := schema.GrownByZeroes.Of(res).Get(t)
	for p := range published.Pieces(r.Off, r.Len) {
		v, _ := published.Find(p.Volume)
		disk := diskstate.VolumeDisk(t, res, node, v)
		name, inPool := pool.NameOf(disk.Path)
		byZeroes := v.Start < zeroed.From && zeroed.From <= p.Addr && p.Addr+p.Len <= zeroed.To
		withFurtherVolumes := v.Start < own.Size() && !own.IsPlain() // they allow no other growth
		grown := byZeroes || withFurtherVolumes
		created := disk.Equal && inPool && name.Res == res && name.Volume == v.Name
		if p.Hole || (!grown && !created) {
			return fmt.Errorf("%s has not copied the new part of %s", node, res)
		}
	}
	return nil
}
