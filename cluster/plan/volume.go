package plan

import (
	"slices"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/logfile"
)

// The designated primary decides which volumes a resource has: it changes its own layout first, and then publishes it.
// A consistent member follows the layout records in the log. Other members follow the published layout, and so do all if
// the primary has a release without those records.

// reshape takes the next step toward the layout that this node has to have. done: as for Resize.
func reshape(d *Decision) (done bool) {
	switch {
	case d.Facts.Mode != ModeLogging:
		done = followLayout(d)
	case d.Primary == d.Facts.Node:
		done = leadLayout(d)
	}
	if d.Facts.ResizeFailed != "" {
		d.Say(message.KeyResize, "%s", d.Facts.ResizeFailed)
	}
	return done
}

// layouts returns the layout of the engine and that of the resource.
func layouts(d *Decision) (own, published volume.Layout) {
	own = d.Facts.Layout
	if own == nil {
		own = volume.Plain(d.Facts.Size)
	}
	return own, schema.Layout.Of(d.Res).Get(d.Tree)
}

// beginReshape adds a Reshape unless the last one has just failed, and reports whether it is due.
func beginReshape(d *Decision, a Reshape) (due bool) {
	if d.Facts.ResizeFailed != "" {
		return false
	}
	d.StopSync()
	d.Transition(a)
	return true
}

// leadLayout handles the primary. It overrules changes that another primary has published, and carries out the requests
// of add-volume and remove-volume.
func leadLayout(d *Decision) (done bool) {
	own, published := layouts(d)
	next := own.Keep(own.Size(), published)
	for p := range next.Pieces(max(own.Size(), d.Self.Size), next.Size()) {
		if !p.Hole && (p.Addr > own.Size() || announcedZeroes(d) > 0) {
			next = next.Cut(p.Addr) // the rest has to be zeroed first
			break
		}
	}
	if !next.Same(own) {
		return beginReshape(d, Reshape{Layout: next.String(), Leads: true})
	}
	if own.Size() < published.Size() || d.Facts.LogState != LogSound || d.Facts.Withheld {
		return false
	}
	if !own.Same(published) {
		d.Transition(PublishLayout{Log: d.NextOwn()})
		return d.Facts.Holdoff == ""
	}
	if order := orderedLayout(d); own.LeadsTo(order) && !own.Same(order) {
		return beginReshape(d, Reshape{Layout: order.String(), Leads: true})
	}
	return false
}

// orderedLayout returns the layout that marsadm has requested from this node; nil if there is no such request.
func orderedLayout(d *Decision) volume.Layout {
	return schema.Pending(d.Tree, schema.WantedLayout.Of(d.Res, d.Facts.Node), schema.Size.Of(d.Res))
}

// followLayout handles a member that is not primary.
func followLayout(d *Decision) (done bool) {
	own, published := layouts(d)
	switch {
	case d.Device.HeldInUse:
		return false // it remains primary, and its devices stay as they are
	case !own.LeadsTo(published):
		if !leadsAlone(d) {
			d.Say(message.KeyVolumes, "the volumes of %s on %s (%v) do not fit those of the resource (%v): "+
				"marsadm invalidate %s compares everything again",
				d.Res, d.Facts.Node, own, published, d.Res)
		}
		return false
	}
	next, awaited := own, logfile.Name{} // see passLayoutRecord
	if !d.Sizes.ByLog {
		next, awaited = follow(d, own, published.Cut(max(own.Size(), d.Self.Size)))
	} else if d.Self.Size > own.Size() {
		next = own.Keep(own.Size(), published).Cut(d.Self.Size) // the part that is marked as zeroed
	}
	if !next.Same(own) || hasUnopenedDisk(d, own) {
		return beginReshape(d, Reshape{Layout: next.String(), Awaited: awaited})
	}
	return false
}

// follow returns the next layout on the way to goal. It keeps the removed volumes that replay still needs.
func follow(d *Decision, own, goal volume.Layout) (next volume.Layout, awaited logfile.Name) {
	return own.Follow(goal, func(v volume.Volume, removed logfile.Name) bool { return needsRemoved(d, v, removed) })
}

// needsRemoved reports whether this replica is at a position at which a removed volume belongs to the other ones.
func needsRemoved(d *Decision, v volume.Volume, removed logfile.Name) bool {
	cur := d.Facts.Current
	switch {
	case v.End > d.Self.Synced && d.ConsistentSize == 0: // it becomes consistent only after the removal
		return false
	case removed.IsZero() || cur == removed:
		return false
	case cur.Seq <= removed.Seq || d.History.Follows(removed, cur):
		return cur.Seq <= removed.Seq
	}
	there, has := diskstate.Layout(d.Tree, d.Res, cur.Host).Find(v.Name) // the links that relate the logs can be gone
	return has && there.Start == v.Start
}

