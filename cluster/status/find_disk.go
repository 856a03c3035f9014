package status

import (
	"cmp"
	"fmt"
	"slices"
	"syscall"

	"mars/cluster/internal/admission/trust"
	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// disk reports a disk that is missing, has failed, or is not open. It returns true if nothing can be replicated because
// of that.
func (x *finder) disk() bool {
	r := x.r
	attach := schema.Attach.Of(x.res(), x.r.Host).Path
	missing, link := x.missingDisk()
	switch {
	case x.c.Designated() == r.Host && x.withoutDisk(r.Host):
	case missing != "" && slices.Contains(r.ActualPrimaries, r.Host) && x.c.soundCopy(r.Host) != "":
		x.add("disk-lost-primary", link, "disk", missing, "sound", x.c.soundCopy(r.Host))
	case missing != "":
		x.add("disk-missing", link, "disk", missing)
	case Unconfirmed(x.c.Tree, r.Resource, r.Host): // replacedMachine reports it
	case r.Disk.Error == -int64(syscall.ENOSPC):
		x.add("disk-full", schema.DiskError.Of(x.res(), x.r.Host).Path, "disk", x.c.anyDisk(r.Host), "disks", words(x.c.disks(r.Host)))
	case r.Disk.Error != 0:
		x.diskFailed(schema.DiskError.Of(x.res(), x.r.Host).Path, ErrnoText(fmt.Sprint(r.Disk.Error)))
	case !r.Wanted.Attach && r.Active.Attach:
		x.add("detaching", attach)
	case !r.Wanted.Attach:
		x.add("detached", attach)
	case x.c.knowsNoVolumes(r.Host): // olderRelease reports it
	case !r.Active.Attach && r.Log.Damage == "" && (r.Log.ReplayCode == nil || *r.Log.ReplayCode >= 0) &&
		!OtherDisk(x.c.Tree, r.Resource, r.Host):
		x.add("not-attached", schema.IsAttached.Of(x.res(), x.r.Host).Path, "disk", x.c.failedDisk(r.Host),
			"reason", AttachError(x.c.Tree, x.res(), r.Host))
	default:
		if fault := x.diskFault(r.Host); fault != "" {
			x.diskFailed(x.source().Link(message.KeyDisk), fault) // the disk still works, except for some sectors
		}
		return false
	}
	return true
}

// missingDisk returns a disk with content that is not there, and the link that names it; "" if there is none.
func (x *finder) missingDisk() (path, link string) {
	r := x.r
	if r.Disk.Present != nil && !*r.Disk.Present {
		return r.Disk.Path, schema.Disk.Of(x.res(), r.Host).Path
	}
	for _, v := range r.Volumes {
		if v.Disk != "" && v.SyncRest < v.SizeBytes && x.c.diskAbsent(r.Host, v.Disk) {
			return v.Disk, schema.VolumeDisk.Of(x.res(), r.Host, v.Name).Path
		}
	}
	return "", ""
}

func (x *finder) diskFault(host string) string { return DiskFault(x.c.Tree, x.res(), host) }

// diskFailed reports a disk error. It never advises to discard the last good replica.
func (x *finder) diskFailed(link, fault string) {
	sound, name := x.c.soundCopy(x.r.Host), "disk-failed"
	switch {
	case sound == "":
		name = "disk-failed-last"
	case slices.Contains(x.r.ActualPrimaries, x.r.Host):
		name = "disk-failed-primary"
	}
	x.add(name, link, "disk", x.c.failedDisk(x.r.Host), "error", fault, "sound", sound)
}

// otherDisk reports that the disk is not the one that its host has written.
func (x *finder) otherDisk() bool {
	r := x.r
	if !OtherDisk(x.c.Tree, r.Resource, r.Host) {
		return false
	}
	differ, places, _ := DiskDifferences(x.c.Tree, x.res(), r.Host)
	sound, name := x.c.soundCopy(r.Host), "disk-exchanged"
	if sound == "" { // an unreachable member can have one
		sound, _, _ = FullestCopy(x.c.Tree, x.res(), r.Host)
	}
	switch {
	case x.c.designatedOrLast() == r.Host && sound != "":
		name = "disk-exchanged-primary"
	case x.c.designatedOrLast() == r.Host:
		name = "disk-exchanged-last"
	}
	x.add(name, schema.DiskDiffers.Of(x.res(), x.r.Host).Path, "disk", x.c.anyDisk(r.Host),
		"differ", fmt.Sprint(differ), "places", fmt.Sprint(places), "sound", sound)
	return true
}

// replacedMachine reports that the machine of this host or of the primary was reinstalled or restored.
func (x *finder) replacedMachine() bool {
	r, t := x.res(), x.c.Tree
	own := Unconfirmed(t, x.r.Resource, x.r.Host)
	lost := LostPrimary(t, r)
	if lost == "" {
		if own {
			x.add("unconfirmed", schema.Unconfirmed.Of(x.res(), x.r.Host).Path, "member", x.r.Host, "memberdisk", x.c.joinWords(x.r.Host))
		}
		return own
	}
	best, bytes, why := FullestCopy(t, r, lost)
	name := "primary-replaced-ahead"
	switch {
	case best == "":
		name = "primary-replaced-alone"
	case bytes == 0 && why == "":
		name = "primary-replaced"
	case RestoredBehind(t, r, lost, best):
		name = "primary-replaced-behind"
	}
	x.add(name, schema.Unconfirmed.Of(r, lost).Path, "lost", lost, "lostdisk", x.c.joinWords(lost), "best", best,
		"missing", MissingText(bytes, why))
	if own && lost != x.r.Host {
		x.add("unconfirmed", schema.Unconfirmed.Of(x.res(), x.r.Host).Path, "member", x.r.Host, "memberdisk", x.c.joinWords(x.r.Host))
	}
	return true
}

// sourceDiskFaulty reports, to a replica that is being copied, that the disk of the primary has errors. It returns true
// if that stops the full sync.
func (x *finder) sourceDiskFaulty() bool {
	p := x.c.Designated()
	fault := x.diskFault(p)
	if p == x.r.Host || fault == "" {
		return false
	}
	link := message.Of(x.res(), p).Link(message.KeyDisk)
	disk := x.c.failedDisk(p)
	if sound := x.c.soundCopy(p); sound != "" && sound != x.r.Host {
		x.add("source-failing", link, "sourcedisk", disk, "error", fault, "sound", sound)
		return false
	}
	x.add("source-unreadable", link, "sourcedisk", disk, "error", fault)
	return x.r.Wanted.Sync && !x.r.Active.Sync
}

// soundCopy returns the reachable member, except host, with the newest consistent replica on a disk without errors; ""
// if there is none.
func (c *Context) soundCopy(host string) (best string) {
	var rest int64
	for _, m := range Members(c.Tree, c.Res) {
		if m == host || trust.IsBackup(c.Tree, m) || !c.Alive(m) || DiskFault(c.Tree, c.Resource(), m) != "" ||
			schema.DiskError.Of(c.Resource(), m).Get(c.Tree) != 0 ||
			!c.Consistent(m, true) || c.BehindHole(m) != "" || c.refusedLog(m) != "" || c.Split().Found {
			continue
		}
		if left := c.Amounts(m).WorkRest(); best == "" || left < rest {
			best, rest = m, left
		}
	}
	return best
}

// DiskFault returns the last unacknowledged error of the disk of a host; "" if there is none.
func DiskFault(t Tree, r symlinktree.Resource, host string) string {
	if !schema.IsAttached.Of(r, host).Get(t) {
		return "" // it could not be opened: see AttachError
	}
	m := message.Of(r, host).Get(t, message.KeyDisk)
	return cmp.Or(m.Reason.Arg(message.Cause), m.Text)
}

// DiskDifferences reads the link DiskDiffers: how many of the sampled blocks differ, and the position that the disk
// should have.
func DiskDifferences(t Tree, r symlinktree.Resource, host string) (differ, places int64, at string) {
	d, ok := schema.DiskDiffers.Of(r, host).Lookup(t)
	if ok {
		at = d.At.String()
	}
	return int64(d.Differ), int64(d.Places), at
}
