package plan

import (
	"slices"

	"mars/cluster/history"
	"mars/cluster/internal/logstate"
	"mars/cluster/internal/role/takeover"
	"mars/cluster/internal/volumes/growth"
	"mars/internal/format/extent"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/logfile"
)

// The log orders the changes of the layout among the writes (P21): the primary writes a layout record, and the replay of
// a member waits there until the member has applied it. The link size announces the change, so that disks can be prepared.

// passLayoutRecord applies the layout for which replay waits. done: as for resize.
func (d *decision) passLayoutRecord() (done bool) {
	own, published := d.layouts()
	next, awaited := volume.AfterRecord(own, d.f.LayoutRecord), logfile.Name{}
	if d.f.LayoutRecord == nil && d.f.Zeroing.ReplayWaits && d.in.sizes.ByLog {
		// A primary of an older release has used the new part without a record.
		if zeroed := d.announcedZeroes(); zeroed > 0 {
			published = published.Cut(zeroed)
		}
		next, awaited = own.Follow(published, d.needsRemoved)
	}
	switch {
	case d.f.Mode == ModeLogging || next.Same(own):
		return false
	case !next.LeadsTo(published):
		// The writer can have failed before it has announced its change of the volumes. A member that takes over does that.
		_, takesOver := takeover.Accepted(d.s, d.r, d.f.Node, d.f.Current)
		return takesOver && d.primary == d.f.Node && d.changesVolumes(next) && d.beginReshape(Reshape{Layout: next.String()})
	case next.Size() > d.in.Size && next.Size() <= d.in.sizes.ZeroTo:
		return d.markZeroed(next.Size())
	case !d.in.hasVolumes:
		return false // resize applies the size
	}
	return d.beginReshape(Reshape{Layout: next.String(), Awaited: awaited})
}

// announcedZeroes returns the size up to which the device has grown by zeroes that this replica does not use yet; 0 if
// it has not.
func (d *decision) announcedZeroes() int64 {
	if s := d.in.sizes; min(s.ZeroTo, s.Device) > s.Replica {
		return min(s.ZeroTo, s.Device)
	}
	return 0
}

// markZeroed adds the zeroed part up to size to the replica, and reports whether the disk is ready for that.
func (d *decision) markZeroed(size int64) (ready bool) {
	if ready = size > 0 && d.f.Zeroing.Ready >= size; ready {
		d.emit(MarkZeroed{size})
	}
	return ready
}

// changesVolumes reports whether a layout adds or removes a volume of this replica.
func (d *decision) changesVolumes(next volume.Layout) bool {
	own, _ := d.layouts()
	return !next.Reads(own) || slices.ContainsFunc(next.Volumes(), func(v volume.Volume) bool { return v.Start >= own.Size() })
}

// growthUnannounced reports whether replay waits before the record of a growth of which no link has arrived. The content
// of the new part is unknown then.
func (d *decision) growthUnannounced() bool {
	own, published := d.layouts()
	next := volume.AfterRecord(own, d.f.LayoutRecord)
	return next.Size() > max(own.Size(), published.Size(), d.in.sizes.ZeroTo) && !d.changesVolumes(next)
}

// takePrepared lets a member that is about to become primary apply the announced changes for which its disks are ready.
// Its log can lack their records. It reports whether such a change is due.
func (d *decision) takePrepared() (due bool) {
	if d.markZeroed(d.announcedZeroes()) {
		return true
	}
	own, published := d.layouts()
	for p := range published.Pieces(own.Size(), published.Size()) {
		v, _ := published.Find(p.Volume)
		if p.Hole || v.Start != p.Addr || own.SizeOf(v.Name) > 0 || !growth.Disk(d.s, d.r, d.f.Node, v).Equal || !d.in.Consistent() {
			break
		}
		return d.beginReshape(Reshape{Layout: own.Grow(v.Name, p.Len).String()})
	}
	return false
}

// logLayout lets a primary write a layout record if a member waits for one that its log may lack, and reports that. This
// primary can have changed its layout before it began to log.
func (d *decision) logLayout() (due bool) {
	own, _ := d.layouts()
	if d.f.LogState != logstate.Sound || d.f.Holdoff != "" || d.f.Withheld {
		return false
	}
	due = slices.ContainsFunc(d.in.members, func(m string) bool {
		return m != d.f.Node && d.awaitsRecord(m, own)
	})
	if due {
		d.transition(LogLayout{})
	}
	return due
}

// awaitsRecord reports whether a member has an older layout, and no record ahead of its replay changes that.
func (d *decision) awaitsRecord(m string, own volume.Layout) bool {
	theirs := growth.Layout(d.s, d.r, m)
	if theirs.Same(own) || !theirs.LeadsTo(own) || !growth.Read(d.s, d.r, m).ByLog {
		return false
	}
	at, logged := schema.Replay.Of(d.r, m).Get(d.s), d.f.LayoutLogged
	passed := at.Origin == d.f.Node && !extent.After(logged, logfile.Position{Log: logfile.Name{Seq: at.Seq, Host: at.Origin}, Offset: at.Min})
	return logged.Log.IsZero() || passed && d.h.Relate(m, d.f.Node).Kind == history.Equal
}
