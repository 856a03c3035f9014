package plan

import (
	"math"
	"slices"

	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/logfile"
)

// resize takes the next step toward a larger device; see package growth. done: the step changes the facts, so nothing
// else is decided now.
func (d *decision) resize() (done bool) {
	sizes, z := d.in.sizes, d.f.Zeroing
	if d.passLayoutRecord() {
		return true
	}
	if d.in.hasVolumes || d.in.Size == d.f.Size && sizes.Replica == sizes.Device && d.orderedLayout() != nil {
		if d.reshape() {
			return true
		}
	} else if d.in.Size > d.f.Size {
		if d.f.ResizeFailed == "" {
			d.transition(Resize{d.in.Size})
			return true
		}
		d.say(ReasonResize, "%s", d.f.ResizeFailed)
		return false
	}
	// A record for the new part proves that the old primary had enlarged the device, even if its links have not arrived.
	enlarges := d.primary == d.f.Node && (d.f.Mode == ModeLogging && !d.f.Withheld || z.ReplayWaits || d.f.LayoutRecord.Size() > d.f.Size)
	switch zeroed := d.announcedZeroes(); {
	case sizes.Replica > sizes.Device && d.in.hasVolumes: // see reshape
	case sizes.Replica > sizes.Device:
		d.emit(PublishSize{Size: sizes.Replica}) // both sides of a split brain have grown, and the smaller size was set last
	case sizes.ZeroTo == 0:
	case zeroed > 0 && z.Ready >= zeroed:
		if !sizes.ByLog || d.f.Mode == ModeLogging {
			d.markZeroed(zeroed)
		}
	case z.Ready >= sizes.ZeroTo:
		if enlarges {
			d.emit(PublishSize{Size: sizes.ZeroTo, Zeroed: true})
		}
	case z.Failed != "":
		d.say(ReasonResize, "%s", z.Failed)
	case z.Progress > sizes.Replica:
		d.say(reasonZeroing, "%.0f %% of the new part of %s are zeroed",
			math.Floor(100*float64(z.Progress-sizes.Replica)/float64(sizes.ZeroTo-sizes.Replica)), d.r)
	}
	return false
}

// awaitsSize reports whether a designated member has to wait until its replica has the new size of the device, and
// publishes that. If zeroing is slow or fails, and replay does not need the new part, the member becomes primary with
// the old size and grows later.
func (d *decision) awaitsSize() bool {
	z := d.f.Zeroing
	if soon := d.announcedZeroes() > z.Ready && !z.Slow && z.Failed == ""; !soon && !z.ReplayWaits {
		return false
	}
	d.say(ReasonPrimary, "%s has to zero the new part of its disk before it becomes primary of %s", d.f.Node, d.r)
	return true
}

// tailUnmarked reports whether only the part by which the device has grown is missing in the sync progress of this
// node. marsadm resize --keep-content marks that part as synced on the node where it runs, but the new size can also
// come from a node that was primary until this one took over. A log of its own proves that this node was complete when
// it began the log. A running full sync has a source in its link.
func (d *decision) tailUnmarked() bool {
	complete := d.f.Mode == ModeLogging || d.f.Recovered && d.f.Current.Host == d.f.Node
	return complete && d.in.Synced > 0 && d.in.Synced < d.in.Size && d.in.copied.From == "" && d.f.Size >= d.in.Size &&
		!slices.ContainsFunc(d.f.Layout.Volumes(), func(v volume.Volume) bool { return v.Start >= d.in.Synced }) // it lacks that volume
}

// invalidTailStart returns the offset up to which the sync progress of this replica is valid. The device can have grown
// on two nodes, and each has declared its own new part to be right. A replica then compares the new part, unless its
// sync progress is newer than that declaration. In a split brain, invalidate does this instead.
func (d *decision) invalidTailStart() int64 {
	from := d.in.Synced
	cursor := schema.SyncStatus.Of(d.r, d.f.Node).Read(d.s)
	for _, m := range d.in.members {
		faked := schema.Faked.Of(d.r, m).Read(d.s)
		if faked.State == schema.Present && faked.V.Grown >= 0 && m != d.f.Node && faked.Stamp > cursor.Stamp {
			from = min(from, faked.V.Grown)
		}
	}
	if from == d.in.Synced || !d.isPrimary(d.primary) || d.h.HasLeft(d.primary, logfile.Position{Log: d.f.Current, Offset: d.f.Ingested}) {
		return d.in.Synced
	}
	return from
}
