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
