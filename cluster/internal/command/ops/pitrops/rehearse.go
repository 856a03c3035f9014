package pitrops

import (
	"context"
	"errors"
	"fmt"

	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/command/rules/rolerules"
	"mars/cluster/status"
	"mars/internal/format/position"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Rehearse runs a failover test: it calls test with a temporary writable snapshot, and records its exit code. If
// rolerules.CheckDrill refuses, it records that as a failure. It records nothing if test has no result, or if the
// snapshot has ended meanwhile.
func Rehearse(ctx context.Context, s *control.Session, test func(status.SnapshotReport) (code int, valid bool)) error {
	if err := checkSnapshotHost(ctx, s); err != nil {
		return err
	}
	if err := rolerules.CheckDrill(s.Tree.Snapshot(), s.Res, s.Host); err != nil {
		return FailDrill(s, err)
	}
	if err := rules.CheckDiskHasPosition(s.Tree, s.Res, s.Host); err != nil { // a snapshot could lack a volume
		return FailDrill(s, err)
	}
	if err := rules.CheckMayServe(s.Tree, s.Res, s.Host); err != nil {
		s.Warn("this failover test checks only the data: %v", err)
	}
	var result schema.Rehearsal
	var position string
	valid := false
	err := WithSnapshot(ctx, s, SnapshotOptions{Writable: true}, func(snap status.SnapshotReport) {
		begin := s.Env.Clock()
		result.Code, valid = test(snap)
		result.Took, position = s.Env.Clock().Sub(begin), snap.Position
	})
	if err != nil && position == "" && !errors.Is(ctx.Err(), context.Canceled) {
		return FailDrill(s, err)
	}
	if err != nil || !valid {
		return err
	}
	if result.At, err = logfile.ParsePosition(position); err != nil {
		return err
	}
	if err := recordDrill(s, result); err != nil {
		return err
	}
	verdict := "passed"
	if result.Code != 0 {
		verdict = fmt.Sprintf("failed with exit code %d", result.Code)
	}
	s.Done("the failover test of %s on %s has %s after %s", s.Res, s.Host, verdict, status.SpanText(result.Took.Seconds()))
	return nil
}

// FailDrill records with exit code 1 that a failover test could not run its command, and returns the cause.
func FailDrill(s *control.Session, cause error) error {
	at, known := schema.Replay.Of(s.Res, s.Host).Lookup(s.Tree)
	if !known || s.DryRun || s.Host != s.Node {
		return cause
	}
	position := position.Start(at)
	if err := recordDrill(s, schema.Rehearsal{Code: 1, At: position}); err != nil {
		s.Warn("%v", err)
	}
	return cause
}

func recordDrill(s *control.Session, result schema.Rehearsal) error {
	result.Time = symlinktree.Stamp(s.Env.Now().UnixNano())
	if err := s.Apply([]change.Op{change.Set(schema.Rehearsed.Of(s.Res, s.Host).To(result))}); err != nil {
		return fmt.Errorf("record the result: %w", err)
	}
	return nil
}
