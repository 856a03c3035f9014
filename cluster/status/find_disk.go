package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/remote"
	"mars/cluster/model/service"
	"mars/cluster/model/verifystate"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// disk reports a disk that is missing, has failed, or is not open. It returns true if nothing can be replicated because
// of that.
func (x *finder) disk() bool {
	r := x.r
	attach := schema.Attach.Of(x.Res, x.Host).Path
	missing, link := x.missingDisk()
	logIsIntact := r.Log.Damage == "" && (r.Log.ReplayCode == nil || *r.Log.ReplayCode >= 0)
	if x.Designated() == r.Host {
		if reported := x.withoutDisk(r.Host); reported {
			return true
		}
	}
	switch failure := diskstate.Kind(r.Disk.Failure); {
	case missing != "" && slices.Contains(r.ActualPrimaries, r.Host) && x.HealthyCopy(r.Host) != "":
		x.Add(condDiskLostPrimary, link, "disk", missing, "replica", x.HealthyCopy(r.Host), "live", x.liveOption(r.Host))
	case missing != "":
		x.Add(condDiskMissing, link, "disk", missing)
	case x.Unconfirmed(r.Host): // replacedMachine reports it
	case failure == diskstate.Full:
		x.Add(condDiskFull, schema.DiskError.Of(x.Res, x.Host).Path, "disk", x.anyDisk(r.Host), "disks", input.ShellWords(x.disks(r.Host)...),
			"reserve", x.diskReserve(), "escape", x.escapeFromFullDisk())
	case failure == diskstate.Hanging:
		x.diskFailed(x.Source().Link(message.KeyDiskState), "it does not answer")
	case r.Disk.Error != 0:
		x.diskFailed(schema.DiskError.Of(x.Res, x.Host).Path, errnoPhrase(r.Disk.Error))
	case !r.Wanted.Attach && r.Active.Attach:
		x.Add(condDetaching, attach)
	case !r.Wanted.Attach:
		x.Add(condDetached, attach)
	case !r.Active.Attach && x.is(schema.Resyncing, r.Host): // marsd keeps the disk closed while it prepares a resync
		left := "up to " + wording.Bytes(member.MostChanged(x.Tree, x.Res, r.Host))
		x.Add(CondSyncStarting, schema.Resyncing.Of(x.Res, r.Host).Path, "left", left)
	case !r.Active.Attach && logIsIntact && !OtherDisk(x.Tree, r.Resource, r.Host):
		x.Add(condNotAttached, schema.IsAttached.Of(x.Res, x.Host).Path, "disk", x.failedDisk(r.Host),
			"reason", AttachError(x.Tree, x.Res, r.Host))
	default:
		if fault := x.diskFault(r.Host); fault != "" {
			x.diskFailed(x.Source().Link(message.KeyDisk), fault) // the disk still works, except for some sectors
		}
		return false
	}
	return true
}

// missingDisk returns a disk with content that is not there, and the link that names it; "" if there is none.
func (x *finder) missingDisk() (path, link string) {
	r := x.r
	if r.Disk.Present != nil && !*r.Disk.Present {
		return r.Disk.Path, schema.Disk.Of(x.Res, r.Host).Path
	}
	for _, v := range r.Volumes {
		if v.Disk != "" && v.SyncRest < v.SizeBytes && x.diskAbsent(r.Host, v.Disk) {
			return v.Disk, schema.VolumeDisk.Of(x.Res, r.Host, v.Name).Path
		}
	}
	return "", ""
}

func (x *finder) diskFault(host string) string { return DiskFault(x.Tree, x.Res, host) }

// diskFailed reports a disk error. It never advises to discard the last good replica.
func (x *finder) diskFailed(link, fault string) {
	healthy, condition := x.HealthyCopy(x.Host), condDiskFailed
	switch {
	case healthy == "":
		condition = condDiskFailedLast
	case slices.Contains(x.r.ActualPrimaries, x.Host):
		condition = condDiskFailedPrimary
	}
	x.Add(condition, link, "disk", x.failedDisk(x.Host), "error", fault, "replica", healthy,
		"reserve", x.diskReserve(), "live", x.liveOption(x.Host))
}

// diskReserve returns a sentence on how long the host can take writes without its disk; "" if that is not known.
func (x *finder) diskReserve() string {
	if reserve, known := diskstate.ReserveOf(x.Tree, x.Res, x.Host); known {
		return ". Without the disk " + reserve.String()
	}
	return ""
}

// escapeFromFullDisk returns a sentence with the handover from a primary whose disk stays full; "" if there is none.
func (x *finder) escapeFromFullDisk() string {
	if healthy := x.HealthyCopy(x.Host); healthy != "" && slices.Contains(x.r.ActualPrimaries, x.Host) {
		return fmt.Sprintf(". Or hand over, on %s: marsadm primary %s%s", healthy, x.Res, x.liveOption(x.Host))
	}
	return ""
}

// liveOption returns the option with which a handover keeps the users of the device of a primary, if it has users and
// the option is allowed.
func (x *finder) liveOption(primary string) string {
	t, r := x.Tree, x.Res
	used := schema.OpenCount.Of(r, primary).Get(t) > 0 || len(remote.Attachments(t, r)) > 0
	hasService := schema.StartUnit.Of(r).Get(t) != "" || service.IsActive(t, r, primary)
	if !used || hasService {
		return ""
	}
	return " --live"
}

