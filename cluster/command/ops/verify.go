package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/model/verifystate"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// The code in verify*.go has the commands about scrubs (marsadm verify), which compare the copies and repair
// differences.

// Verify requests a scrub of all copies, or joins the one that runs, and waits for its result. It returns an error with
// the code Different or Incomplete unless all copies are equal. Without repair, damage that the scrub has healed is
// an error, too. The copies are nil if it has not waited. from is the member whose content a repair keeps; "": a repair
// follows only evidence.
func Verify(ctx context.Context, s *control.Session, repair bool, from string) ([]schema.VerifiedCopy, error) {
	mode := schema.VerifyCompare
	switch {
	case !repair && from != "":
		return nil, refusal.Usage("--from names the source of a repair, so it needs --repair")
	case repair && (s.Force || from != ""):
		mode = schema.VerifyForce
	case repair:
		mode = schema.VerifyRepair
	}
	order, err := orderVerify(ctx, s, mode, from)
	if err != nil {
		return nil, err
	}
	if s.NoWait {
		s.Done("the scrub of %s runs; marsadm status %s shows its progress and result", s.Res, s.Res)
		return nil, nil
	}
	err = awaitVerify(ctx, s, order.Token)
	if err != nil || s.DryRun {
		return nil, err
	}
	copies, err := reportVerify(s, order)
	if !repair && refusal.CodeOf(err) != refusal.Different {
		err = cmp.Or(healedError(copies), err)
	}
	if late := awaitArchives(ctx, s, order.Token); late != nil {
		return copies, cmp.Or(err, late)
	}
	archivesErr := reportArchives(s, order) // also if the copies differ
	return copies, cmp.Or(err, archivesErr)
}

// orderVerify requests a scrub, unless the running one does the same, and returns its request.
func orderVerify(ctx context.Context, s *control.Session, mode schema.VerifyMode, from string) (order schema.VerifyOrder, err error) {
	if err := s.NeedDaemon(ctx); err != nil {
		return order, err
	}
	s.FetchNews(ctx, []string{string(s.Res)})
	c := s.Status()
	if err := rules.CheckVerifier(c); err != nil {
		return order, err
	}
	if err := rules.CheckRepairSource(c, from, s.Force); err != nil {
		return order, err
	}
	if err := admit(ctx, s, exclusion.OfVerify(mode)); err != nil {
		return order, err
	}
	state := verifystate.Read(c.Tree, s.Res)
	order = schema.VerifyOrder{Token: state.NextToken(c.Now), Mode: mode}
	if mode != schema.VerifyRepair { // a plain repair prefers no copy
		order.Host = cmp.Or(from, c.Designated())
	}
	if mode == schema.VerifyForce {
		s.Warn("where the copies differ, the content of %s replaces that of the others, even if they are the majority", order.Host)
	}
	if rules.CanJoinVerify(state, order) {
		s.Inform("a scrub of %s has been running for %s; this command follows it",
			s.Res, wording.SpanText(c.Age(schema.Verify.Of(s.Res).Read(c.Tree).Stamp).Seconds()))
		return state.Latest(), nil
	}
	return order, s.Apply([]change.Op{change.Set(schema.Verify.Of(s.Res).To(order))})
}

// statusDirs returns the directories that change during a scrub.
func statusDirs(s *control.Session) []string {
	dirs := []string{s.Res.Dir()}
	for _, m := range status.Members(s.Tree, string(s.Res)) {
		dirs = append(dirs, schema.StatusDir.Of(s.Res, m).Path, schema.HostStatusDir.Of(m).Path)
	}
	return dirs
}

// verdictGrace is how long the verdicts of a finished scrub may take to arrive.
const verdictGrace = 2 * time.Second

