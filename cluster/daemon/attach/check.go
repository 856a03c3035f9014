package attach

import (
	"errors"
	"fmt"
	"sync/atomic"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/cluster/model/verifystate"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in check*.go decides whether a disk still has the data that this node has written, and reports its I/O
// errors.
//
// While marsd does not have a disk open, it can be exchanged, restored from a snapshot or written by other programs.
// Its content then does not belong to the position of this node. So marsd compares samples with the fingerprint
// (device.Fingerprint) before it uses a disk. A disk that differs may be in other use. It stays closed: it is not served,
// not a source of a resync, and not overwritten. The same holds for a disk in which a scrub has proven an edit.

// Checker checks the disk of a resource before each use, and remembers the result.
type Checker struct {
	*replica.Replica
	other   *plan.OtherDisk // see plan.Facts.OtherDisk
	adopted atomic.Bool     // it differs, the administrator has accepted it, and other members do not know that yet
	fault   diskFault
}

// NewChecker returns the Checker of a resource. It continues to report the I/O error that an earlier marsd has published.
func NewChecker(r *replica.Replica, messages message.Board) *Checker {
	last := messages.Current(message.KeyDisk)
	return &Checker{Replica: r, fault: diskFault{msg: last.Message, at: last.Lamport}}
}

// NoteRefused stores the result of a Check that has failed.
func (d *Checker) NoteRefused(other *plan.OtherDisk) { d.other = other }

// NoteAttached stores the result of a Check after which the disk was attached.
func (d *Checker) NoteAttached(adopted bool) {
	d.other = nil
	d.adopted.Store(adopted)
}

// Other returns how the refused disk differs; nil if no disk is refused.
func (d *Checker) Other() *plan.OtherDisk { return d.other }

// Adopted reports whether a disk that differs is in use, and the other members do not know that yet.
func (d *Checker) Adopted() bool { return d.adopted.Load() }

// ErrOtherDisk: the disk does not have the data that this node has written.
var ErrOtherDisk = errors.New("not the disk that this node has written")

// Check compares a disk that is being attached with the fingerprint. adopted: it differs, and the administrator has
// decided to use it.
func (d *Checker) Check(
	s *symlinktree.Snapshot, in plan.MemberState, disk *device.Disk,
) (e *device.Fingerprint, other *plan.OtherDisk, adopted bool, err error) {
	at := in.DiskPosition()
	e = device.OpenFingerprint(d.FS, d.Path(schema.SamplesFile), at, in.Pos.End())
	if other, err := d.checkEdit(s, in); err != nil {
		return nil, other, false, err
	}
	if d.ContentReplaced(s, in) {
		return e, nil, false, e.Discard()
	}
	c := e.Check(disk)
	if c.Differ == 0 {
		return e, nil, false, nil
	}
	other = &plan.OtherDisk{Differ: c.Differ, Places: c.Places, At: at}
	if in.Primary == d.Node && in.GiveUp == at.String() {
		d.Log.Warn("going on with another disk", logkey.Path, in.Disk, "differ", c.Differ, "compared", c.Places)
		return nil, other, true, nil // the fingerprint stays until other members can see that they have to copy this disk
	}
	return nil, other, false, fmt.Errorf("%s: %w: %d of %d places differ", in.Disk, ErrOtherDisk, c.Differ, c.Places)
}

// checkEdit fails if a scrub has proven an edit of the disk, unless a full resync is about to overwrite it. The result
// counts blocks of the size of a sample.
func (d *Checker) checkEdit(s *symlinktree.Snapshot, in plan.MemberState) (*plan.OtherDisk, error) {
	edit, closes := verifystate.ClosingEdit(s, d.Res, d.Node)
	if !closes || in.Synced == 0 {
		return nil, nil
	}
	blocks := func(bytes int64) int { return int((bytes + snapshot.SampleSize - 1) / snapshot.SampleSize) }
	other := &plan.OtherDisk{Differ: blocks(edit.Bytes), Places: blocks(in.Size), At: in.DiskPosition()}
	return other, fmt.Errorf("%s: %w: a scrub has found %d bytes different", in.Disk, ErrOtherDisk, edit.Bytes)
}

// JustDecided reports, once, that the operator has decided about a disk that differs.
func (d *Checker) JustDecided(s *symlinktree.Snapshot) bool {
	o := d.other
	if o == nil || o.Decided {
		return false
	}
	in := plan.ReadMemberState(s, d.Res, d.Node)
	lossAccepted := in.Primary == d.Node && in.GiveUp == o.At.String()
	o.Decided = d.ContentReplaced(s, in) || lossAccepted
	return o.Decided
}

// CheckClosed compares a disk before an incremental resync. The resync copies only the regions that have changed
// according to the logs, so the rest has to be what this node has written.
func (d *Checker) CheckClosed(in *plan.MemberState) error {
	if _, err := d.checkEdit(d.Links(), *in); err != nil {
		return err
	}
	disk, err := d.OpenDisk(in.Disk)
	if err != nil {
		return err
	}
	if s := d.Links(); diskstate.HasVolumes(s, d.Res, d.Node) {
		if _, err := OpenVolumes(d.Replica, s, disk, diskstate.Layout(s, d.Res, d.Node)); err != nil {
			return errors.Join(err, disk.Close())
		}
	}
	c := device.OpenFingerprint(d.FS, d.Path(schema.SamplesFile), in.DiskPosition(), in.Pos.End()).Check(disk)
	if err := disk.Close(); err != nil {
		return err
	}
	if c.Differ > 0 {
		return fmt.Errorf("%s: %w: %d of %d sampled places differ", in.Disk, ErrOtherDisk, c.Differ, c.Places)
	}
	return nil
}

// ContentReplaced reports whether the fingerprint does not apply to the present content of the disk: the disk will be
// copied or compared as a whole, the resource is new or was in emergency mode, or fake-sync has declared the disk equal
// since.
func (d *Checker) ContentReplaced(s *symlinktree.Snapshot, in plan.MemberState) bool {
	if in.Synced == 0 || d.followsGap(s, in) {
		return true
	}
	faked := schema.Faked.Of(d.Res, d.Node).Read(s)
	if !faked.V.All {
		return false
	}
	st, err := d.FS.Lstat(d.Path(schema.SamplesFile))
	return err != nil || st.ModTime().Before(faked.Stamp.Time())
}

// followsGap reports whether the disk has had no record since the resource was created or was in emergency mode.
func (d *Checker) followsGap(s *symlinktree.Snapshot, in plan.MemberState) bool {
	before, ok := history.Read(s, d.Res).Link(d.Node, in.Pos.Seq-1)
	return ok && before.IsHole() && in.Pos.End() == 0
}

// EmptyMapOwner returns what decides whether the stored map of empty ranges applies to the disk that is being attached.
func (d *Checker) EmptyMapOwner(s *symlinktree.Snapshot, in plan.MemberState, adopted bool) emptymap.Owner {
	o := emptymap.Owner{
		FS: d.FS, Path: d.Path(schema.EmptyFile),
		Member:   schema.Disk.Of(d.Res, d.Node).Read(s).Stamp.String(),
		Start:    schema.SkipCheck.Of(d.Res, d.Node).Read(s).Stamp.String(),
		Unlogged: !in.Consistent() || d.followsGap(s, in),
		Replaced: adopted,
	}
	o.Accepted = func() string {
		if faked := schema.Faked.Of(d.Res, d.Node).Read(d.Tree); faked.V.All {
			return faked.Stamp.String()
		}
		return ""
	}
	return o
}

// TrackBadBlocks gives a disk its list of bad blocks. The disk must have passed its check, because the list would take
// the sectors of another disk for rewritten.
func (d *Checker) TrackBadBlocks(disk *device.Disk) error {
	cfg := badblocks.Config{FS: d.FS, Path: d.Path(schema.LostFile), Changed: d.Wake}
	return disk.TrackBadBlocks(cfg)
}

// FinishAdoption removes the fingerprint of the former disk. It is called when other members know that they have to
// copy the present one.
func (d *Checker) FinishAdoption() error {
	if !d.adopted.Load() {
		return nil
	}
	if err := device.OpenFingerprint(d.FS, d.Path(schema.SamplesFile), logfile.Position{}, 0).Discard(); err != nil {
		return err
	}
	d.adopted.Store(false)
	return nil
}

// WrittenInvalidReason returns why the stored change tracking does not apply to the disk that is being attached; nil if
// it does.
func (d *Checker) WrittenInvalidReason(s *symlinktree.Snapshot, in plan.MemberState) error {
	if schema.Faked.Of(d.Res, d.Node).Get(s).All {
		return errors.New("fake-sync was used on the disk")
	}
	if !in.Consistent() {
		return errors.New("the disk was copied from another member")
	}
	return nil
}

// ChangedBeforeSync reports whether a disk that a resync will overwrite is known to differ from what this node has
// written. marsadm invalidate has replaced the position to which the fingerprint belongs.
func (d *Checker) ChangedBeforeSync(in plan.MemberState, disk *device.Disk, window *snapshot.RecoveryWindow) bool {
	if in.Synced > 0 {
		return false
	}
	at, known := window.DetachedAt()
	if !known {
		return false
	}
	return device.OpenFingerprint(d.FS, d.Path(schema.SamplesFile), logfile.Position{Log: at.Log, Offset: at.Min},
		at.End).Check(disk).Differ > 0
}
