package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/drill"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/eventlog"
	"mars/logfile"
	"mars/symlinktree"
)

// FailoverTest is a test on a temporary writable snapshot. marsadm rehearse and the scheduled drills both run one.
type FailoverTest struct {
	// Scheduled is set for a drill of marsd, whose snapshot keeps no command waiting.
	Scheduled bool
	// Test returns the exit code of the test. valid is false if it has no result.
	Test func(status.SnapshotReport) (code int, valid bool)
	// Record stores a result. cause tells why Test could not be called; it is nil otherwise.
	Record func(result schema.Rehearsal, cause error) error
}

// Run runs the test, and records its result. If rules.CheckDrill refuses, it records that as a failure. It records
// nothing if the test has no result, or if the snapshot has ended meanwhile.
func (f FailoverTest) Run(ctx context.Context, s *control.Session) error {
	if err := checkSnapshotHost(ctx, s); err != nil {
		return err
	}
	if err := rules.CheckDrill(s.Tree.Snapshot(), s.Res, s.Host); err != nil {
		return f.Fail(s, err)
	}
	if err := rules.CheckDiskHasPosition(s.Tree, s.Res, s.Host); err != nil { // a snapshot could lack a volume
		return f.Fail(s, err)
	}
	if err := rules.CheckMayServe(s.Tree, s.Res, s.Host); err != nil {
		s.Warn("this failover test checks only the data: %v", err)
	}
	var result schema.Rehearsal
	var position string
	valid := false
	err := withSnapshot(ctx, s, SnapshotOptions{Writable: true, ForDrill: f.Scheduled}, func(snap status.SnapshotReport) {
		begin := s.Env.Clock()
		result.Code, valid = f.Test(snap)
		result.Took, position = s.Env.Clock().Sub(begin), snap.Position
	})
	if err != nil && position == "" && !errors.Is(ctx.Err(), context.Canceled) {
		return f.Fail(s, err)
	}
	if err != nil || !valid {
		return err
	}
	if result.At, err = logfile.ParsePosition(position); err != nil {
		return err
	}
	if err := f.record(s, result, nil); err != nil {
		return err
	}
	s.Done("the failover test of %s on %s has %s after %s", s.Res, s.Host, verdictOf(result), wording.SpanText(result.Took.Seconds()))
	return nil
}

// Fail records with exit code 1 that the test could not be run, and returns the cause.
func (f FailoverTest) Fail(s *control.Session, cause error) error {
	at, known := schema.Replay.Of(s.Res, s.Host).Lookup(s.Tree)
	if !known || s.DryRun || s.Host != s.Node {
		return cause
	}
	if err := f.record(s, schema.Rehearsal{Code: 1, At: at.Start()}, cause); err != nil {
		s.Warn("%v", err)
	}
	return cause
}

func (f FailoverTest) record(s *control.Session, result schema.Rehearsal, cause error) error {
	result.Time = symlinktree.Stamp(s.Env.Now().UnixNano())
	if err := f.Record(result, cause); err != nil {
		return fmt.Errorf("record the result: %w", err)
	}
	return nil
}

func verdictOf(result schema.Rehearsal) string {
	if result.Code == 0 {
		return "passed"
	}
	return fmt.Sprintf("failed with exit code %d", result.Code)
}

// Rehearse runs a failover test of a command or a program.
// The timeout of the session limits all steps but test. If ctx ends during test, no result is recorded.
func Rehearse(ctx context.Context, s *control.Session, test func(status.SnapshotReport) error) error {
	limited, cancel := s.Within(ctx, s.Timeout)
	defer cancel()
	var failed error
	err := typedTest(s, func(r status.SnapshotReport) (code int, valid bool) {
		failed = cmp.Or(test(r), context.Cause(ctx))
		return exitCodeOf(failed), ctx.Err() == nil
	}).Run(limited, s)
	return cmp.Or(err, failed)
}

func exitCodeOf(err error) int {
	var exit interface{ ExitCode() int }
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit) && exit.ExitCode() > 0:
		return exit.ExitCode()
	}
	return 1
}

// FailDrill records that such a test could not run its command, and returns the cause.
func FailDrill(s *control.Session, cause error) error { return typedTest(s, nil).Fail(s, cause) }

func typedTest(s *control.Session, test func(status.SnapshotReport) (code int, valid bool)) FailoverTest {
	return FailoverTest{Test: test, Record: func(result schema.Rehearsal, _ error) error { return recordTypedTest(s, result) }}
}

// recordTypedTest does not replace a failed scheduled drill, because a command can test something else, or nothing.
func recordTypedTest(s *control.Session, result schema.Rehearsal) error {
	outcome := eventlog.Succeeded
	if result.Code != 0 {
		outcome = eventlog.Failed
	}
	event := drillEvent(s, outcome, result.Took, "only a command that a user has given, on a snapshot", "has "+verdictOf(result))
	isScheduled := drill.ScheduleOf(s.Tree, s.Res).Every != 0
	event.AfterFailedDrill = isScheduled && drill.FailureOf(s.Tree, s.Res, s.Host) != ""
	if event.AfterFailedDrill {
		s.Warn("the scheduled drill on %s still counts as failed; marsadm rehearse %s repeats it", s.Host, s.Res)
	} else if err := s.Apply([]change.Op{change.Set(schema.Rehearsed.Of(s.Res, s.Host).To(result))}); err != nil {
		return err
	}
	submitDrillEvent(s, event)
	return nil
}

// SubmitDrill records the end of a failover test in the event log. ending continues "The drill of r0 on hostb", and
// must have no output of a program, because the event leaves this node. tested names its steps.
func SubmitDrill(s *control.Session, result eventlog.Result, took time.Duration, tested, ending string) {
	submitDrillEvent(s, drillEvent(s, result, took, tested, ending))
}

func drillEvent(s *control.Session, result eventlog.Result, took time.Duration, tested, ending string) eventlog.Event {
	return eventlog.Event{
		Kind: eventlog.Drill, Time: s.Env.Now().Add(-took), Resources: []string{string(s.Res)}, Host: s.Host,
		Text: fmt.Sprintf("The drill of %s on %s %s.", s.Res, s.Host, ending), Result: result, Seconds: took.Seconds(), Tested: tested,
	}
}

func submitDrillEvent(s *control.Session, event eventlog.Event) {
	if err := eventlog.At(s.Env.FS, s.Tree.Root(), s.Node).Submit(event); err != nil {
		s.Warn("the event log lacks this drill: %v", err)
	}
}
