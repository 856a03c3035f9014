package ops

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/symlinktree"
)

// SetRetention sets the retention of this node, and waits until its recovery window has begun. Without Force it refuses
// a policy that deletes a part of the window.
func SetRetention(ctx context.Context, s *control.Session, p schema.RetentionPolicy) error {
	if err := policy.CheckRetention(p); err != nil {
		return err
	} else if s.Host != s.Node {
		return refusal.New("run it on "+s.Host, "only %s itself can set its retention", s.Host)
	}
	if p.Keep == 0 && schema.Archived.Of(s.Res, s.Host).Get(s.Tree).Keep > 0 {
		return refusal.InUse.New(fmt.Sprintf("marsadm set-archive %s off", s.Res), "the archive of %s reads its recovery window", s.Host)
	}
	if err := rules.CheckPolicyOff(s.Status(), policy.Retention); err != nil && p.Keep == 0 {
		return err
	}
	if p.Keep == 0 || p.MaxSize != 0 {
		if err := rules.CheckUnprotected(s.Tree, s.Res, s.Host, "end or limit its retention"); err != nil {
			return err
		}
	}
	if lost, err := retentionLoss(s, p); err == nil && lost != "" {
		if !s.Force {
			return refusal.WouldLoseData.New("--force sets it anyway; --daily and --max-size that are left out are reset",
				"this retention deletes %s", lost)
		}
		s.WarnOfLoss("this retention of %s deletes %s", s.Res, lost)
	}
	batch := append(change.Mkdirs(schema.MemberLocalDir.Of(s.Res, s.Host)), change.Set(schema.Retention.Of(s.Res, s.Host).To(p)))
	if err := s.Apply(append(batch, rules.PlanTypedSetting(s.Tree, s.Res, s.Host, policy.Retention)...)); err != nil {
		return err
	}
	if !s.NoWait && !s.DryRun && s.DaemonRuns() {
		if err := awaitRetention(ctx, s, p); err != nil {
			return err
		}
	}
	if p.Keep == 0 {
		s.Done("%s keeps no recovery window of %s", s.Host, s.Res)
	} else {
		s.Done("%s keeps a recovery window of %s: %s", s.Host, s.Res,
			status.TimelineReport{Keep: int64(p.Keep / time.Second), Daily: p.Daily, MaxSize: p.MaxSize}.Wanted())
	}
	return nil
}

// retentionLoss returns in words which part of the recovery window of this node a policy deletes at once; "" if none.
func retentionLoss(s *control.Session, p schema.RetentionPolicy) (string, error) {
	line, err := ReadTimeline(s)
	if err != nil {
		return "", err
	}
	return snapshot.Deletes(timeline.Policy(p), line, schema.Retained.Of(s.Res, s.Node).Get(s.Tree).Bytes, s.Env.Now()), nil
}

// awaitRetention waits until marsd applies a policy, and has a base snapshot if the disk allows one.
func awaitRetention(ctx context.Context, s *control.Session, p schema.RetentionPolicy) error {
	var state schema.TimelineState
	var obstacle error
	err := s.Await(ctx, s.Where(), "marsd applies the retention", []string{schema.StatusDir.Of(s.Res, s.Host).Path},
		func(t *symlinktree.Snapshot) (bool, string) {
			state = schema.Retained.Of(s.Res, s.Host).Get(t)
			obstacle = rules.CheckDiskHasPosition(t, s.Res, s.Host)
			if state.Policy() != p {
				return false, "marsd has not answered yet"
			}
			return p.Keep == 0 || state.Growing || state.Short != "" || obstacle != nil, "marsd takes the first base snapshot"
		})
	switch {
	case err != nil || p.Keep == 0 || state.Growing:
	case obstacle != nil:
		s.Warn("the recovery window begins later: %v", obstacle)
	default:
		s.Warn("the recovery window has not begun: %s", state.Why)
	}
	return err
}

// ReadTimeline reads the recovery window that this node keeps.
func ReadTimeline(s *control.Session) (timeline.Timeline, error) {
	return snapshot.ReadTimeline(s.Env.FS, filepath.Join(s.Tree.Root(), schema.MemberLocalDir.Of(s.Res, s.Node).Path))
}

// keepers returns the members that keep a recovery window.
func keepers(s *control.Session) []string {
	return slices.DeleteFunc(status.Members(s.Tree, string(s.Res)), func(m string) bool {
		return !schema.Retained.Of(s.Res, m).Exists(s.Tree)
	})
}

