package plan

import (
	"slices"
	"strings"

	"mars/cluster/internal/logstate"
	"mars/cluster/internal/volumes/growth"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/logfile"
)

// The designated primary decides which volumes a resource has: it changes its own layout first, and then publishes it.
// A consistent member follows the layout records in the log. Other members follow the published layout, and so do all if
// the primary has a release without those records.

// reshape takes the next step toward the layout that this node has to have. done: as for resize.
func (d *decision) reshape() (done bool) {
	switch {
	case d.f.Mode != ModeLogging:
		done = d.followLayout()
	case d.primary == d.f.Node:
		done = d.leadLayout()
	}
	if d.f.ResizeFailed != "" {
		d.say(ReasonResize, "%s", d.f.ResizeFailed)
	}
	return done
}

// layouts returns the layout of the engine and that of the resource.
func (d *decision) layouts() (own, published volume.Layout) {
	if own = d.f.Layout; own == nil {
		own = volume.Plain(d.f.Size)
	}
	return own, schema.Layout.Of(d.r).Get(d.s)
}

// beginReshape adds a Reshape unless the last one has just failed, and reports whether it is due.
func (d *decision) beginReshape(a Reshape) (due bool) {
	if d.f.ResizeFailed != "" {
		return false
	}
	d.stopSync()
	d.transition(a)
	return true
}

// leadLayout handles the primary. It overrules changes that another primary has published, and carries out the orders of
// add-volume and remove-volume.
func (d *decision) leadLayout() (done bool) {
	own, published := d.layouts()
	next := own.Keep(own.Size(), published)
	for p := range next.Pieces(max(own.Size(), d.in.Size), next.Size()) {
		if !p.Hole && (p.Addr > own.Size() || d.announcedZeroes() > 0) {
			next = next.Cut(p.Addr) // the rest has to be zeroed first
			break
		}
	}
	if !next.Same(own) {
		return d.beginReshape(Reshape{Layout: next.String(), Leads: true})
	}
	if own.Size() < published.Size() || d.f.LogState != logstate.Sound || d.f.Withheld {
		return false
	}
	if !own.Same(published) {
		d.transition(PublishLayout{d.nextOwn()})
		return d.f.Holdoff == ""
	}
	if order := d.orderedLayout(); own.LeadsTo(order) && !own.Same(order) {
		return d.beginReshape(Reshape{Layout: order.String(), Leads: true})
	}
	return false
}

// orderedLayout returns the layout that marsadm has ordered from this node; nil if there is no such order.
func (d *decision) orderedLayout() volume.Layout {
	if order := schema.WantedLayout.Of(d.r, d.f.Node).Read(d.s); order.V != nil && order.Stamp > schema.Size.Of(d.r).Read(d.s).Stamp {
		return order.V
	}
	return nil
}

// followLayout handles a member that is not primary.
func (d *decision) followLayout() (done bool) {
	own, published := d.layouts()
	switch {
	case d.f.HeldInUse:
		return false // it remains primary, and its devices stay as they are
	case !own.LeadsTo(published):
		if !d.leadsAlone() {
			d.say(reasonVolumes, "the volumes of %s on %s (%v) do not fit those of the resource (%v): "+
				"marsadm invalidate %s compares everything again",
				d.r, d.f.Node, own, published, d.r)
		}
		return false
	}
	next, awaited := own, logfile.Name{} // see passLayoutRecord
	if !d.in.sizes.ByLog {
		next, awaited = own.Follow(published.Cut(max(own.Size(), d.in.Size)), d.needsRemoved)
	} else if d.in.Size > own.Size() {
		next = own.Keep(own.Size(), published).Cut(d.in.Size) // the part that is marked as zeroed
	}
	if !next.Same(own) || d.hasUnopenedDisk(own) {
		return d.beginReshape(Reshape{Layout: next.String(), Awaited: awaited})
	}
	return false
}

// needsRemoved reports whether this replica is at a position at which a removed volume belongs to the other ones.
func (d *decision) needsRemoved(v volume.Volume, removed logfile.Name) bool {
	cur := d.f.Current
	switch {
	case v.End > d.in.Synced && d.in.consistentSize == 0: // it becomes consistent only after the removal
		return false
	case removed.IsZero() || cur == removed:
		return false
	case cur.Seq <= removed.Seq || d.h.Follows(removed, cur):
		return cur.Seq <= removed.Seq
	}
	there, has := growth.Layout(d.s, d.r, cur.Host).Find(v.Name) // the links that relate the logs can be gone
	return has && there.Start == v.Start
}

