package plan

import (
	"math"
	"slices"

	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/logfile"
)

// The code in volume*.go decides when a node changes the size of its device and the layout of its volumes.

// planResize takes the next step toward a larger device; see package diskstate. done: the step changes the facts, so nothing
// else is decided now.
func planResize(d *Decision) (done bool) {
	sizes, z := d.Sizes, d.Facts.Zeroing
	if passLayoutRecord(d) {
		return true
	}
	sizesAgree := d.Self.Size == d.Facts.Size && sizes.Replica == sizes.Device
	if d.HasVolumes || (sizesAgree && orderedLayout(d) != nil) {
		if reshape(d) {
			return true
		}
	} else if d.Self.Size > d.Facts.Size {
		if d.Facts.ResizeFailed == "" {
			d.Transition(Resize{Size: d.Self.Size})
			return true
		}
		d.Say(message.KeyResize, "%s", d.Facts.ResizeFailed)
		return false
	}
	// A record for the new part proves that the old primary had enlarged the device, even if its links have not arrived.
	hasRecord := z.ReplayWaits || d.Facts.LayoutRecord.Size() > d.Facts.Size
	serves := d.Facts.Mode == ModeLogging && !d.Facts.Withheld
	enlarges := d.Primary == d.Facts.Node && (serves || hasRecord)
	switch zeroed := announcedZeroes(d); {
	case sizes.Replica > sizes.Device && d.HasVolumes: // see reshape
	case sizes.Replica > sizes.Device:
		d.Emit(PublishSize{Size: sizes.Replica}) // both sides of a split brain have grown, and the smaller size was set last
	case sizes.ZeroTo == 0:
	case zeroed > 0 && z.Ready >= zeroed:
		if d.Facts.Mode == ModeLogging {
			markZeroed(d, zeroed)
		}
	case z.Ready >= sizes.ZeroTo:
		if enlarges {
			d.Emit(PublishSize{Size: sizes.ZeroTo, Zeroed: true})
		}
	case z.Failed != "":
		d.Say(message.KeyResize, "%s", z.Failed)
	case z.Progress > sizes.Replica:
		d.Say(message.KeyZeroing, "%.0f %% of the new part of %s are zeroed",
			math.Floor(100*float64(z.Progress-sizes.Replica)/float64(sizes.ZeroTo-sizes.Replica)), d.Res)
	}
	return false
}

// awaitsSize reports whether a designated member has to wait until its replica has the new size of the device, and
// publishes that. If zeroing is slow or fails, and replay does not need the new part, the member becomes primary with
// the old size and grows later.
func awaitsSize(d *Decision) bool {
	z := d.Facts.Zeroing
	if soon := announcedZeroes(d) > z.Ready && !z.Slow && z.Failed == ""; !soon && !z.ReplayWaits {
		return false
	}
	d.Say(message.KeyPrimary, "%s has to zero the new part of its disk before it becomes primary of %s", d.Facts.Node, d.Res)
	return true
}

// tailUnmarked reports whether only the part by which the device has grown is missing in the sync progress of this
// node. marsadm resize --keep-content marks that part as synced on the node where it runs, but the new size can also
// come from a node that was primary until this one was promoted. A log of its own proves that this node was complete
// when it began the log. A running full resync has a source in its link.
func tailUnmarked(d *Decision) bool {
	complete := d.Facts.Mode == ModeLogging || (d.Facts.Recovered && d.Facts.Current.Host == d.Facts.Node)
	lacksTail := d.Self.Synced > 0 && d.Self.Synced < d.Self.Size && d.Copied.From == ""
	return complete && lacksTail && d.Facts.Size >= d.Self.Size &&
		!slices.ContainsFunc(d.Facts.Layout.Volumes(), func(v volume.Volume) bool { return v.Start >= d.Self.Synced }) // it lacks that volume
}

// invalidTailStart returns the offset up to which the sync progress of this replica is valid. The device may have grown
// on two nodes, and each has declared its own new part to be right. A replica then compares the new part, unless its
// resync progress is newer than that declaration. In a split brain, invalidate does this instead.
func invalidTailStart(d *Decision) int64 {
	from := d.Self.Synced
	cursor := member.Read(d.Tree, d.Res, d.Facts.Node).SyncCursor()
	for _, m := range d.Members {
		faked := schema.Faked.Of(d.Res, m).Read(d.Tree)
		if faked.State == schema.Present && faked.V.Grown >= 0 && m != d.Facts.Node && faked.Stamp > cursor.Stamp {
			from = min(from, faked.V.Grown)
		}
	}
	if from == d.Self.Synced || !d.IsPrimary(d.Primary) ||
		d.History.HasLeft(d.Primary, logfile.Position{Log: d.Facts.Current, Offset: d.Facts.Ingested}) {
		return d.Self.Synced
	}
	return from
}
