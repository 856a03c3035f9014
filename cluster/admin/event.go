package admin

import "mars/cluster/command/control"

// Event is a message of a running operation.
type Event struct {
	Kind      EventKind
	Operation string // the name of the command of marsadm, like "join-resource"
	Resource  string // empty in an operation on the cluster
	Text      string
}

// EventKind is the kind of an Event. Later releases can add kinds.
type EventKind string

// The kinds of events.
const (
	EventInfo     EventKind = "info"     // a result, the next step, or a step that a dry run leaves out
	EventWarning  EventKind = "warning"  // the operation goes on, but the administrator has to know
	EventProgress EventKind = "progress" // what the operation waits for, each time that changes
	EventDetail   EventKind = "detail"   // for fault finding, and each change of the tree
)

// observer passes the messages of a session on as events. It may be nil.
type observer func(Event)

func (o observer) send(s *control.Session, kind EventKind, text string) {
	if o != nil {
		o(Event{kind, s.Command, string(s.Res), text})
	}
}

func (o observer) Notify(s *control.Session, kind control.Kind, text string) {
	switch kind {
	case control.Info, control.Planned, control.PlannedStep:
		o.send(s, EventInfo, text)
	case control.Warning, control.Loss:
		o.send(s, EventWarning, text)
	default:
		o.send(s, EventDetail, text)
	}
}

func (o observer) Wait(s *control.Session, what string) (update func(missing string), done func()) {
	last := ""
	return func(missing string) {
		if text := "waiting until " + what + ": " + missing; text != last {
			last = text
			o.send(s, EventProgress, text)
		}
	}, func() {}
}

func (observer) Confirm([]string) error { return nil }

// recorder collects the changes of an operation for its Result.
type recorder struct {
	control.Observer
	list []string
}

func (r *recorder) Notify(s *control.Session, kind control.Kind, text string) {
	if kind == control.Changing || kind == control.Requesting {
		r.list = append(r.list, text)
	}
	r.Observer.Notify(s, kind, text)
}
