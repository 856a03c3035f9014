package ops

import (
	"context"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/drill"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// SetDrills stores the schedule of drills; the zero value removes it.
func SetDrills(s *control.Session, schedule schema.DrillSchedule) error {
	if err := drill.CheckSchedule(schedule); err != nil {
		return refusal.Usage("%v", err)
	}
	link := schema.Drills.Of(s.Res)
	if schedule.Every == 0 {
		return s.Apply(rules.DeleteAll(s.Tree, link.Path))
	}
	if link.Is(s.Tree, schedule) {
		return nil // a new stamp would start a drill, and postpone the warning about an overdue one
	}
	return s.Apply([]change.Op{change.Set(link.To(schedule))})
}

// DrillNow lets marsd on the host of the session run the scheduled drill, and waits for its result.
func DrillNow(ctx context.Context, s *control.Session) error {
	c := s.Status()
	plan, scheduled := drill.Read(c.Tree, s.Res, c)
	if !scheduled {
		return refusal.Usage("rehearse needs a command, or a schedule from marsadm set-rehearse")
	}
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	c = s.Status()
	members := drill.SeenBy(c.Tree, s.Res, c)
	if why := drill.Obstacle(c.Tree, s.Res, members, s.Host); why != "" {
		hint := fmt.Sprintf("marsadm why %s", s.Res)
		if chosen := plan.Choose(members); chosen != "" && chosen != s.Host {
			hint = "run it on " + chosen
		}
		return refusal.New(hint, "no drill is possible now, because %s", why)
	}
	request := s.Tree.Clock().Now()
	if err := s.Apply([]change.Op{change.Set(schema.DrillRequest.Of(s.Res, s.Host).To(request))}); err != nil || s.DryRun || s.NoWait {
		return err
	}
	return awaitDrill(ctx, s, plan, request)
}

// awaitDrill gives a drill its own timeout beyond that of the command.
func awaitDrill(ctx context.Context, s *control.Session, plan drill.Plan, request symlinktree.Stamp) error {
	waiting := *s
	waiting.Timeout += plan.Timeout
	var state schema.DrillState
	dirs := []string{schema.StatusDir.Of(s.Res, s.Host).Path}
	err := waiting.Await(ctx, s.Where(), "the drill has ended", dirs, func(t *symlinktree.Snapshot) (bool, string) {
		state = schema.Drilled.Of(s.Res, s.Host).Get(t)
		if state.Request < request {
			return false, "it has not begun; a node runs one drill at a time"
		}
		return state.Began == 0, "it runs"
	})
	switch {
	case err != nil:
		return err
	case state.Interrupted != 0:
		return refusal.New("repeat the command later", "the drill was interrupted, because %s", state.Interruption)
	case state.Failure != "":
		hint := fmt.Sprintf("%s has the output in %s", s.Host, drill.OutputFile(s.Tree.Root(), s.Res, s.Host))
		return refusal.New(hint, "the drill has failed: %s", state.Failure)
	}
	took := schema.Rehearsed.Of(s.Res, s.Host).Get(s.Tree).Took
	s.Done("the drill of %s on %s has passed after %s", s.Res, s.Host, wording.SpanText(took.Seconds()))
	return nil
}
