package status

import (
	"slices"
	"strconv"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// findVolumeDisks reports the further volumes for which a member has no usable disk.
func findVolumeDisks(x *finder, member string, volumes []VolumeReport) {
	if x.Unconfirmed(member) || hasOtherVolumes(x.Context, member) {
		return // it can take no disk before that is repaired
	}
	promotion := member + " cannot be promoted"
	if names := x.Lacking(member); names != nil {
		promotion = member + " can be promoted only without " + wording.Volumes(names)
	}
	for _, v := range volumes {
		values := []string{"member", member, "volume", v.Name, "promotion", promotion}
		switch {
		case v.Disk == "":
			x.Add(condVolumeNoDisk, schema.VolumeDisk.Of(x.Res, member, v.Name).Path,
				append(values, "size", wording.Bytes(v.SizeBytes))...)
		case v.Problem != "":
			x.Add(condVolumeDiskUnusable, schema.VolumeDisk.Of(x.Res, member, v.Name).Path,
				append(values, "volumedisk", v.Disk, "error", v.Problem, "bytes", strconv.FormatInt(v.SizeBytes, 10))...)
		}
	}
}

// volumeCopyConditions replace the conditions of a resync if the member can be promoted with its earlier volumes.
var volumeCopyConditions = map[*Condition]*Condition{
	CondSyncRunning: CondVolumeCopying, CondSyncStarting: CondVolumeCopying, CondSyncQueued: CondVolumeCopying,
	condSyncPaused: condVolumeCopyPaused, condSyncWaiting: condVolumeCopyWaiting,
}

// addSync adds a finding about the resync.
func addSync(x *finder, condition *Condition, link string, values ...string) {
	if names := x.Lacking(x.Host); names != nil {
		condition, values = volumeCopyConditions[condition], append(values, "volumes", wording.Volumes(names))
	}
	x.Add(condition, link, values...)
}

// hasOtherVolumes reports whether marsd on host says that its volumes do not fit those of the resource.
func hasOtherVolumes(c *Context, host string) bool {
	return message.Of(c.Resource(), host).Get(c.Tree, message.KeyVolumes).Text != ""
}

// findOtherVolumes reports a member whose volumes do not fit those of the resource. In a split brain the advice for
// that applies, which chooses the side to keep.
func findOtherVolumes(x *finder, member string) bool {
	source := message.Of(x.Res, member)
	if !hasOtherVolumes(x.Context, member) {
		return false
	}
	if x.Split().Found {
		addOwnVolumes(x, member)
		return false
	}
	if member == x.Designated() {
		x.Add(condVolumesDifferPrimary, source.Link(message.KeyVolumes),
			append(choosePrimary(x, member, "with the volumes of "+member), "member", member)...)
	} else {
		x.Add(CondVolumesDiffer, source.Link(message.KeyVolumes), "member", member)
	}
	return true
}

// addOwnVolumes adds to the effect of a split brain which volumes only the side of a member has.
func addOwnVolumes(x *finder, member string) {
	var names []string
	for _, v := range diskstate.Layout(x.Tree, x.Res, member).Volumes() {
		if theirs, ok := layout(x.Context).Find(v.Name); !ok || theirs.Start != v.Start {
			names = append(names, v.Name)
		}
	}
	i := slices.IndexFunc(x.Findings, func(f Finding) bool { return strings.HasPrefix(f.Name, "split-brain") })
	if i >= 0 && names != nil {
		x.Findings[i].Effect += ". If the side of " + member + " is discarded, " + string(x.Res) + " loses " +
			wording.Volumes(names) + " of " + member
	}
}

// findPartialPrimary reports a designated primary that does not become primary, because it lacks volumes.
func findPartialPrimary(x *finder) bool {
	names := x.Lacking(x.Host)
	if names == nil {
		return false
	}
	lacks := wording.Volumes(names)
	x.Add(condPrimaryLacksVolume, schema.SyncStatus.Of(x.Res, x.Host).Path,
		append(choosePrimary(x, x.Host, "without "+lacks), "volumes", lacks)...)
	return true
}

// choosePrimary returns the advice for a designated member that would change the volumes by becoming primary. how tells
// the change. The action prefers a member that has all volumes.
func choosePrimary(x *finder, member, how string) (values []string) {
	forced := forcedFailoverOf(string(x.Res))
	best := x.BestCopy(member)
	if best == "" {
		return []string{"choice", "No other member has a complete copy. The action continues " + how, "command", forced, "at", member}
	}
	return []string{"choice", "The action makes " + best + " primary, which has all volumes. To continue " + how +
		", run on " + member + ": " + forced,
		"command", "marsadm primary " + string(x.Res), "at", best}
}
