package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/job"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/cluster/model/verifystate"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/storage/timeline"
	"mars/logfile"
	"mars/symlinktree"
)

// Rewind rolls the resource back to a point in time, or to a snapshot. It first reports the amount of data; a dry run
// ends there.
func Rewind(ctx context.Context, s *control.Session, to string) (result schema.RewindResult, err error) {
	pointInTime, err := anyPointInTime(ctx, s, to)
	if err != nil {
		return result, err
	}
	if err := checkRewind(ctx, s); err != nil {
		return result, err
	}
	if result, err = measureRewind(ctx, s, pointInTime); err != nil {
		return result, err
	}
	s.Inform("%s has %s at %s, with the writes up to %s",
		result.Source, s.Res, result.At, timeline.ExactText(result.Time.In(s.Env.Now().Location())))
	s.Inform("the rollback compares %s that may have changed since, and writes what differs", wording.SizeText(result.Data+result.Zeroes))
	at, err := logfile.ParsePosition(result.At)
	if err != nil {
		return result, err
	}
	for _, text := range rewindWarnings(s.Res, schema.Layout.Of(s.Res).Get(s.Tree), result.Size, at) {
		s.Warn("%s", text)
	}
	if result.Risk != "" && (s.DryRun || s.Force) { // else marsd refuses, or finds another source
		s.Warn("%s", result.Risk)
	}
	if err := checkRewindSource(s, result.Source, at); err != nil {
		return result, err
	}
	s.ChangeSet.NoteChange()
	if s.DryRun {
		s.Plan("would roll back %s to %s", s.Res, result.At)
		return result, nil
	}
	args := job.RewindArgs{Moment: result.At, Force: s.Force}
	if _, ofSnapshot := schema.ParseSnapshotPointInTime(pointInTime); ofSnapshot {
		args.Moment = pointInTime
	}
	if err := s.Confirm(fmt.Sprintf("roll back %s to %s", s.Res, result.At)); err != nil {
		return result, err
	}
	planned, risk := result.Source, result.Risk
	if result, err = control.RunJob(ctx, s, "the rollback is complete", job.Rewind, args, jobAdvice(s)); err != nil {
		return result, err
	}
	newRisk := risk == "" || (result.Risk != risk && result.Before == "")
	if result.Risk != "" && newRisk {
		s.Warn("%s", result.Risk)
	}
	if result.Source != planned {
		s.Warn("the data came from %s instead of %s, whose recovery window differs from the majority or was not available", result.Source, planned)
	}
	doubt := reportWrongRecoveryWindow(s, result.Source, at)
	s.Done("%s has the content of %s again; %s have differed", s.Res, result.At, wording.SizeText(result.Written))
	if result.Undo != "" {
		s.Inform("to undo this: marsadm rewind %s --to %s", s.Res, input.ShellWord(result.Undo))
		s.Inform("that snapshot takes space until: marsadm snapshot-delete %s %s", s.Res, input.ShellWord(result.Undo))
	} else if result.Before != "" {
		s.Inform("to undo this: marsadm rewind %s --to %s", s.Res, input.ShellWord(result.Before))
	}
	if err := awaitRewound(ctx, s); err != nil || result.Lacking == 0 {
		return result, cmp.Or(err, doubt)
	}
	return result, refusal.Salvaged.New("the log of marsd on "+result.Source+" lists the ranges; check the file system before you use it",
		"the rollback has left out %s that %s lacks of that point in time", wording.SizeText(result.Lacking), result.Source)
}

// measureRewind asks marsd for the amount of a rollback. That changes nothing, so a dry run asks, too.
func measureRewind(ctx context.Context, s *control.Session, pointInTime string) (schema.RewindResult, error) {
	if s.DryRun {
		asker := s.For(string(s.Res))
		asker.DryRun = false
		if err := asker.Open(rules.Access{}); err != nil {
			return schema.RewindResult{}, err
		}
		s = asker
	}
	return control.RunJob(ctx, s, "the amount is known", job.Rewind, job.RewindArgs{Moment: pointInTime, Measure: true}, jobAdvice(s))
}

// checkRewindHost refuses unless this node is the primary, and its marsd can roll back.
func checkRewindHost(ctx context.Context, s *control.Session) error {
	switch p := schema.Primary.Of(s.Res).Get(s.Tree); {
	case p == "" || p == symlinktree.NoHost:
		return refusal.New(rules.NoPrimaryHint(s.Tree, s.Res), "only a primary can roll back, and %s has none", s.Res)
	case p != s.Node || s.Host != s.Node:
		return refusal.New("run it on "+p, "only the primary can roll back")
	}
	return checkSnapshotHost(ctx, s)
}

