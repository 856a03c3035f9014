package status

import (
	"slices"
	"strconv"
	"strings"

	"mars/cluster/internal/state/message"
	"mars/cluster/internal/volumes/growth"
	"mars/internal/format/schema"
)

// volumesMessage is the key of the message of a member whose volumes do not fit those of the resource.
const volumesMessage = message.KeyVolumes

// volumeDisks reports the further volumes for which a member has no usable disk.
func (x *finder) volumeDisks(member string) {
	if Unconfirmed(x.c.Tree, x.r.Resource, member) || x.c.knowsNoVolumes(member) || x.c.hasOtherVolumes(member) {
		return // it can take no disk before that is repaired
	}
	takeover := member + " cannot take over"
	if names := x.c.Lacking(member); names != nil {
		takeover = member + " can take over only without " + volumeWords(names)
	}
	for _, v := range x.c.severalVolumes(member) {
		values := []string{"member", member, "volume", v.Name, "takeover", takeover}
		switch {
		case v.Disk == "":
			x.add("volume-no-disk", schema.VolumeDisk.Of(x.res(), member, v.Name).Path,
				append(values, "size", HumanNumber(float64(v.SizeBytes)))...)
		case v.Problem != "":
			x.add("volume-disk-unusable", schema.VolumeDisk.Of(x.res(), member, v.Name).Path,
				append(values, "volumedisk", v.Disk, "error", v.Problem, "bytes", strconv.FormatInt(v.SizeBytes, 10))...)
		}
	}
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

// awaitsVolumeDisk reports whether the full sync has reached a volume without a usable disk. volumeDisks reports that.
func (x *finder) awaitsVolumeDisk() bool {
	synced, _ := x.c.syncAddresses(x.r.Host)
	return slices.ContainsFunc(x.r.Volumes, func(v VolumeReport) bool {
		at, _ := x.c.layout().Find(v.Name)
		return (v.Disk == "" || v.Problem != "") && synced >= at.Start
	})
}

// volumeCopyConditions replace the conditions of a full sync if the member can take over with its earlier volumes.
var volumeCopyConditions = map[string]string{
	"sync-running": "volume-copying", "sync-starting": "volume-copying", "sync-queued": "volume-copying",
	"sync-paused": "volume-copy-paused", "sync-waiting": "volume-copy-waiting",
}

// addSync adds a finding about the full sync.
func (x *finder) addSync(name, link string, values ...string) {
	if names := x.c.Lacking(x.r.Host); names != nil {
		name, values = volumeCopyConditions[name], append(values, "volumes", volumeWords(names))
	}
	x.add(name, link, values...)
}

// knowsNoVolumes reports whether the resource has or had further volumes, and marsd on host cannot read its size.
func (c *Context) knowsNoVolumes(host string) bool {
	return !c.layout().IsPlain() && growth.RunsOlderRelease(c.Tree, host)
}

func (x *finder) olderRelease() bool { return x.olderReleaseOn(x.r.Host) }

// olderReleaseOn reports a member whose marsd knows no volumes.
func (x *finder) olderReleaseOn(member string) bool {
	if !x.c.knowsNoVolumes(member) {
		return false
	}
	x.add("volumes-older-release", schema.Buildtag.Of(member).Path, "member", member)
	return true
}

// hasOtherVolumes reports whether marsd on host says that its volumes do not fit those of the resource.
func (c *Context) hasOtherVolumes(host string) bool {
	return message.Of(c.Resource(), host).Get(c.Tree, volumesMessage).Text != ""
}

func (x *finder) otherVolumes() bool { return x.otherVolumesOn(x.r.Host) }

// otherVolumesOn reports a member whose volumes do not fit those of the resource. In a split brain the advice for that
// applies, which chooses the side to keep.
func (x *finder) otherVolumesOn(member string) bool {
	source := message.Of(x.res(), member)
	if !x.c.hasOtherVolumes(member) {
		return false
	}
	if x.r.Split != nil {
		x.addOwnVolumes(member)
		return false
	}
	if member == x.c.Designated() {
		x.add("volumes-differ-primary", source.Link(volumesMessage),
			append(x.choosePrimary(member, "with the volumes of "+member), "member", member)...)
	} else {
		x.add("volumes-differ", source.Link(volumesMessage), "member", member)
	}
	return true
}

// addOwnVolumes adds to the effect of a split brain which volumes only the side of a member has.
func (x *finder) addOwnVolumes(member string) {
	var names []string
	for _, v := range growth.Layout(x.c.Tree, x.res(), member).Volumes() {
		if theirs, ok := x.c.layout().Find(v.Name); !ok || theirs.Start != v.Start {
			names = append(names, v.Name)
		}
	}
	i := slices.IndexFunc(x.findings, func(f Finding) bool { return strings.HasPrefix(f.Name, "split-brain") })
	if i >= 0 && names != nil {
		x.findings[i].Effect += ". If the side of " + member + " is discarded, " + x.r.Resource + " loses " +
			volumeWords(names) + " of " + member
	}
}

// primaryLacksVolume reports a designated primary that does not become primary, because it lacks volumes.
func (x *finder) primaryLacksVolume() bool {
	names := x.c.Lacking(x.r.Host)
	if names == nil {
		return false
	}
	lacks := volumeWords(names)
	x.add("primary-lacks-volume", schema.SyncStatus.Of(x.res(), x.r.Host).Path,
		append(x.choosePrimary(x.r.Host, "without "+lacks), "volumes", lacks)...)
	return true
}

// choosePrimary returns the advice for a designated member that would change the volumes by becoming primary. how tells
// the change. The action prefers a member that has all volumes.
func (x *finder) choosePrimary(member, how string) (values []string) {
	forced := forcedTakeoverOf(x.r.Resource)
	best := x.c.soundCopy(member)
	if best == "" { // an unreachable member can have one
		best, _, _ = FullestCopy(x.c.Tree, x.res(), member)
	}
	if best == "" {
		return []string{"choice", "No other member has a complete copy. The action goes on " + how, "command", forced, "at", member}
	}
	return []string{"choice", "The action makes " + best + " primary, which has all volumes. To go on " + how +
		", run on " + member + ": " + forced,
		"command", "marsadm primary " + x.r.Resource, "at", best}
}

// offerPartialCopy adds to the advice for a primary without a complete replica that a member has some volumes.
func (x *finder) offerPartialCopy() {
	p := x.c.designatedOrLast()
	for i := range x.findings {
		f := &x.findings[i]
		if !f.in(lastCopyConditions) || f.Name == "disk-failed-last" && x.r.Host != p && f.About != p {
			continue
		}
		if taker := x.successorAmong(p, func(m string) bool { return x.c.Lacking(m) != nil }); taker != "" {
			f.Effect += ". " + taker + " has a consistent copy without " + volumeWords(x.c.Lacking(taker)) +
				". To go on with that copy instead, run on " + taker + ": " + forcedTakeoverOf(x.r.Resource)
		}
	}
}

// volumesInUse returns the device names of the volumes that have clients.
func volumesInUse(r *Report) (names []string) {
	for _, v := range r.Volumes {
		if v.OpenCount > 0 {
			names = append(names, v.DeviceName)
		}
	}
	return names
}