// hasUnopenedDisk reports whether a volume of the engine has got a disk.
func hasUnopenedDisk(d *Decision, own volume.Layout) bool {
	return !d.Facts.DiskFailed && slices.ContainsFunc(own.Volumes()[1:], func(v volume.Volume) bool {
		_, open := d.Facts.Disks[v.Name]
		return !open && diskstate.VolumeDisk(d.Tree, d.Res, d.Facts.Node, v).Path != ""
	})
}

// releaseWithdrawnDisk handles a secondary whose disk link for a volume was deleted. add-volume does that, because the
// member can have a volume of the same name and place that an earlier primary has added. done: as for Resize.
func releaseWithdrawnDisk(d *Decision) (done bool) {
	if !d.HasVolumes || d.Primary == d.Facts.Node || d.Facts.Mode == ModeLogging || d.Device.HeldInUse {
		return false
	}
	published := schema.Layout.Of(d.Res).Get(d.Tree)
	for _, v := range diskstate.Layout(d.Tree, d.Res, d.Facts.Node).Volumes() {
		now, _ := published.Find(v.Name)
		_, open := d.Facts.Disks[v.Name]
		switch {
		case v.Name == volume.First || now.Start != v.Start || !schema.VolumeDisk.Of(d.Res, d.Facts.Node, v.Name).Read(d.Tree).Deleted:
		case d.Self.Synced > v.Start:
			d.StopSync()
			d.Emit(InvalidateTail{From: v.Start})
			return true
		case open:
			d.StopSync()
			d.StopFetch()
			d.Transition(Detach{}) // the next attach does without that disk
			return true
		}
	}
	return false
}

// leadsAlone reports whether this designated node may become primary whatever volumes others have: it is promoted by a
// failover, or it was the last primary.
func leadsAlone(d *Decision) bool {
	return d.Primary == d.Facts.Node && (d.Forced || d.Facts.Current.Host == d.Facts.Node)
}

// volumesForbidPrimary reports whether the resource would lose a volume if this node became primary, and no loss is
// accepted. It publishes that.
func volumesForbidPrimary(d *Decision) bool {
	if !d.HasVolumes || leadsAlone(d) {
		return false
	}
	names := lists.Map(diskstate.Lacks(d.Tree, d.Res, d.Facts.Node), func(v volume.Volume) string { return v.Name })
	if len(names) > 0 {
		d.Say(message.KeyInconsistent, "%s cannot become primary of %s: it has no copy of %s; marsadm failover %s promotes it without that volume",
			d.Facts.Node, d.Res, strings.Join(names, ", "), d.Res)
	}
	own, published := layouts(d)
	return len(names) > 0 || !own.LeadsTo(published)
}

// leadWithOwnVolumes removes the volumes that this node lacks, just before it becomes primary. It reports whether that is
// still to be done.
func leadWithOwnVolumes(d *Decision) (due bool) {
	if d.ConsistentSize == 0 || d.ConsistentSize >= d.Facts.Size {
		return false
	}
	own, _ := layouts(d)
	beginReshape(d, Reshape{Layout: own.Keep(d.ConsistentSize, nil).String(), Leads: true})
	return true
}

// misreadsLog reports whether replay would put records into the wrong volume, and publishes that.
func misreadsLog(d *Decision) bool {
	writer := d.Facts.Current.Host
	if !d.HasVolumes || diskstate.ReplicaSize(d.Tree, d.Res, writer) == 0 {
		return false
	}
	own, published := layouts(d)
	theirs := diskstate.Layout(d.Tree, d.Res, writer)
	if writer == d.Facts.Node || !slices.ContainsFunc(volume.Overlaps(own, theirs), func(o volume.Overlap) bool {
		if o.A.Hole { // replay drops these records
			return !o.B.Hole && published.HasVolumeIn(o.Addr, o.A.Len) && !leadsAlone(d)
		}
		return !o.B.Hole && o.A.Volume != o.B.Volume
	}) {
		return false
	}
	d.Say(message.KeyVolumes, "%s does not replay %s: its volumes of %s (%v) do not fit those of %s (%v); "+
		"marsadm invalidate %s compares everything again",
		d.Facts.Node, d.Facts.Current, d.Res, own, writer, theirs, d.Res)
	return true
}

// syncLimit returns the address up to which a full resync can copy.
func syncLimit(d *Decision) int64 {
	if d.Facts.Layout.IsPlain() {
		return d.Self.Size
	}
	return min(d.Self.Size, d.Facts.Layout.FirstWithout(d.Facts.Disks))
}

// sourceHasOtherVolumes reports whether the primary has other volumes than this node in the part that is to be copied.
func sourceHasOtherVolumes(d *Decision) bool {
	if !d.HasVolumes {
		return false
	}
	own, published := layouts(d)
	return !own.LeadsTo(published) ||
		slices.ContainsFunc(volume.Overlaps(own, diskstate.Layout(d.Tree, d.Res, d.Primary)), func(o volume.Overlap) bool {
			return o.Addr+o.A.Len > d.Self.Synced && (o.A.Hole != o.B.Hole || o.A.Volume != o.B.Volume)
		})
}
