package ops

import (
	"context"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/logfile"
)

func rotateLog(s *control.Session) (why string, err error) {
	batch, why := rules.PlanRotate(s.Tree.Snapshot(), rules.RotateInput{
		Res: s.Res, Host: s.Host, Logs: s.Logs().List(string(s.Res)), Now: s.Env.Now(), Window: s.Window,
		Files: s.ManyLogs, Bytes: s.BigLog, Force: s.Force,
	})
	if len(batch) == 0 {
		return why, nil
	}
	return "", s.Apply(batch)
}

// RotateLog lets the primary continue in a new log.
func RotateLog(_ context.Context, s *control.Session) error {
	designated := schema.Primary.Of(s.Res).Get(s.Tree)
	if !schema.IsPrimary.Of(s.Res, s.Host).Get(s.Tree) && designated != s.Host {
		return nil // scripts run it on every node
	}
	why, err := rotateLog(s)
	if why != "" {
		s.Inform("not rotated: %s", why)
	}
	return err
}

func deleteOldLogs(s *control.Session, one bool) (why string, err error) {
	batch, why := rules.PlanLogDelete(s.Tree.Snapshot(), rules.LogDeleteInput{
		Res: s.Res, Host: s.Host, Logs: s.Logs().List(string(s.Res)), Now: s.Env.Now(), Settled: s.StampBefore(2 * s.Window),
		Window: s.Window, Force: s.Force, One: one,
	})
	return why, s.Apply(batch)
}

// DeleteLogs deletes the logs that no member needs any more, or only the oldest one.
func DeleteLogs(s *control.Session, one bool) error {
	why, err := deleteOldLogs(s, one)
	if why != "" {
		s.Detail("log deletion of %s stopped: %s", s.Res, why)
	}
	return err
}

// PurgeLogs deletes logs and version links that belong to no member's history.
func PurgeLogs(_ context.Context, s *control.Session) error {
	logs := s.Logs().List(string(s.Res))
	warnPurge(s, rules.PlanPurge(s.Tree.Snapshot(), s.Res, s.Host, logs, s.Force), logs)
	return purgeLogs(s, s.Force)
}

// purgeLogs deletes logs and version links that belong to no member's history. foreign includes those of other hosts.
func purgeLogs(s *control.Session, foreign bool) error {
	if _, err := s.Tree.Rescan(s.Res.Dir()); err != nil {
		return err
	}
	return s.Apply(rules.PlanPurge(s.Tree.Snapshot(), s.Res, s.Host, deletableLogs(s), foreign))
}

// purgeUnrecorded purges the logs of a member that stays. It leaves logs with a lineage to marsd, which keeps them for
// a while.
func purgeUnrecorded(s *control.Session) error {
	if _, err := s.Tree.Rescan(s.Res.Dir()); err != nil {
		return err
	}
	t := s.Tree.Snapshot()
	logs := slices.DeleteFunc(s.Logs().List(string(s.Res)), func(l logfile.Info) bool {
		return schema.Lineage.For(s.Res, l.Name).Exists(t)
	})
	return s.Apply(rules.PlanPurge(t, s.Res, s.Host, logs, false))
}

// PurgeErrors deletes the error messages of the host.
func PurgeErrors(_ context.Context, s *control.Session) error {
	var batch []change.Op
	for _, dir := range []string{schema.HostStatusDir.Of(s.Host).Path, schema.StatusDir.Of(s.Res, s.Host).Path} {
		for _, e := range s.Tree.List(dir) {
			if key, _, ok := message.KeyOf(e.Path); ok && strings.HasPrefix(key, "err-") {
				batch = append(batch, change.Delete(e.Path))
			}
		}
	}
	return s.Apply(batch)
}