// otherDisk reports that the disk is not the one that its host has written.
func (x *finder) otherDisk() bool {
	r := x.r
	if !OtherDisk(x.Tree, r.Resource, r.Host) {
		return false
	}
	if _, closes := verifystate.ClosingEdit(x.Tree, x.Res, r.Host); closes {
		x.Add(CondDiskEdited, schema.DiskDiffers.Of(x.Res, x.Host).Path, "disk", x.anyDisk(r.Host))
		return true
	}
	differ, places, _ := DiskDifferences(x.Tree, x.Res, r.Host)
	healthy, condition := x.BestCopy(r.Host), CondDiskExchanged
	switch {
	case x.designatedOrLast() == r.Host && healthy != "":
		condition = condDiskExchangedPrimary
	case x.designatedOrLast() == r.Host:
		condition = condDiskExchangedLast
	}
	x.Add(condition, schema.DiskDiffers.Of(x.Res, x.Host).Path, "disk", x.anyDisk(r.Host),
		"differ", fmt.Sprint(differ), "places", fmt.Sprint(places), "replica", healthy)
	return true
}

// replacedMachine reports that the machine of this host or of the primary was reinstalled or restored.
func (x *finder) replacedMachine() bool {
	r, t := x.Res, x.Tree
	own := Unconfirmed(t, x.r.Resource, x.Host)
	lost := LostPrimary(t, r)
	if lost == "" {
		if own {
			x.addUnconfirmed(x.Host)
		}
		return own
	}
	best, bytes, why := FullestCopy(t, r, lost)
	condition := condPrimaryReplacedAhead
	switch {
	case best == "":
		condition = condPrimaryReplacedAlone
	case bytes == 0 && why == "":
		condition = condPrimaryReplaced
	case RestoredBehind(t, r, lost, best):
		condition = condPrimaryReplacedBehind
	}
	x.Add(condition, schema.Unconfirmed.Of(r, lost).Path, "lost", lost, "lostdisk", x.joinWords(lost), "best", best,
		"missing", MissingText(bytes, why))
	if own && lost != x.Host {
		x.addUnconfirmed(x.Host)
	}
	return true
}

func (x *finder) addUnconfirmed(member string) {
	x.Add(condUnconfirmed, schema.Unconfirmed.Of(x.Res, member).Path, "member", member, "memberdisk", x.joinWords(member))
}

// sourceDiskFaulty reports, to a replica that is being copied, that the disk of the primary has errors. It returns true
// if that stops the resync.
func (x *finder) sourceDiskFaulty() bool {
	p := x.Designated()
	fault := x.diskFault(p)
	if p == x.Host || fault == "" {
		return false
	}
	link := message.Of(x.Res, p).Link(message.KeyDisk)
	disk := x.failedDisk(p)
	if healthy := x.HealthyCopy(p); healthy != "" && healthy != x.Host {
		x.Add(condSourceFailing, link, "sourcedisk", disk, "error", fault, "replica", healthy, "live", x.liveOption(p))
		return false
	}
	x.Add(condSourceUnreadable, link, "sourcedisk", disk, "error", fault)
	return x.r.Wanted.Sync && !x.r.Active.Sync
}

// DiskFault returns the last unacknowledged error of the disk of a host; "" if there is none.
func DiskFault(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	return member.Read(t, r, host).DiskError()
}

// DiskDifferences reads the link DiskDiffers: how many of the sampled blocks differ, and the position that the disk
// should have.
func DiskDifferences(t symlinktree.Reader, r symlinktree.Resource, host string) (differ, places int64, at string) {
	d, ok := member.Read(t, r, host).Difference()
	if ok {
		at = d.At.String()
	}
	return int64(d.Differ), int64(d.Places), at
}

// disks returns the paths of all disks of host for the resource.
func (c *Context) disks(host string) []string {
	list := []string{schema.Disk.Of(c.Resource(), host).Get(c.Tree)}
	for _, v := range c.severalVolumes(host) {
		if v.Name != volume.First && v.Disk != "" {
			list = append(list, v.Disk)
		}
	}
	return list
}

// anyDisk names the disks of host for a fault that can be on each of them.
func (c *Context) anyDisk(host string) string { return strings.Join(c.disks(host), " or ") }

// failedDisk returns the disk that the last disk error of host names; anyDisk if it names none, or several.
func (c *Context) failedDisk(host string) string {
	m := c.stateOf(host).DiskMessage()
	named := slices.DeleteFunc(c.disks(host), func(path string) bool { return !message.Concerns(m.Message, path) })
	if len(named) != 1 {
		return c.anyDisk(host)
	}
	return named[0]
}

// joinWords returns the disks of host as join-resource takes them. The word DISK stands for a disk that host lacks.
func (c *Context) joinWords(host string) string {
	words := input.ShellWord(cmp.Or(schema.Disk.Of(c.Resource(), host).Get(c.Tree), "DISK"))
	for _, v := range c.severalVolumes(host) {
		if v.Name != volume.First {
			words += " " + input.ShellWord(v.Name+"="+cmp.Or(v.Disk, "DISK"))
		}
	}
	return words
}

// withoutVolumeDisk returns the first further volume for which host has no disk; "" if there is none.
func (c *Context) withoutVolumeDisk(host string) string {
	for _, v := range c.severalVolumes(host) {
		if v.Disk == "" {
			return v.Name
		}
	}
	return ""
}