func otherKeepers(s *control.Session) []string {
	return slices.DeleteFunc(keepers(s), func(m string) bool { return m == s.Host })
}

// needRetention refuses unless this node keeps a recovery window.
func needRetention(s *control.Session) error {
	switch others := keepers(s); {
	case slices.Contains(others, s.Node):
		return nil
	case len(others) > 0:
		return refusal.NotFound.New("run it on "+rules.Words(others), "%s keeps no recovery window of %s", s.Node, s.Res)
	}
	return noRetention(s)
}

func noRetention(s *control.Session) error {
	return refusal.NotFound.New(fmt.Sprintf("marsadm set-retention %s 24h keeps one from now on", s.Res),
		"no member keeps a recovery window of %s", s.Res)
}

// parsePointInTime reads a point in time that a user has typed. It adds the position of a restore point if the tree has
// that.
func parsePointInTime(s *control.Session, text string) (timeline.PointInTime, error) {
	now := s.Env.Now()
	m, err := timeline.ParsePointInTime(text, now)
	switch {
	case err != nil:
		return m, refusal.Usage("%v", err)
	case m.Time.After(now):
		return m, refusal.NotFound.New(fmt.Sprintf("marsadm timeline %s", s.Res), "%s is in the future: it is %s now",
			m.Text(), timeline.TimeText(now))
	case m.RestorePoint != "":
		m.At = schema.Mark.Of(s.Res, m.RestorePoint).Get(s.Tree).At
	}
	return m, nil
}

// lagTolerance is by how much a time may lie after what a member has replayed.
const lagTolerance = 5 * time.Second

// LocalPointInTime reads a point in time in the recovery window of this node. A snapshot stands for its position.
func LocalPointInTime(s *control.Session, text string) (timeline.PointInTime, error) {
	list, err := namedSnapshots(s, text)
	if len(list) > 0 {
		var x status.SnapshotReport
		x, err = oneSnapshot(s, list)
		text = x.Position
	}
	if err != nil {
		return timeline.PointInTime{}, err
	}
	return keptPointInTime(s, text)
}

// keptPointInTime reads a point in time in the recovery window of this node that is not a snapshot.
func keptPointInTime(s *control.Session, text string) (timeline.PointInTime, error) {
	m, err := parsePointInTime(s, text)
	if err == nil {
		err = needRetention(s)
	}
	if lag := s.Status().Report(s.Node).Replay.Lag; err == nil && lag != nil {
		if end := s.Env.Now().Add(-time.Duration(*lag * float64(time.Second))); m.Time.After(end.Add(lagTolerance)) {
			err = refusal.NotFound.New(fmt.Sprintf("marsadm why %s", s.Res),
				"%s is outside the recovery window: %s lags, and has the writes up to %s",
				m.Text(), s.Node, timeline.TimeText(end))
		}
	}
	return m, err
}

// jobAdvice returns the hints for a point-in-time recovery job that has failed without a known cause.
func jobAdvice(s *control.Session) control.Advice {
	why := fmt.Sprintf("marsadm why %s", s.Res)
	return control.Advice{job.Failed: why}
}

// SetRestorePoint gives the present position of the primary a name. If no primary answers, it takes that of this node.
func SetRestorePoint(ctx context.Context, s *control.Session, name string) error {
	if err := timeline.CheckRestorePointName(name); err != nil {
		return refusal.Usage("%v", err)
	}
	link := schema.Mark.Of(s.Res, name)
	if link.Exists(s.Tree) {
		return refusal.Exists.New("choose another name for the new restore point", "restore point %s exists already, at %v", name, link.Get(s.Tree).At)
	}
	if err := checkSnapshotHost(ctx, s); err != nil {
		return err
	}
	if err := rules.CheckRoomForRestorePoint(s.Tree, s.Res); err != nil {
		return err
	}
	primary := schema.Primary.Of(s.Res).Get(s.Tree)
	if !rules.Serves(s.Tree, s.Res, primary) || s.Status().Silent(primary) {
		primary = s.Host
		if !schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) {
			return refusal.New("run it on a member", "no primary answers, and %s has no replica", s.Host)
		}
	}
	if err := rules.CheckDiskHasPosition(s.Tree, s.Res, primary); err != nil {
		return err
	}
	if len(keepers(s)) == 0 {
		s.Warn("no member keeps a recovery window of %s, so the restore point cannot be opened: marsadm set-retention %s 24h", s.Res, s.Res)
	}
	if s.DryRun {
		s.ChangeSet.NoteChange()
		s.Plan("would give the present position of %s on %s the name %s", s.Res, primary, name)
		return nil
	}
	m, err := control.RunJob(ctx, s, "the log has the restore point", job.RestorePoint, job.RestorePointArgs{Name: name}, jobAdvice(s))
	if err != nil {
		return err
	}
	at, err := restorePointTime(s, m)
	if err != nil {
		return err
	}
	if err := s.Apply([]change.Op{change.Set(link.To(schema.MarkedPosition{Time: symlinktree.Stamp(at.UnixNano()), At: m.At.Position}))}); err != nil {
		return err
	}
	s.Reached(m.At.String())
	s.Done("restore point %s of %s is at %v, %s", name, s.Res, m.At, timeline.TimeText(at))
	return nil
}