// awaitVerify waits until the scrub with that token, or one that has replaced it, is finished. It tolerates a change of
// the primary that takes less than s.Window, the time after which a node counts as unreachable.
func awaitVerify(ctx context.Context, s *control.Session, token schema.VerifyToken) error {
	var finished time.Time
	var failure error
	primaryLastSeen := s.Env.Clock()
	err := s.Measuring(slowestScan).Await(ctx, s.Where(), "the copies are compared", statusDirs(s), func(t *symlinktree.Snapshot) (bool, string) {
		c := s.Status()
		state := verifystate.Read(t, s.Res)
		now := s.Env.Clock()
		report := c.Verify()
		if report == nil {
			failure = refusal.NotFound.New("marsadm status", "the request was deleted meanwhile")
			return true, ""
		}
		judged := func(c schema.VerifiedCopy) bool { return c.Order >= int64(token) }
		switch run := state.Run; {
		case !finished.IsZero(): // links are read one by one, so the verdicts count only from the next poll on
			return !slices.ContainsFunc(report.Copies, func(c schema.VerifiedCopy) bool { return !judged(c) }) ||
				now.Sub(finished) >= verdictGrace, "the verdicts"
		case run.Order.Token >= token && run.Phase == schema.PhaseDone, run.Order.Token > token &&
			slices.ContainsFunc(report.Copies, judged):
			finished = now
		case !state.Active():
			failure = refusal.Incomplete.New(fmt.Sprintf("marsadm verify %s", s.Res), "the scrub was stopped")
		default:
			if err := rules.CheckVerifier(c); err == nil {
				primaryLastSeen = now
			} else if now.Sub(primaryLastSeen) >= s.Window {
				failure = refusal.Incomplete.New(refusal.Hint(err)+"; the scrub goes on when a primary works again", "%v", err)
			}
		}
		return failure != nil, report.Progress
	})
	var late *refusal.TimeoutError
	var interrupted *refusal.InterruptedError
	goesOn := fmt.Sprintf("the scrub goes on; marsadm verify %s follows it, marsadm verify-stop %s stops it", s.Res, s.Res)
	switch {
	case errors.As(err, &late):
		late.Hint = goesOn
	case errors.As(err, &interrupted):
		s.Warn("%s", goesOn)
	case err == nil:
		return failure
	}
	return err
}

// reportVerify tells the result of a finished scrub, with a line for each copy.
func reportVerify(s *control.Session, order schema.VerifyOrder) ([]schema.VerifiedCopy, error) {
	c := s.Status()
	copies := c.Verify().Copies
	var different, uncompared []string
	tie := false
	for i := range copies {
		one := &copies[i]
		if one.Order < int64(order.Token) {
			one.Outcome = schema.CopySkipped
			one.Reason = schema.ReasonInconsistent
			one.Repaired = 0
			one.Text = "not compared: it has joined or begun a full resync meanwhile"
		}
		switch one.Outcome {
		case schema.CopyEqual, schema.CopyRepaired:
		case schema.CopyDifferent:
			different = append(different, one.Host)
			if one.Defect != nil && one.Defect.Kind == schema.DefectTie {
				tie = true
			}
		default:
			uncompared = append(uncompared, one.Host)
		}
		s.Inform("%s: %s", one.Host, status.Printable(one.Text))
	}
	unmatchedErr := changedError(s, copies)
	tellKept(s, order, copies)
	switch {
	case len(different) > 0:
		hint := fmt.Sprintf("marsadm verify --repair %s writes the content of the majority to these ranges", s.Res)
		hasSource := func(host string) bool { return !member.BeyondRepair(s.Tree, s.Res, host) }
		edited := verifystate.WithEdit(s.Tree.Snapshot(), s.Res, verifystate.EditFound)
		if !slices.ContainsFunc(different, hasSource) {
			hint = fmt.Sprintf("no reachable member has these sectors; bring absent members back, or see marsadm why %s for the lost ranges. "+
				"marsadm verify --repair %[1]s --from HOST accepts the blocks of HOST that only fail their checksums", s.Res)
		} else if len(edited) > 0 && order.Mode != schema.VerifyForce {
			hint = editHint(s, edited, tie)
		} else if tie && len(uncompared) > 0 {
			hint = fmt.Sprintf("there is no majority without %s; repeat the scrub when all members take part, or %s",
				strings.Join(uncompared, ", "), choiceHint(s))
		} else if tie && order.Mode == schema.VerifyRepair {
			hint = "the repair has changed no copy where it could not tell the right one; " + choiceHint(s)
		} else if order.Mode.Repairs() {
			hint = "look for errors of the disk with dmesg on that host; a disk that fails again needs to be replaced"
		} else if tie {
			hint = fmt.Sprintf("there is no majority; marsadm verify --repair %s repairs the sectors that the log decides, "+
				"and leaves the others until --from HOST names the right copy", s.Res)
		}
		if unmatchedErr != nil {
			s.Warn("%v", unmatchedErr)
		}
		return copies, refusal.Different.New(hint, "copies differ or are unreadable: %s", strings.Join(different, ", "))
	case unmatchedErr != nil:
		return copies, unmatchedErr
	case len(uncompared) > 0:
		return copies, refusal.Incomplete.New(fmt.Sprintf("marsadm status %s shows the state of the members", s.Res),
			"copies were not compared: %s", strings.Join(uncompared, ", "))
	}
	if len(copies) == 1 {
		s.Inform("the only copy of %s matches its checksums", s.Res)
	} else {
		s.Inform("all %d copies of %s are equal", len(copies), s.Res)
	}
	return copies, nil
}

