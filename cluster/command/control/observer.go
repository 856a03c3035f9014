package control

import (
	"context"
	"fmt"
)

// Kind is the kind of a message to an Observer.
type Kind int

// The kinds of messages.
const (
	Info        Kind = iota // a result, or what the operation is about to do
	Warning                 // the operation goes on, but the administrator has to know
	Detail                  // for fault finding
	Planned                 // an effect that a dry run leaves out
	PlannedStep             // a step towards it, such as a wait
	Changing                // a change of the tree: the next one, or one that a dry run leaves out
	Requesting              // as Changing, for a change that marsd makes on request
	Loss                    // a warning about data that no member has afterwards
	AvoidedLoss             // such data, because of which the operation is refused
	Position                // the log position that the operation has named, stored or restored
)

// Observer gets the messages and the progress of a session.
type Observer interface {
	// Notify gets one line without its newline.
	Notify(s *Session, kind Kind, text string)
	// Wait is called when a wait begins. The session calls update after each read of the tree, and done at the end.
	Wait(s *Session, what string) (update func(missing string), done func())
	// Confirm is called before a batch is applied. An error ends the operation.
	Confirm(changes []string) error
}

func (s *Session) notify(kind Kind, format string, args []any) {
	s.Observer.Notify(s, kind, fmt.Sprintf(format, args...))
}

// Inform sends a message of the kind Info.
func (s *Session) Inform(format string, args ...any) { s.notify(Info, format, args) }

// Done reports the result of an operation. A dry run has none.
func (s *Session) Done(format string, args ...any) {
	if !s.DryRun {
		s.Inform(format, args...)
	}
}

// Reached sends the log position that is the result of an operation. A dry run has none.
func (s *Session) Reached(position string) {
	if !s.DryRun {
		s.Observer.Notify(s, Position, position)
	}
}

// Warn sends a warning.
func (s *Session) Warn(format string, args ...any) { s.notify(Warning, format, args) }

// WarnOfLoss sends a warning about data that no member has afterwards.
func (s *Session) WarnOfLoss(format string, args ...any) { s.notify(Loss, format, args) }

// Detail sends a message for fault finding.
func (s *Session) Detail(format string, args ...any) { s.notify(Detail, format, args) }

// Plan tells what a dry run leaves out.
func (s *Session) Plan(format string, args ...any) {
	s.ChangeSet.NoteStatement()
	s.notify(Planned, format, args)
}

// PlanStep tells of a step that a dry run leaves out, and that has no effect of its own.
func (s *Session) PlanStep(format string, args ...any) { s.notify(PlannedStep, format, args) }

// Summarize states all that the operation does to its resource, where the changed links would not tell that. The text
// continues the word "would".
func (s *Session) Summarize(format string, args ...any) {
	s.ChangeSet.Summarize(s.Res, fmt.Sprintf(format, args...))
}

// Units controls the systemd units of resources on this machine. Without it the units follow the tree shortly
// afterwards: marsd triggers them.
type Units interface {
	// Managed reports whether systemd runs the services of resources on this machine.
	Managed() bool
	// Update starts or stops the services of the session's resource as the tree requires.
	Update(ctx context.Context, s *Session) error
	// Remove removes the generated units of the session's resource.
	Remove(ctx context.Context, s *Session)
	// RemoveStale removes the generated units of resources that have no units any more.
	RemoveStale(ctx context.Context, s *Session)
}

type noUnits struct{}

func (noUnits) Managed() bool                          { return false }
func (noUnits) Update(context.Context, *Session) error { return nil }
func (noUnits) Remove(context.Context, *Session)       {}
func (noUnits) RemoveStale(context.Context, *Session)  {}
