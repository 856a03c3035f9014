package cli

import (
	"mars/cluster/command/control"
	"mars/cluster/model/refusal"
)

// withEffects runs a command. Then it records whether that has changed something, and prints the effects of a dry run.
func (s *session) withEffects(v *verb, run func() error) error {
	if !v.changes() && !v.writesFiles {
		return run()
	}
	s.ChangeSet = new(control.ChangeSet)
	err := run()
	if s.DryRun && err != nil {
		return err
	}
	if s.DryRun && s.Tree != nil {
		for _, text := range s.ChangeSet.Sentences(s.Tree) {
			s.Plan("would %s", text)
		}
	}
	didItsWork := refusal.IsFinished(err) || refusal.CodeOf(err) == refusal.Incomplete
	changed := s.ChangeSet.Changed(didItsWork)
	if s.ChangeSet.IsEvent(didItsWork) {
		s.Record.NoteChange(string(s.Res))
	}
	s.record(func(d *resultDocument) {
		d.Changed = d.Changed || changed
		if s.Res != "" {
			d.of(string(s.Res)).Changed = changed
		}
	})
	return err
}
