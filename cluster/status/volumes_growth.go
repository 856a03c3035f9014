package status

import (
	"slices"
	"strconv"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
)

// findGrowth reports a member that has not prepared its disk for a larger device yet.
func findGrowth(x *finder) {
	t, host := x.Tree, x.Host
	sizes := diskstate.ReadSizes(t, x.Res, host)
	goal := layout(x.Context)
	if sizes.ZeroTo > goal.Size() {
		goal = schema.GrowToLayout.Of(x.Res).Get(t)
	}
	if wanted := max(sizes.ZeroTo, sizes.Replica); goal.IsPlain() {
		goal = volume.Plain(wanted)
	} else {
		goal = goal.Cut(wanted)
	}
	describe := func(v volume.Volume) []string {
		return []string{"res", volume.DeviceName(x.Res, v.Name), "disk", diskstate.VolumeDisk(t, x.Res, host, v).Path,
			"size", wording.Bytes(v.Size), "bytes", strconv.FormatInt(v.Size, 10)}
	}
	volumes := goal.Volumes()
	for _, v := range volumes {
		if link, disk := diskSize(t, x.Res, host, v.Name); disk > 0 && disk < v.Size && x.Message(message.KeyResize).Text != "" {
			x.Add(condResizeDiskSmall, link, append(describe(v), "have", wording.Bytes(disk))...)
			return
		}
	}
	i := slices.IndexFunc(volumes, func(v volume.Volume) bool { return v.End > sizes.Replica })
	if m := x.Message(message.KeyZeroing); sizes.ZeroTo > 0 && i >= 0 && m.Text != "" {
		x.Add(condResizeZeroing, x.Source().Link(message.KeyZeroing), append(describe(volumes[i]), "progress", quote(m))...)
	}
}

// findMissingSize reports that the link size was removed. The largest replica tells its value, because a resource never
// shrinks. repair returns the command that sets a link.
func findMissingSize(x *finder, repair func(link, value string) (command, at string)) bool {
	link := schema.Size.Of(x.Res)
	var largest volume.Layout
	for _, m := range x.Members {
		l := schema.ReplicaLayout.Of(x.Res, m).Get(x.Tree)
		if l.Size() > largest.Size() || largest.LeadsTo(l) {
			largest = l
		}
	}
	if link.Read(x.Tree).State != schema.Missing || largest.Size() == 0 {
		return false
	}
	command, at := repair(link.Path, largest.String())
	x.Add(condSizeMissing, link.Path, "command", command, "at", at)
	return true
}