// hasUnopenedDisk reports whether a volume of the engine has got a disk.
func (d *decision) hasUnopenedDisk(own volume.Layout) bool {
	return !d.f.DiskFailed && slices.ContainsFunc(own.Volumes()[1:], func(v volume.Volume) bool {
		_, open := d.f.Disks[v.Name]
		return !open && growth.Disk(d.s, d.r, d.f.Node, v).Path != ""
	})
}

// releaseWithdrawnDisk handles a secondary whose disk link for a volume was deleted. add-volume does that, because the
// member can have a volume of the same name and place that an earlier primary has added. done: as for resize.
func (d *decision) releaseWithdrawnDisk() (done bool) {
	if !d.in.hasVolumes || d.primary == d.f.Node || d.f.Mode == ModeLogging || d.f.HeldInUse {
		return false
	}
	published := schema.Layout.Of(d.r).Get(d.s)
	for _, v := range growth.Layout(d.s, d.r, d.f.Node).Volumes() {
		now, _ := published.Find(v.Name)
		_, open := d.f.Disks[v.Name]
		switch {
		case v.Name == volume.First || now.Start != v.Start || !schema.VolumeDisk.Of(d.r, d.f.Node, v.Name).Read(d.s).Deleted:
		case d.in.Synced > v.Start:
			d.stopSync()
			d.emit(InvalidateTail{v.Start})
			return true
		case open:
			d.stopSync()
			d.stopFetch()
			d.transition(Detach{}) // the next attach does without that disk
			return true
		}
	}
	return false
}

// leadsAlone reports whether this designated node may become primary whatever volumes others have: it takes over, or it
// was the last primary.
func (d *decision) leadsAlone() bool {
	return d.primary == d.f.Node && (d.forced || d.f.Current.Host == d.f.Node)
}

// volumesForbidPrimary reports whether the resource would lose a volume if this node became primary, and no loss is
// accepted. It publishes that.
func (d *decision) volumesForbidPrimary() bool {
	if !d.in.hasVolumes || d.leadsAlone() {
		return false
	}
	var names []string
	for _, v := range growth.Lacks(d.s, d.r, d.f.Node) {
		names = append(names, v.Name)
	}
	if len(names) > 0 {
		d.say(ReasonInconsistent, "%s cannot become primary of %s: it has no copy of %s; marsadm failover %s takes over without",
			d.f.Node, d.r, strings.Join(names, ", "), d.r)
	}
	own, published := d.layouts()
	return len(names) > 0 || !own.LeadsTo(published)
}

// leadWithOwnVolumes removes the volumes that this node lacks, just before it becomes primary. It reports whether that is
// still to be done.
func (d *decision) leadWithOwnVolumes() (due bool) {
	if d.in.consistentSize == 0 || d.in.consistentSize >= d.f.Size {
		return false
	}
	own, _ := d.layouts()
	d.beginReshape(Reshape{Layout: own.Keep(d.in.consistentSize, nil).String(), Leads: true})
	return true
}

// misreadsLog reports whether replay would put records into the wrong volume, and publishes that.
func (d *decision) misreadsLog() bool {
	writer := d.f.Current.Host
	if !d.in.hasVolumes || growth.ReplicaSize(d.s, d.r, writer) == 0 {
		return false
	}
	own, published := d.layouts()
	theirs := growth.Layout(d.s, d.r, writer)
	if writer == d.f.Node || !slices.ContainsFunc(volume.Overlaps(own, theirs), func(o volume.Overlap) bool {
		if o.A.Hole { // replay drops these records
			return !o.B.Hole && published.HasVolumeIn(o.Addr, o.A.Len) && !d.leadsAlone()
		}
		return !o.B.Hole && o.A.Volume != o.B.Volume
	}) {
		return false
	}
	d.say(reasonVolumes, "%s does not replay %s: its volumes of %s (%v) do not fit those of %s (%v); "+
		"marsadm invalidate %s compares everything again",
		d.f.Node, d.f.Current, d.r, own, writer, theirs, d.r)
	return true
}

// syncLimit returns the address up to which a full sync can copy.
func (d *decision) syncLimit() int64 {
	if d.f.Layout.IsPlain() {
		return d.in.Size
	}
	return min(d.in.Size, d.f.Layout.FirstWithout(d.f.Disks))
}

// sourceHasOtherVolumes reports whether the primary has other volumes than this node in the part that is to be copied.
func (d *decision) sourceHasOtherVolumes() bool {
	if !d.in.hasVolumes {
		return false
	}
	own, published := d.layouts()
	return !own.LeadsTo(published) ||
		slices.ContainsFunc(volume.Overlaps(own, growth.Layout(d.s, d.r, d.primary)), func(o volume.Overlap) bool {
			return o.Addr+o.A.Len > d.in.Synced && (o.A.Hole != o.B.Hole || o.A.Volume != o.B.Volume)
		})
}
