package status

import (
	"slices"
	"strconv"

	"mars/cluster/internal/state/message"
	"mars/cluster/internal/volumes/growth"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// growth reports a member that has not prepared its disk for a larger device yet.
func (x *finder) growth() {
	t, host := x.c.Tree, x.r.Host
	sizes := growth.Read(t, x.res(), host)
	goal := x.c.layout()
	if sizes.ZeroTo > goal.Size() {
		goal = schema.GrowToLayout.Of(x.res()).Get(t)
	}
	if wanted := max(sizes.ZeroTo, sizes.Replica); goal.IsPlain() {
		goal = volume.Plain(wanted)
	} else {
		goal = goal.Cut(wanted)
	}
	describe := func(v volume.Volume) []string {
		return []string{"res", volume.DeviceName(x.res(), v.Name), "disk", growth.Disk(t, x.res(), host, v).Path,
			"size", HumanNumber(float64(v.Size)), "bytes", strconv.FormatInt(v.Size, 10)}
	}
	volumes := goal.Volumes()
	for _, v := range volumes {
		if link, disk := diskSize(t, x.res(), host, v.Name); disk > 0 && disk < v.Size && x.message(message.KeyResize).Text != "" {
			x.add("resize-disk-small", link, append(describe(v), "have", HumanNumber(float64(disk)))...)
			return
		}
	}
	i := slices.IndexFunc(volumes, func(v volume.Volume) bool { return v.End > sizes.Replica })
	if m := x.message(message.KeyZeroing); sizes.ZeroTo > 0 && i >= 0 && m.Text != "" {
		x.add("resize-zeroing", x.source().Link(message.KeyZeroing), append(describe(volumes[i]), "progress", quote(m))...)
	}
}

// sizeMissing reports that the link size was removed. The largest replica tells its value, because a resource never
// shrinks.
func (x *finder) sizeMissing() bool {
	link := schema.Size.Of(x.res())
	var largest volume.Layout
	for _, m := range x.r.Members {
		l := schema.ReplicaLayout.Of(x.res(), m).Get(x.c.Tree)
		if l.Size() > largest.Size() || largest.LeadsTo(l) {
			largest = l
		}
	}
	if link.Read(x.c.Tree).State != schema.Missing || largest.Size() == 0 {
		return false
	}
	command, at := x.repairCommand(link.Path, largest.String())
	x.add("size-missing", link.Path, "command", command, "at", at)
	return true
}
