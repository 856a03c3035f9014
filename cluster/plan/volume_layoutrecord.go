package plan

import (
	"slices"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// The log orders the changes of the layout among the writes (P21): the primary writes a layout record, and the replay of
// a member waits there until the member has applied it. The link size announces the change, so that disks can be prepared.

// passLayoutRecord applies the layout for which replay waits. done: as for Resize.
func passLayoutRecord(d *Decision) (done bool) {
	own, published := layouts(d)
	next, awaited := volume.AfterRecord(own, d.Facts.LayoutRecord), logfile.Name{}
	if d.Facts.LayoutRecord == nil && d.Facts.Zeroing.ReplayWaits && d.Sizes.ByLog {
		// The logs of the versions up to 0.3 use the new part without a record.
		if zeroed := announcedZeroes(d); zeroed > 0 {
			published = published.Cut(zeroed)
		}
		next, awaited = follow(d, own, published)
	}
	switch {
	case d.Facts.Mode == ModeLogging || next.Same(own):
		return false
	case !next.LeadsTo(published):
		// The writer may have failed before it has announced its change of the volumes. A member that is promoted does
		// that.
		_, takesOver := failover.Accepted(d.Tree, d.Res, d.Facts.Node, d.Facts.Current)
		return takesOver && d.Primary == d.Facts.Node && changesVolumes(d, next) && beginReshape(d, Reshape{Layout: next.String()})
	case next.Size() > d.Self.Size && next.Size() <= d.Sizes.ZeroTo:
		return markZeroed(d, next.Size())
	case !d.HasVolumes:
		return false // Resize applies the size
	}
	return beginReshape(d, Reshape{Layout: next.String(), Awaited: awaited})
}

// announcedZeroes returns the size up to which the device has grown by zeroes that this replica does not use yet; 0 if
// it has not.
func announcedZeroes(d *Decision) int64 {
	if s := d.Sizes; min(s.ZeroTo, s.Device) > s.Replica {
		return min(s.ZeroTo, s.Device)
	}
	return 0
}

// markZeroed adds the zeroed part up to size to the replica, and reports whether the disk is ready for that.
func markZeroed(d *Decision, size int64) (ready bool) {
	ready = size > 0 && d.Facts.Zeroing.Ready >= size
	if ready {
		d.Emit(MarkZeroed{Size: size})
	}
	return ready
}

// changesVolumes reports whether a layout adds or removes a volume of this replica.
func changesVolumes(d *Decision, next volume.Layout) bool {
	own, _ := layouts(d)
	return !next.Reads(own) || slices.ContainsFunc(next.Volumes(), func(v volume.Volume) bool { return v.Start >= own.Size() })
}

// growthUnannounced reports whether replay waits before the record of a growth of which no link has arrived. The content
// of the new part is unknown then.
func growthUnannounced(d *Decision) bool {
	own, published := layouts(d)
	next := volume.AfterRecord(own, d.Facts.LayoutRecord)
	return next.Size() > max(own.Size(), published.Size(), d.Sizes.ZeroTo) && !changesVolumes(d, next)
}

// takePrepared lets a member that is about to become primary apply the announced changes for which its disks are ready.
// Its log can lack their records. It reports whether such a change is due.
func takePrepared(d *Decision) (due bool) {
	if markZeroed(d, announcedZeroes(d)) {
		return true
	}
	own, published := layouts(d)
	for p := range published.Pieces(own.Size(), published.Size()) {
		v, _ := published.Find(p.Volume)
		if p.Hole || v.Start != p.Addr || own.SizeOf(v.Name) > 0 || !diskstate.VolumeDisk(d.Tree, d.Res, d.Facts.Node, v).Equal || !d.Self.Consistent() {
			break
		}
		return beginReshape(d, Reshape{Layout: own.Grow(v.Name, p.Len).String()})
	}
	return false
}

// planLogLayout lets a primary write a layout record if a member waits for one that its log may lack, and reports that. This
// primary may have changed its layout before it began to log.
func planLogLayout(d *Decision) (due bool) {
	own, _ := layouts(d)
	if d.Facts.LogState != LogSound || d.Facts.Holdoff != "" || d.Facts.Withheld {
		return false
	}
	due = slices.ContainsFunc(d.Members, func(m string) bool {
		return m != d.Facts.Node && awaitsRecord(d, m, own)
	})
	if due {
		d.Transition(LogLayout{})
	}
	return due
}

// awaitsRecord reports whether a member has an older layout, and no record ahead of its replay changes that.
func awaitsRecord(d *Decision, m string, own volume.Layout) bool {
	theirs := diskstate.Layout(d.Tree, d.Res, m)
	if theirs.Same(own) || !theirs.LeadsTo(own) || !diskstate.ReadSizes(d.Tree, d.Res, m).ByLog {
		return false
	}
	at, logged := schema.Replay.Of(d.Res, m).Get(d.Tree), d.Facts.LayoutLogged
	passed := at.Origin == d.Facts.Node && !extent.After(logged, at.Start())
	return logged.Log.IsZero() || (passed && d.History.Relate(m, d.Facts.Node).Kind == history.Equal)
}
