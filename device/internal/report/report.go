// Package report lets the parts of an engine tell each other and the engine's user about changes of state, events,
// errors and counters, without importing the engine.
package report

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"mars/internal/sys/wait"
	"mars/logfile"
)

// Reporter collects what the parts of one engine report. It is safe for concurrent use.
type Reporter struct {
	Resource string // for messages
	Log      *slog.Logger
	Counters Counters

	closed       <-chan struct{}
	events       func(Event)
	stateChanged wait.Signal // fires when mode, positions or errors change
	changed      chan struct{}

	readErr   atomic.Pointer[readFailure]
	syncErr   atomic.Pointer[readFailure]
	lastFault atomic.Pointer[DiskFault]
	failures  failures
}

// New returns the Reporter of an engine that closes the channel closed when it stops. events may be nil.
func New(resource string, log *slog.Logger, events func(Event), closed <-chan struct{}) *Reporter {
	return &Reporter{Resource: resource, Log: log, closed: closed, events: events, changed: make(chan struct{}, 1)}
}

// Changed delivers a wake-up after Notify. Wake-ups are coalesced, and only one goroutine may receive them.
func (r *Reporter) Changed() <-chan struct{} { return r.changed }

// Notify reports that the mode, a position or an error has changed.
func (r *Reporter) Notify() {
	r.stateChanged.Fire()
	wait.TrySend(r.changed)
}

// Await waits until cond returns true or an error. It calls cond again after each Notify.
func (r *Reporter) Await(ctx context.Context, cond func() (bool, error)) error {
	for {
		again := r.stateChanged.Wait()
		if ok, err := cond(); ok || err != nil {
			return err
		}
		select {
		case <-again:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-r.closed:
			return ErrClosed
		}
	}
}

// Event passes an event on to the user of the engine.
func (r *Reporter) Event(kind EventKind, pos logfile.Position, err error) {
	if r.events != nil {
		r.events(Event{Kind: kind, Resource: r.Resource, Position: pos, Err: err})
	}
}

// StateErr returns the error of an operation that is not possible in the present mode.
func (r *Reporter) StateErr(op, why string) error {
	return fmt.Errorf("%s: resource %s: %w: %s", op, r.Resource, ErrState, why)
}

// Counters count what an engine has done; device.Counters describes them.
type Counters struct {
	ReadOps, ReadBytes, WriteOps, WriteBytes, FlushOps atomic.Int64
	ReplayOps, ReplayBytes, LogBytes, LogSyncs         atomic.Int64
	WritebackOps, WritebackBytes, Cycles, FailedCycles atomic.Int64
	SyncSame, SyncDifferent, SyncRepeated              atomic.Int64
	WriterWaits, WriterWaited                          atomic.Int64
	DirectBytes, ReplicaReads, RepairedBytes           atomic.Int64
	RepairedDiskBytes                                  atomic.Int64
	HealedBlocks, CorrectedChecksums                   atomic.Int64
}

// EventKind classifies an Event.
type EventKind int

// The kinds of Event.
const (
	EventDiskError   EventKind = iota // writeback or flush failed; it is being retried
	EventDiskOK                       // the first success after EventDiskError
	EventLogError                     // this node's log failed; writes wait, or get EIO, until StartLogging
	EventReplayError                  // replay stopped at a torn or damaged record
	EventCheckpoint                   // the replay position has moved
	EventTornTail                     // recovery has cut a torn tail off the log
	EventRepaired                     // bad blocks were rewritten with the data of a replica
)

func (k EventKind) String() string {
	return [...]string{"disk-error", "disk-ok", "log-error", "replay-error", "checkpoint", "torn-tail", "healed"}[k]
}

// Event is something that happened to an engine, at a log position.
type Event struct {
	Kind     EventKind
	Resource string
	Position logfile.Position
	Err      error
}
