package control

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"mars/cluster/model/refusal"
	"mars/internal/storage/eventlog"
)

// The code in audit*.go records the commands that change something in the event log, whether marsadm or the Go library
// runs them. It reports no error: a command never fails because it could not be recorded, and marsd reports the gap.

// AuditedCommand describes what is recorded.
type AuditedCommand struct {
	Name      string
	Program   string
	Arguments []string // without secrets
	// LocalArguments are those after "--". They stay on this node.
	LocalArguments []string
	// Typed is set if a person has typed the command.
	Typed bool
	// IsCall is set for a call of the library. It has no command line, so its effects stand for its arguments.
	IsCall bool

	Getenv func(string) string
	Now    func() time.Time
}

// scheduled has the commands that timers and backup programs repeat. Unless a person has typed them, they are routine,
// and cannot push the other commands out of the log.
var scheduled = []string{
	"cron", "log-rotate", "log-delete", "log-delete-all", "log-delete-all-replayed", "log-delete-one", "link-purge-all",
	"err-purge-all", "snapshot", "snapshot-delete", "mark", "backup", "systemd-trigger",
	"systemd-trigger-extern",
}

// AuditRecord is the event of one command. All sessions of the command share it. A nil Record records nothing.
type AuditRecord struct {
	command AuditedCommand
	time    time.Time // when the command began, by the clock of its environment
	began   time.Time // the same, by the monotonic clock

	mu      sync.Mutex
	isBegun bool
	pending *eventlog.Pending
	touched map[string]bool // the resources of which it has written links, even unchanged ones
	changed map[string]bool // by resource; "" is the cluster
}

// NewAuditRecord returns the record of a command that begins now. It touches no file.
func NewAuditRecord(c AuditedCommand) *AuditRecord {
	return &AuditRecord{command: c, time: c.Now(), began: time.Now(), touched: make(map[string]bool), changed: make(map[string]bool)}
}

// Begin is called before each step that can change resources. From the first one on, the command is recorded even if it
// is killed.
func (r *AuditRecord) Begin(log eventlog.Dir, resources ...string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range resources {
		r.touched[name] = true
	}
	if !r.isBegun {
		r.isBegun = true
		r.pending, _ = log.Begin(r.event(r.touched)) // End tries again
	}
}

// Name records the resource that a call of the library is about.
func (r *AuditRecord) Name(resource string) {
	if r == nil || !r.command.IsCall {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.touched[resource] = true
	r.command.Arguments = slices.Insert(r.command.Arguments, 0, resource)
}

// NoteChange records that the command has changed a resource. With "" it has changed the cluster, and each resource that
// it has touched.
func (r *AuditRecord) NoteChange(resource string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changed[resource] = true
}

// Describe adds effects to the arguments of a call of the library.
func (r *AuditRecord) Describe(arguments []string) {
	if r == nil || !r.command.IsCall {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.command.Arguments = append(r.command.Arguments, arguments...)
}

// HasEvent reports whether End will write or delete a file.
func (r *AuditRecord) HasEvent() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.isBegun || len(r.changed) > 0
}

// End records the result. A command that has failed after its first step is recorded even if it has undone that step,
// because the application may have noticed it.
func (r *AuditRecord) End(log eventlog.Dir, err error) {
	if !r.HasEvent() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil && len(r.changed) == 0 {
		if r.pending != nil {
			_ = r.pending.Discard()
		}
		return
	}
	if r.changed[""] || err != nil {
		maps.Copy(r.changed, r.touched)
	}
	e := r.event(r.changed)
	e.Seconds = time.Since(r.began).Round(time.Millisecond).Seconds()
	e.Result = resultOf(err)
	if err != nil {
		e.Local = &eventlog.Local{Arguments: r.command.LocalArguments, Error: err.Error()}
	}
	if r.pending != nil {
		_ = r.pending.End(e)
	} else {
		_ = log.Submit(e)
	}
}

func (r *AuditRecord) event(resources map[string]bool) eventlog.Event {
	c := r.command
	e := eventlog.Event{
		Time: r.time, Kind: eventlog.Command, Text: c.Program + " " + c.Name,
		Command: c.Name, Program: c.Program, User: currentUser(c.Getenv), Arguments: c.Arguments,
		Resources: slices.DeleteFunc(slices.Sorted(maps.Keys(resources)), func(name string) bool { return name == "" }),
		Routine:   !c.Typed && slices.Contains(scheduled, c.Name),
	}
	if len(c.LocalArguments) > 0 {
		e.Local = &eventlog.Local{Arguments: c.LocalArguments}
	}
	return e
}

func resultOf(err error) eventlog.Result {
	switch {
	case err == nil:
		return eventlog.Succeeded
	case errors.Is(err, context.Canceled), errors.As(err, new(*refusal.InterruptedError)):
		return eventlog.Interrupted
	}
	return eventlog.Failed
}