// choiceHint tells how to decide a tie.
func choiceHint(s *control.Session) string {
	return fmt.Sprintf("find out which copy is right, and overwrite the others with marsadm verify --repair %s --from HOST", s.Res)
}

// editHint tells how to decide about the members whose disks were edited.
func editHint(s *control.Session, edited []string, tie bool) string {
	cause := fmt.Sprintf("the disk of %s was changed while it was closed", strings.Join(edited, ", "))
	if tie {
		cause += ", and there is no majority"
	}
	return cause + "; " + choiceHint(s)
}

// changedError returns an error if a copy has changed without a write before it got its block checksums.
func changedError(s *control.Session, copies []schema.VerifiedCopy) error {
	for _, c := range copies {
		change := verifystate.Changed(s.Tree, s.Res, c.Host)
		if change.Kind == "" {
			continue
		}
		hint := fmt.Sprintf("check these data, and write them again from a backup if they are wrong. Then accept them with "+
			"marsadm verify --repair %s --from HOST", s.Res)
		return refusal.Different.New(hint, "the copy of %s has changed without a write in %s, and no member had the content that was verified last",
			c.Host, status.SpansText(s.Tree, s.Res, change.Spans))
	}
	return nil
}

// healedError returns an error if a scrub has found damage, although that is repaired.
func healedError(copies []schema.VerifiedCopy) error {
	var damaged []string
	for _, c := range copies {
		if c.Repaired > 0 {
			damaged = append(damaged, c.Host)
		}
	}
	if len(damaged) == 0 {
		return nil
	}
	return refusal.Different.New("the data is intact again; look for errors of the disk with dmesg and smartctl on that host",
		"damaged blocks were found and healed on %s", strings.Join(damaged, ", "))
}

// StopVerify stops the scrub that is pending or running. What it has found or repaired stays.
func StopVerify(ctx context.Context, s *control.Session) error {
	s.FetchNews(ctx, []string{string(s.Res)})
	state := verifystate.Read(s.Tree.Snapshot(), s.Res)
	if !state.Active() && len(comparingArchives(s.Status())) == 0 {
		s.Inform("no scrub of %s is running", s.Res)
		return nil
	}
	return s.Apply(
		[]change.Op{change.Set(schema.Verify.Of(s.Res).To(schema.VerifyOrder{Token: state.NextToken(s.Tree.Clock().Now()),
			Mode: schema.VerifyStop}))})
}

// SetVerifyInterval schedules scrubs; 0 removes the schedule.
func SetVerifyInterval(s *control.Session, interval time.Duration) error {
	if interval < 0 || interval > setting.MaxSpan || interval%time.Second != 0 {
		return refusal.Usage("the interval %v is not a whole number of seconds from 0 to ten years", interval)
	}
	link, seconds := schema.VerifyInterval.Of(s.Res), int64(interval/time.Second)
	if link.Is(s.Tree, seconds) {
		return nil // a new stamp would postpone the warning about overdue copies
	}
	if interval > 0 && interval < time.Hour {
		s.Warn("all disks of %s are read every %v; days are written as 7d", s.Res, interval)
	}
	return s.Apply([]change.Op{change.Set(link.To(seconds))})
}

// slowestScan measures the member that has the most left to read.
func slowestScan(c *status.Context) (w control.Work) {
	state := verifystate.Read(c.Tree, c.Resource())
	for _, m := range status.Members(c.Tree, c.Res) {
		scan := schema.VerifyScanning.Of(c.Resource(), m).Get(c.Tree)
		if state.Running() && scan.Mark == state.Run.Mark && scan.State == schema.ScanReads && scan.Total-scan.Read > w.Rest {
			w = control.Work{Name: "comparing " + m, Rest: scan.Total - scan.Read, Total: scan.Total}
		}
	}
	return w
}
