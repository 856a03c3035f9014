package adm

import (
	"context"

	"mars/cluster/internal/admin/change"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

func diskErrorVerbs() []verb {
	return []verb{{name: "clear-disk-error", args: "RES",
		help: "acknowledge the last error of the disk here, so that it is not shown any more", res: oneRes,
		each: clearDiskError}}
}

func init() {
	details["clear-disk-error"] = detail{"An error of the disk is shown until then, also if the disk works again: " +
		"a sector that could not be read is still bad. A later error is shown again.",
		"marsadm clear-disk-error r0"}
}

func clearDiskError(_ context.Context, j *job) error {
	if status.DiskFault(j.Tree, j.Res, j.Host) == "" {
		j.Detail("no error of the disk of %s on %s is known", j.Res, j.Host)
		return nil
	}
	return j.Apply([]change.Op{change.Set(schema.DiskErrorSeen.Of(j.Res, j.Host).To(true))})
}
