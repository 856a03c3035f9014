package adm

import (
	"context"
	"time"

	"mars/cluster/admin"
	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/ops/replicaops"
	"mars/cluster/internal/model/message"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

var (
	optAutoclean = spanOption(0, input.Day, option{name: "autoclean", value: "DAYS", repeated: replaces,
		help: "delete links of hosts that are unknown for so long (0 = never)"})
	optKeepBackups = spanOption(defaults.KeepBackups, time.Hour, option{name: "keep-backup-hours", alias: "keep-backups", value: "HOURS",
		repeated: replaces, complete: offer("24", "168"), help: "age of leftovers that are removed (168)"})
	optManyLogs = newOption(defaults.ManyLogs, input.Count, option{name: "thresh-logfiles", value: "N", repeated: replaces,
		complete: offer("10"), help: "from this many logs on only big ones are rotated (10)"})
	optBigLog = newOption(defaults.BigLog, parseGigabytes, option{name: "thresh-logsize", value: "GB", repeated: replaces,
		complete: offer("5"), help: "what is a big log (5)"})
)

func maintenanceVerbs() []verb {
	return []verb{{
		name: "cron", args: "[RES]",
		help: "rotate and delete logs, clean up: run it every 10 minutes on every node",
		about: "Rotates logs on the primary, deletes what every member has replayed, removes old tombstones, and deletes logs of " +
			"discarded branches after --keep-backup-hours. --autoclean=DAYS also deletes links of unknown hosts.",
		example: "*/10 * * * * root marsadm cron",
		options: uses(optAutoclean, optKeepBackups, optManyLogs, optBigLog,
			optStuck.withHelp("age of temporary links that are removed (3600)")),
		res: optRes, anyResource: true, run: cron,
	}, {
		name: "log-rotate", args: "RES",
		help: "let the primary go on in a new log",
		about: "Nothing happens elsewhere than on the primary, or if the log is empty. " +
			"--force rotates although there are many small logs.",
		example: "marsadm log-rotate r0",
		options: uses(optManyLogs, optBigLog),
		res:     oneRes, each: rotateLog,
	}, {
		name: "log-delete-all", args: "RES", aliases: []string{"log-delete", "log-delete-all-replayed"},
		help: "delete the logs that no member needs any more",
		about: "Never the last log, never one that a member still needs, and none while a member is joining. " +
			"Files younger than two windows stay unless --force.",
		example: "marsadm log-delete-all all",
		res:     oneRes, each: deleteLogs(false),
	}, {
		name: "log-delete-one", args: "RES",
		help:    "likewise, only the oldest one",
		about:   "It spares the same logs as log-delete-all.",
		example: "marsadm log-delete-one r0",
		hidden:  true, res: oneRes, each: deleteLogs(true),
	}, {
		name: "log-purge-all", args: "RES",
		help:    "delete logs and version links that belong to no member's history",
		about:   "Own logs only; with --force those of other hosts, too. Prints names and bytes before it deletes.",
		example: "marsadm log-purge-all r0",
		res:     oneRes, anyResource: true, each: expert(replicaops.PurgeLogs),
	}, {
		name: "err-purge-all", args: "RES",
		help:    "forget error messages",
		example: "marsadm err-purge-all r0",
		hidden:  true, res: oneRes, anyResource: true, each: expert(replicaops.PurgeErrors),
	}, {
		name: "link-purge-all", args: "RES",
		help:    "remove old tombstones",
		about:   "A tombstone is old when all hosts have been heard since it was written.",
		example: "marsadm link-purge-all r0",
		options: uses(optKeepBackups),
		hidden:  true, res: oneRes, anyResource: true, each: purgeLinks,
	}}
}

func cron(ctx context.Context, s *session, args []string) error {
	s.ManyLogs, s.BigLog = optManyLogs.of(s), optBigLog.of(s)
	s.KeepBackups, s.Stuck = optKeepBackups.of(s), optStuck.of(s)
	return errorOf(s.client().Cron(ctx, admin.CronOptions{Options: s.options(), Resources: listOf(args), AutoClean: optAutoclean.of(s)}))
}

func rotateLog(ctx context.Context, j *job) error {
	j.ManyLogs, j.BigLog = optManyLogs.of(j), optBigLog.of(j)
	return replicaops.RotateLog(ctx, j.Session)
}

func purgeLinks(ctx context.Context, j *job) error {
	j.KeepBackups = optKeepBackups.of(j)
	return replicaops.PurgeLinks(ctx, j.Session)
}

func deleteLogs(one bool) func(context.Context, *job) error {
	return func(_ context.Context, j *job) error { return replicaops.DeleteLogs(j.Session, one) }
}

func diskErrorVerbs() []verb {
	return []verb{{
		name: "clear-disk-error", args: "RES",
		help: "acknowledge the last error of the disk here, so that it is not shown any more",
		about: "An error of the disk is shown until then, also if the disk works again: a sector that could not be read is still bad. " +
			"A later error is shown again.",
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
