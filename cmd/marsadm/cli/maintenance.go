package cli

import (
	"context"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

var (
	optAutoclean = spanOption(0, input.Day, option{name: "autoclean", value: "DAYS", repeated: replaces,
		help: "delete the links of hosts that have been unknown for this long (0 = never)"})
	optKeepBackups = spanOption(defaults.KeepBackups, time.Hour, option{name: "keep-backup-hours", alias: "keep-backups", value: "HOURS",
		repeated: replaces, complete: offer("24", "168"), help: "remove leftovers after this many hours (168)"})
	optManyLogs = newOption(defaults.ManyLogs, input.Count, option{name: "thresh-logfiles", value: "N", repeated: replaces,
		complete: offer("10"), help: "with this many logs or more, rotate only big ones (10)"})
	optBigLog = newOption(defaults.BigLog, parseGigabytes, option{name: "thresh-logsize", value: "GB", repeated: replaces,
		complete: offer("5"), help: "size from which a log counts as big (5)"})
)

func maintenanceVerbs() []verb {
	return []verb{{
		name: "cron", args: "[RES]",
		help: "rotate and delete logs, and clean up; run it every 10 minutes on every node",
		about: "Rotates logs on the primary, deletes what every member has replayed, removes old tombstones, and deletes logs of " +
			"discarded branches after --keep-backup-hours. --autoclean=DAYS also deletes links of unknown hosts.",
		example: "*/10 * * * * root marsadm cron",
		options: uses(optAutoclean, optKeepBackups, optManyLogs, optBigLog,
			optStuck.withHelp("remove temporary links after this many seconds (3600)")),
		res: optRes, anyResource: true, run: cron,
	}, {
		name: "log-rotate", args: "RES",
		help: "start a new log on the primary",
		about: "Does nothing on a secondary, or if the log is empty. --force rotates even if there are many small " +
			"logs.",
		example: "marsadm log-rotate r0",
		options: uses(optManyLogs, optBigLog),
		res:     oneRes, each: rotateLog,
	}, {
		name: "log-delete-all", args: "RES", aliases: []string{"log-delete", "log-delete-all-replayed"},
		help: "delete the logs that no member needs any more",
		about: "It never deletes the last log or one that a member still needs, and deletes nothing while a member " +
			"is joining. Files younger than twice --window are kept unless you give --force.",
		example: "marsadm log-delete-all all",
		res:     oneRes, each: deleteLogs(false),
	}, {
		name: "log-delete-one", args: "RES",
		help:    "delete the oldest log that no member needs any more",
		about:   "It keeps the same logs as log-delete-all.",
		example: "marsadm log-delete-one r0",
		hidden:  true, res: oneRes, each: deleteLogs(true),
	}, {
		name: "log-purge-all", args: "RES",
		help: "delete logs and version links that belong to no member's history",
		about: "Deletes only the logs of this host, or with --force also those of other hosts. It first prints " +
			"their names and sizes.",
		example: "marsadm log-purge-all r0",
		res:     oneRes, anyResource: true, each: call(ops.PurgeLogs),
	}, {
		name: "err-purge-all", args: "RES",
		help:    "delete the error messages of a resource",
		example: "marsadm err-purge-all r0",
		hidden:  true, res: oneRes, anyResource: true, each: call(ops.PurgeErrors),
	}, {
		name: "link-purge-all", args: "RES",
		help:    "remove old tombstones",
		about:   "A tombstone is old when this node has had contact with all hosts since it was written.",
		example: "marsadm link-purge-all r0",
		options: uses(optKeepBackups),
		hidden:  true, res: oneRes, anyResource: true, each: purgeLinks,
	}}
}

func cron(ctx context.Context, s *session, args []string) error {
	s.ManyLogs, s.BigLog = optManyLogs.of(s), optBigLog.of(s)
	s.KeepBackups, s.Stuck = optKeepBackups.of(s), optStuck.of(s)
	list, err := s.Resources(ctx, rules.Access{AnyResource: true}, listOf(args))
	if err != nil {
		return err
	}
	return ops.Cron(ctx, s.Session, list, optAutoclean.of(s))
}

func rotateLog(ctx context.Context, j *job) error {
	j.ManyLogs, j.BigLog = optManyLogs.of(j), optBigLog.of(j)
	return ops.RotateLog(ctx, j.Session)
}

func purgeLinks(ctx context.Context, j *job) error {
	j.KeepBackups = optKeepBackups.of(j)
	return ops.PurgeLinks(ctx, j.Session)
}

func deleteLogs(one bool) func(context.Context, *job) error {
	return func(_ context.Context, j *job) error { return ops.DeleteLogs(j.Session, one) }
}

func diskErrorVerbs() []verb {
	return []verb{{
		name: "clear-disk-error", args: "RES",
		help: "acknowledge the last error of the local disk, so that it is no longer reported",
		about: "A disk error is reported until you acknowledge it, even if the disk works again, because a sector " +
			"that could not be read is still bad. A later error is reported again.",
		example: "marsadm clear-disk-error r0",
		res:     oneRes, each: clearDiskError,
	}}
}

func clearDiskError(_ context.Context, j *job) error {
	undoLoss := message.Of(j.Res, j.Host).Get(j.Tree, message.KeyUndoLoss)
	if status.DiskFault(j.Tree, j.Res, j.Host) == "" && undoLoss.Text == "" {
		j.Detail("no error of the disk of %s on %s is known", j.Res, j.Host)
		return nil
	}
	return j.Apply([]change.Op{change.Set(schema.DiskErrorSeen.Of(j.Res, j.Host).To(true))})
}