// restorePointTime returns the time whose content a new restore point has. If a primary may have written since, that
// needs consent.
func restorePointTime(s *control.Session, m job.RestorePointResult) (time.Time, error) {
	at := s.Env.Now()
	isPrimary := m.At.Log.Host == s.Host && rules.Serves(s.Tree, s.Res, s.Host)
	if !m.Local || isPrimary {
		return at, nil
	}
	age := "can lag by an unknown time"
	if !m.Until.IsZero() {
		age = "is up to " + wording.SpanText(max(0, at.Sub(m.Until).Seconds())) + " old"
		at = m.Until.In(at.Location())
	}
	stale := fmt.Sprintf("no primary has given its position, so the restore point has the position of %s, which %s", s.Host, age)
	if !mayLackWrites(s) {
		s.Warn("%s", stale)
		return at, nil
	}
	return at, s.RequireConsent(control.Hazard{Effects: []string{stale}, Question: "Name that position?",
		Remedy: "repeat the command when the primary answers", Code: refusal.Precondition})
}

// DeleteRestorePoint deletes the name of a restore point on all members, and its content on this node.
func DeleteRestorePoint(ctx context.Context, s *control.Session, name string) error {
	if err := timeline.CheckRestorePointName(name); err != nil {
		return refusal.Usage("%v", err)
	}
	line, _ := ReadTimeline(s) // a timeline that cannot be read has no restore points
	_, keeps := line.RestorePoint(name)
	if !keeps && !schema.Mark.Of(s.Res, name).Exists(s.Tree) {
		s.Done("%s has no restore point %s on %s", s.Res, name, s.Host)
		return nil
	}
	keeps = slices.Contains(keepers(s), s.Host) // marsd may be about to keep it
	if keeps {
		if err := checkSnapshotHost(ctx, s); err != nil {
			return err
		}
	}
	if err := s.Apply(rules.DeleteAll(s.Tree, schema.Mark.Of(s.Res, name).Path)); err != nil {
		return err
	}
	if keeps && !s.DryRun {
		if _, err := control.RunJob(ctx, s, "the restore point is deleted", job.Unmark, job.RestorePointArgs{Name: name}, jobAdvice(s)); err != nil {
			return err
		}
	}
	s.Summarize("delete the restore point %s of %s", name, s.Res)
	s.Done("deleted restore point %s of %s", name, s.Res)
	if others := otherKeepers(s); len(others) > 0 {
		s.Inform("a member with retention keeps its content until the same command is run there: %s", rules.Words(others))
	}
	return nil
}

// CurrentTimeline reads the recovery window, after it has received everything that this node has acknowledged or
// replayed.
func CurrentTimeline(ctx context.Context, s *control.Session) (timeline.Timeline, error) {
	if err := checkSnapshotHost(ctx, s); err != nil {
		return timeline.Timeline{}, err
	}
	if err := needRetention(s); err != nil {
		return timeline.Timeline{}, err
	}
	if !s.DryRun && rules.CheckDiskHasPosition(s.Tree, s.Res, s.Host) == nil {
		if _, err := control.RunJob(ctx, s, "the disk is at a log position", job.WriteBack, job.None{}, jobAdvice(s)); err != nil {
			return timeline.Timeline{}, err
		}
	}
	return ReadTimeline(s)
}