// checkRewind refuses a rollback that cannot work.
func checkRewind(ctx context.Context, s *control.Session) error {
	if err := checkRewindHost(ctx, s); err != nil {
		return err
	}
	if err := rules.CheckDiskHasPosition(s.Tree, s.Res, s.Host); err != nil {
		return err
	}
	if schema.Rewinding.Of(s.Res, s.Host).Get(s.Tree).Phase != schema.RewindStuck {
		if err := admit(ctx, s, exclusion.Rewind); err != nil {
			return err
		}
	}
	if service.IsActive(s.Tree, s.Res, s.Host) { // marsd refuses if the device has another user
		if err := checkOutsideMounts(s, s.Host); err != nil {
			return err
		}
		s.Inform("the service of %s stops for the rollback, and starts again", s.Res)
		return rules.CheckNoAttachment(s.Tree, s.Res)
	}
	if s.DryRun {
		if err := rules.CheckUnused(s.Tree, s.Res, s.Host, false); err != nil {
			s.Warn("the rollback itself will be refused: %v", err)
		}
		return nil
	}
	return awaitFree(ctx, s, s.Host, false)
}

// checkRewindSource refuses, unless forced, to take the old content from a member whose copy has differed.
func checkRewindSource(s *control.Session, source string, at logfile.Position) error {
	err := verifystate.CheckRecoveryWindow(s.Tree.Snapshot(), s.Res, source, at)
	if err == nil {
		return nil
	}
	if s.Force {
		s.Warn("%v", err)
		return nil
	}
	hint := fmt.Sprintf("check that point in time on %s: marsadm snapshot %s check --writable --at %v; --force accepts it", source, s.Res, at)
	sound := slices.DeleteFunc(keepers(s), func(m string) bool { return verifystate.CheckRecoveryWindow(s.Tree.Snapshot(), s.Res, m, at) != nil })
	if len(sound) > 0 {
		hint = fmt.Sprintf("%s cannot supply that point in time now: see marsadm timeline and marsadm why there. Or %s", rules.Words(sound), hint)
	}
	return refusal.WouldLoseData.New(hint, "%v, and the rollback would write that content to all copies", err)
}

// KeepMixture ends an interrupted rollback that cannot be undone, so that the device appears as it is.
func KeepMixture(ctx context.Context, s *control.Session) error {
	if err := checkRewindHost(ctx, s); err != nil {
		return err
	}
	stuck := func(m string) bool { return schema.Rewinding.Of(s.Res, m).Get(s.Tree).Phase == schema.RewindStuck }
	switch {
	case !slices.ContainsFunc(status.Members(s.Tree, string(s.Res)), stuck):
		return refusal.New(fmt.Sprintf("marsadm why %s", s.Res), "no member has an interrupted rollback")
	case stuck(s.Host) && !s.Force:
		return refusal.WouldLoseData.New(
			fmt.Sprintf("marsadm rewind %s --to TIME gives an exact state; --force keeps the mixture", s.Res),
			"the device is a mixture of two points in time")
	case s.DryRun:
		s.NoteChange()
		s.Plan("would end the rollback of %s as it is", s.Res)
		return nil
	}
	if _, err := control.RunJob(ctx, s, "the rollback has ended", job.EndRewind, job.EndRewindArgs{Force: s.Force}, jobAdvice(s)); err != nil {
		return err
	}
	s.NoteChange()
	s.Done("the rollback of %s has ended, and the content is unchanged", s.Res)
	return awaitRewound(ctx, s)
}

// awaitRewound waits until the device and the service are back.
func awaitRewound(ctx context.Context, s *control.Session) error {
	err := s.Await(ctx, s.Where(), "the device is ready", []string{schema.StatusDir.Of(s.Res, s.Host).Path},
		func(t *symlinktree.Snapshot) (bool, string) {
			on := schema.DeviceOn.Of(s.Res, s.Host)
			ready := on.Get(t) && !schema.Rewinding.Of(s.Res, s.Host).Exists(t)
			roleMoved := schema.Primary.Of(s.Res).Get(t) != s.Host
			return ready || roleMoved, rules.Describe(t, on)
		})
	if err != nil {
		return err
	}
	warnRefusedClients(s)
	if err := awaitFuse(ctx, s); err != nil {
		return err
	}
	if !schema.Primary.Of(s.Res).Is(s.Tree, s.Host) {
		return nil
	}
	return awaitService(ctx, s)
}

// rewindWarnings returns what a rollback does not restore. The resource has the layout l now, and had size bytes of it
// at the position at.
func rewindWarnings(r symlinktree.Resource, l volume.Layout, size int64, at logfile.Position) (list []string) {
	then := l.Cut(size)
	for _, v := range l.Volumes() {
		name := volume.DeviceName(r, v.Name)
		if l.IsPlain() {
			name = "the device"
		}
		switch had := then.SizeOf(v.Name); {
		case had == 0:
			list = append(list, name+" did not exist then; it keeps its content, which may not fit that of the other volumes")
		case had < v.Size:
			list = append(list, fmt.Sprintf("%s had %s then; it keeps its size of %s, and the content of the rest",
				name, wording.SizeText(had), wording.SizeText(v.Size)))
		}
	}
	switch {
	case slices.ContainsFunc(then, func(s volume.Segment) bool { return s.Hole && s.Removed.Seq > at.Log.Seq }):
		list = append(list, "a volume that existed then has been removed; the rollback does not bring it back")
	case slices.ContainsFunc(then, func(s volume.Segment) bool { return s.Hole && s.Removed.IsZero() }):
		list = append(list, "a volume that may have existed then has been removed; the rollback does not bring it back")
	}
	return list
}
