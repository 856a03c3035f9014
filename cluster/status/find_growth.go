package status

import (
	"strconv"

	"mars/internal/growth"
	"mars/internal/schema"
)

// growth reports a member that has not prepared its disk for a larger device yet.
func (x *finder) growth() {
	sizes := growth.Read(x.c.Tree, x.res(), x.r.Host)
	wanted, link := max(sizes.ZeroTo, sizes.Replica), schema.DiskSize.Of(x.res(), x.r.Host)
	switch disk := link.Get(x.c.Tree); {
	case disk > 0 && disk < wanted && x.message("err-resize").Text != "":
		x.add("resize-disk-small", link.Path, "have", HumanNumber(float64(disk)), "size", HumanNumber(float64(wanted)), "bytes", strconv.FormatInt(wanted, 10))
	case sizes.ZeroTo > 0 && x.message("inf-resize").Text != "":
		x.add("resize-zeroing", x.source().Link("inf-resize"), "size", HumanNumber(float64(wanted)), "progress", quote(x.message("inf-resize")))
	}
}

// sizeMissing reports that the link size was removed. The largest replica tells its value, because a device never shrinks.
func (x *finder) sizeMissing() bool {
	link := schema.Size.Of(x.res())
	var size int64
	for _, m := range x.r.Members {
		size = max(size, schema.ReplicaSize.Of(x.res(), m).Get(x.c.Tree))
	}
	if link.Read(x.c.Tree).State != schema.Missing || size == 0 {
		return false
	}
	command, at := x.repairCommand(link.Path, strconv.FormatInt(size, 10))
	x.add("size-missing", link.Path, "command", command, "at", at)
	return true
}
