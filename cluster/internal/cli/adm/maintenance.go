package adm

import (
	"context"

	"mars/cluster/admin"
	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/replica/replicaops"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

func maintenanceVerbs() []verb {
	return []verb{
		{name: "cron", args: "[RES]", help: "rotate and delete logs, clean up: run it every 10 minutes on every node",
			res: optRes, anyResource: true, run: cron},
		{name: "log-rotate", args: "RES", help: "let the primary go on in a new log", res: oneRes, each: expert(replicaops.RotateLog)},
		{name: "log-delete-all", args: "RES", help: "delete the logs that no member needs any more", res: oneRes, each: deleteLogs(false)},
		{name: "log-delete", args: "RES", hidden: true, res: oneRes, each: deleteLogs(false)},
		{name: "log-delete-all-replayed", args: "RES", hidden: true, res: oneRes, each: deleteLogs(false)},
		{name: "log-delete-one", args: "RES", help: "likewise, only the oldest one", hidden: true, res: oneRes, each: deleteLogs(true)},
		{name: "log-purge-all", args: "RES", help: "delete logs and version links that belong to no member's history",
			res: oneRes, anyResource: true, each: expert(replicaops.PurgeLogs)},
		{name: "err-purge-all", args: "RES", help: "forget error messages", hidden: true, res: oneRes,
			anyResource: true, each: expert(replicaops.PurgeErrors)},
		{name: "link-purge-all", args: "RES", help: "remove old tombstones", hidden: true, res: oneRes,
			anyResource: true, each: expert(replicaops.PurgeLinks)},
	}
}

func cron(ctx context.Context, s *session, args []string) error {
	return errorOf(s.client().Cron(ctx, admin.CronOptions{Options: s.options(), Resources: listOf(args), AutoClean: s.opt.autoclean}))
}

func deleteLogs(one bool) func(context.Context, *job) error {
	return func(_ context.Context, j *job) error { return replicaops.DeleteLogs(j.Session, one) }
}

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
