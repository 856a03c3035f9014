package admin

import (
	"os"
	"path/filepath"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
)

// beginRecord lets the event log record an operation of a program. marsadm records its own commands.
func (c *Client) beginRecord(s *control.Session, a rules.Access) (end func(result error)) {
	if a.ReadOnly || s.DryRun {
		return func(error) {}
	}
	command := control.AuditedCommand{Name: s.Command, Program: filepath.Base(os.Args[0]), IsCall: true, Getenv: s.Env.Getenv, Now: s.Env.Now}
	if s.Force {
		command.Arguments = append(command.Arguments, "--force")
	} else if s.Yes {
		command.Arguments = append(command.Arguments, "--yes")
	}
	if s.HostNamed {
		command.Arguments = append(command.Arguments, "--host="+s.Host)
	}
	s.Record, s.ChangeSet = control.NewAuditRecord(command), new(control.ChangeSet)
	return func(result error) {
		if s.ChangeSet.IsEvent(result == nil) {
			s.Record.NoteChange("")
			s.Record.Describe(s.ChangeSet.Effects(s.Tree))
		}
		s.EndRecord(result)
	}
}
