package control

import (
	"cmp"
	"slices"
	"sync"

	"mars/cluster/command/change"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// The code in effect*.go tells whether a command changes something, and says in a few sentences what. It compares the
// first and the last value of each link, so a switch that is turned off and on again is no change.

// ChangeSet collects the changes of one command, or those that its dry run leaves out. A nil ChangeSet collects
// nothing.
type ChangeSet struct {
	mu        sync.Mutex
	edits     []*edit
	byPath    map[string]*edit
	summaries []summary
	noted     bool // see NoteChange
	stated    bool // see NoteStatement
}

// edit is a link or a file before and after the command. An empty value means that it does not exist.
type edit struct {
	schema.Place
	path, before, after string
	ordered             string // the last value of a request that the command deletes when marsd has carried it out
}

// summary replaces the sentences about the links of a resource, or of the cluster.
type summary struct {
	res  symlinktree.Resource
	text string
}

// file is the value of a regular file in an edit.
const file = "file"

var (
	// records are links that commands keep up to date beside their work.
	records = []*schema.Row{schema.AdmVersion.Row, schema.DiskSize.Row, schema.LastPrimary.Row, schema.PrevPrimary.Row,
		schema.Home.Row, schema.UnitStatus.Row, schema.SystemdGlobalTrigger.Row}
	// stamped are the requests that a new stamp repeats, even with the same value.
	stamped = []*schema.Row{schema.AdmitClients.Row, schema.DiskErrorSeen.Row}
)

func (j *ChangeSet) update(do func()) {
	if j != nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		do()
	}
}

// Record adds a batch before it is applied to t.
func (j *ChangeSet) Record(t schema.Reader, batch []change.Op) {
	j.update(func() {
		if j.byPath == nil {
			j.byPath = make(map[string]*edit)
		}
		for _, o := range batch {
			if e := editOf(t, o); j.byPath[o.Path] != nil {
				j.byPath[o.Path].after = e.after
			} else {
				j.byPath[o.Path], j.edits = e, append(j.edits, e)
			}
			if e := j.byPath[o.Path]; e.Row == schema.WantedLayout.Row || e.Row == schema.LiveOrder.Row {
				e.ordered = cmp.Or(e.after, e.ordered)
			}
		}
	})
}

func editOf(t schema.Reader, o change.Op) *edit {
	e := &edit{Place: schema.Find(o.Path), path: o.Path}
	e.before, _ = t.Get(o.Path)
	switch {
	case o.Kind == change.KindLog, o.Kind == change.KindNextLog:
		e.after = file
	case o.Kind == change.KindRemove, o.Kind == change.KindDelete && e.Row == schema.Log.Row:
		e.before = file
	case o.Value != symlinktree.Deleted:
		e.after = o.Value
	}
	return e
}

// NoteChange records that the command, if it succeeds, changes something that no batch shows.
func (j *ChangeSet) NoteChange() { j.update(func() { j.noted = true }) }

// NoteStatement records that a dry run has stated an effect by itself.
func (j *ChangeSet) NoteStatement() { j.update(func() { j.stated = true }) }

// Summarize records a change, with one sentence for all changes of a resource, or of the cluster if res is empty.
func (j *ChangeSet) Summarize(res symlinktree.Resource, text string) {
	j.update(func() { j.noted, j.summaries = true, append(j.summaries, summary{res, text}) })
}

// Changed reports whether a command that has ended has changed something.
func (j *ChangeSet) Changed(succeeded bool) bool {
	return (j.noted && succeeded) || len(j.changes(succeeded)) > 0
}

// IsEvent reports whether the event log records a command that has ended. Unlike Changed it counts the end of a pending
// failback, which primary causes without moving anything.
func (j *ChangeSet) IsEvent(succeeded bool) bool {
	return j.Changed(succeeded) || slices.ContainsFunc(j.edits, func(e *edit) bool { return e.Row == schema.Home.Row && e.before != e.after })
}

func (j *ChangeSet) changes(succeeded bool) []*edit {
	for _, e := range j.edits {
		if succeeded && e.ordered != "" {
			e.before, e.after = "", e.ordered
		}
	}
	return lists.Filter(j.edits, func(e *edit) bool {
		newValue := e.before != e.after && !slices.Contains(records, e.Row)
		newStamp := e.after != "" && slices.Contains(stamped, e.Row)
		return newValue || newStamp
	})
}
