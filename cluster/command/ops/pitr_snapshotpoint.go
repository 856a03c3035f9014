package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
)

// A snapshot can stand for a point in time. Users type NAME, RES@NAME or RES@NAME@HOST.

// namedSnapshots returns the snapshots of all members that a typed point in time names; none if it names no snapshot.
func namedSnapshots(s *control.Session, text string) ([]status.SnapshotReport, error) {
	rest, explicit := strings.CutPrefix(strings.TrimSpace(text), string(s.Res)+"@")
	list := lists.Filter(s.Status().Snapshots(status.Members(s.Tree, string(s.Res))...), func(x status.SnapshotReport) bool {
		return x.Name == rest || (explicit && x.Name+"@"+x.Host == rest)
	})
	if explicit && len(list) == 0 {
		return nil, refusal.NotFound.New(fmt.Sprintf("marsadm list snapshots %s", s.Res), "no member has the snapshot %q", rest)
	}
	if explicit || len(list) == 0 || len(keepers(s)) == 0 { // without retention there are only snapshots
		return list, nil
	}
	switch m, err := parsePointInTime(s, text); {
	case err != nil:
	case !m.Time.IsZero():
		return nil, refusal.Usage("%q is a snapshot and a time: write %s@%s or '%s'", text, s.Res, rest, m.Text())
	case isRestorePoint(s, m.RestorePoint):
		if slices.ContainsFunc(list, func(x status.SnapshotReport) bool { return x.Position != m.At.String() }) {
			s.Warn("%s means the restore point; the snapshot of that name is %s@%[1]s", rest, s.Res)
		}
		return nil, nil
	}
	return list, nil
}

// isRestorePoint reports whether the tree or the recovery window of this node has a restore point.
func isRestorePoint(s *control.Session, name string) bool {
	line, _ := ReadTimeline(s) // a timeline that cannot be read has no restore points
	_, kept := line.RestorePoint(name)
	return kept || schema.Mark.Of(s.Res, name).Exists(s.Tree)
}

// oneSnapshot chooses among the snapshots of one name, and refuses if these are different points in time. It prefers
// one that is ready, and then that of this node.
func oneSnapshot(s *control.Session, list []status.SnapshotReport) (status.SnapshotReport, error) {
	best := list[0]
	for _, x := range list {
		if x.Position != best.Position {
			names := lists.Map(list, func(x status.SnapshotReport) string { return x.Resource + "@" + x.Name + "@" + x.Host })
			return best, refusal.New("write "+strings.Join(names, " or "), "the members have different snapshots with the name %s", x.Name)
		}
		if x.State == "ready" && (best.State != "ready" || x.Host == s.Node) {
			best = x
		}
	}
	return best, nil
}

// pointInTimeOf returns the point in time of a snapshot for a request.
func pointInTimeOf(s *control.Session, x status.SnapshotReport) (string, error) {
	if x.EndCause != "" {
		return "", refusal.NotFound.New(fmt.Sprintf("marsadm list snapshots %s", s.Res), "the snapshot %s on %s has ended: %s", x.Name, x.Host, x.Problem)
	}
	if x.Writable {
		s.Warn("%s means the point in time at which it was taken, without later writes to that snapshot", x.Name)
	}
	return schema.SnapshotPointInTime{Name: x.Name, Host: x.Host, At: x.Position}.String(), nil
}

// ownPointInTime returns a typed point in time that this node has, for a request.
func ownPointInTime(s *control.Session, text string) (string, error) {
	list, err := namedSnapshots(s, text)
	switch own := slices.IndexFunc(list, func(x status.SnapshotReport) bool { return x.Host == s.Node }); {
	case err != nil:
		return "", err
	case own >= 0:
		return pointInTimeOf(s, list[own])
	case len(list) > 0:
		hosts := lists.Map(list, func(x status.SnapshotReport) string { return x.Host })
		return "", refusal.NotFound.New("run it on "+rules.Words(hosts), "the snapshot %s is not on %s", list[0].Name, s.Node)
	}
	m, err := keptPointInTime(s, text)
	return m.String(), err
}

// anyPointInTime returns a typed point in time that any member can have, for a request.
func anyPointInTime(ctx context.Context, s *control.Session, text string) (string, error) {
	m, unreadable := parsePointInTime(s, text)
	mayBeSnapshot := unreadable != nil || (m.RestorePoint != "" && !isRestorePoint(s, m.RestorePoint))
	if mayBeSnapshot && !s.DryRun && s.DaemonRuns() {
		s.AskRunning(ctx) // another member can just have taken or replaced the snapshot
		if _, err := s.Tree.Rescan(rules.ResourceDirs(s.Tree, s.Res)...); err != nil {
			return "", err
		}
	}
	switch list, err := namedSnapshots(s, text); {
	case err != nil:
		return "", err
	case len(list) > 0:
		x, err := oneSnapshot(s, list)
		if err != nil {
			return "", err
		}
		return pointInTimeOf(s, x)
	case unreadable != nil:
		m, unreadable = parsePointInTime(s, text)
	}
	if unreadable == nil && len(keepers(s)) == 0 {
		return "", noPointInTime(s, m)
	}
	return m.String(), unreadable
}

// noPointInTime returns the refusal of a point in time that is no snapshot, while no member has a retention.
func noPointInTime(s *control.Session, m timeline.PointInTime) error {
	if m.RestorePoint == "" || isRestorePoint(s, m.RestorePoint) {
		return noRetention(s)
	}
	return refusal.NotFound.New(fmt.Sprintf("marsadm list snapshots %s", s.Res), "no snapshot and no restore point has the name %s", m.RestorePoint)
}
