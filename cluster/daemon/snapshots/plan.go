package snapshots

import (
	"cmp"
	"slices"

	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
)

// facts are the inputs of decide.
type facts struct {
	Requests  []request // the oldest first
	Orphans   []string  // tokens of answers without a request
	Snapshots []kept    // without those that marsd keeps for itself
	Taking    string    // token of the request whose snapshot is being taken
	Indexed   string    // how much of the retained log that snapshot has read; "": not known

	Closed  string // why snapshots cannot be read; "": the disk is open
	Refusal string // why no snapshot can be taken; "": one can, as soon as the disk is open
}

// request is a request link, and what has become of it.
type request struct {
	schema.SnapshotRequest // zero: the link is broken
	Token                  string
	Answer                 schema.SnapshotAnswer

	Doubtful      bool   // it is older than this marsd and has not been renewed yet, so its marsadm may be gone
	Expired       bool   // its lease has ended
	InGracePeriod bool   // it is so new that marsd may not have noticed an earlier link, or the end of a client
	Pause         string // why the engine could not take the snapshot just now
}

// kept is a snapshot of the store.
type kept struct {
	snapshot.Info
	Users     string
	Preparing bool // its export or its block device is being made
}

// action is one of the types below.
type action any

type (
	// answer sets the answer to a request.
	answer struct {
		Token   string
		Verdict schema.SnapshotVerdict
		Text    string
	}
	// take begins to take a snapshot.
	take struct {
		snapshot.Spec
		PointInTime string // "": the present
	}
	// cancelTake cancels the attempt to take a snapshot.
	cancelTake struct{}
	// remove deletes a snapshot, and answers the request with Token, if that is not "".
	remove struct {
		Name, Token string
		Force       bool
	}
	// forget removes a request and its answer.
	forget struct{ Token string }
)

// decide returns what follows from the requests. It has no I/O and no clock. It takes or removes at most one snapshot
// for requests, because that changes the facts.
func decide(f facts) []action {
	d := &decision{facts: f}
	for _, token := range f.Orphans {
		d.emit(forget{token})
	}
	if f.Taking != "" && d.request(f.Taking) == nil {
		d.emit(cancelTake{})
	}
	for _, s := range f.Snapshots {
		if s.Temporary && s.Token != f.Taking {
			d.checkTemporary(s)
		}
	}
	for _, r := range f.Requests {
		switch {
		case r.Expired:
			d.emit(forget{r.Token})
		case r.Doubtful || d.changes:
		case r.Order == schema.OrderKeep || r.Order == schema.OrderRelease:
			d.borrowed(r)
		case r.Answer.Final():
		case r.Order == schema.OrderTake || r.Order == schema.OrderBorrow:
			d.take(r)
		case r.Order == schema.OrderDelete || r.Order == schema.OrderForceDelete:
			d.delete(r)
		}
	}
	return d.actions
}

// decision holds the facts and the actions chosen so far.
type decision struct {
	facts
	actions []action
	changes bool // an action takes or removes a snapshot
}

func (d *decision) emit(a action) {
	switch a.(type) {
	case take, remove:
		d.changes = true
	}
	d.actions = append(d.actions, a)
}

// request returns the request with a token; nil if there is none, or it has expired.
func (d *decision) request(token string) *request {
	if i := slices.IndexFunc(d.Requests, func(r request) bool { return r.Token == token && !r.Expired }); i >= 0 {
		return &d.Requests[i]
	}
	return nil
}

// snapshot returns the snapshot with a name; nil if there is none.
func (d *decision) snapshot(name string) *kept {
	if i := slices.IndexFunc(d.Snapshots, func(s kept) bool { return s.Name == name }); i >= 0 {
		return &d.Snapshots[i]
	}
	return nil
}

// checkTemporary removes a temporary snapshot that has lost its request, its content or its disk.
func (d *decision) checkTemporary(s kept) {
	if d.request(s.Token) != nil {
		why := cmp.Or(whyEnded(s.Info), d.Closed)
		if why == "" {
			return
		}
		d.emit(answer{s.Token, schema.SnapshotEnded, why})
	}
	d.emit(remove{Name: s.Name, Force: true})
}

func (d *decision) take(r request) {
	say := func(v schema.SnapshotVerdict, text string) { d.emit(answer{r.Token, v, text}) }
	refused := d.Refusal != "" && (r.PointInTime == "" || d.Closed != "") // the recovery window is exact, whatever the disk has now
	switch s, badName := d.snapshot(r.Name), snapshot.CheckName(r.Name); {
	case d.Taking == r.Token && d.Indexed != "":
		say(schema.SnapshotWaits, "reading the log: "+d.Indexed)
	case d.Taking == r.Token && r.PointInTime != "":
		say(schema.SnapshotWaits, "marsd reads the retained log")
	case d.Taking == r.Token:
		say(schema.SnapshotWaits, "marsd brings the disk to a log position")
	case s != nil && s.Token != r.Token:
		say(schema.SnapshotExists, whyEnded(s.Info))
	case s != nil && s.Ended != "":
		say(schema.SnapshotEnded, whyEnded(s.Info))
	case s != nil && s.Preparing:
		say(schema.SnapshotWaits, "marsd makes the device")
	case s != nil:
		say(schema.SnapshotTaken, "")
	case badName != nil:
		say(schema.SnapshotRefused, badName.Error())
	case refused && r.InGracePeriod:
		say(schema.SnapshotWaits, d.Refusal)
	case refused:
		say(schema.SnapshotRefused, d.Refusal)
	case d.Closed != "":
		say(schema.SnapshotWaits, "the disk is not open yet")
	case r.Pause != "":
		say(schema.SnapshotWaits, r.Pause)
	case d.Taking != "":
		say(schema.SnapshotWaits, "marsd takes another snapshot first")
	default:
		d.emit(take{snapshot.Spec{Name: r.Name, Token: r.Token, Writable: r.Writable, Temporary: r.Order == schema.OrderBorrow}, r.PointInTime})
	}
}

// borrowed handles a request whose temporary snapshot exists already.
func (d *decision) borrowed(r request) {
	switch s := d.snapshot(r.Name); {
	case r.Answer.Verdict == schema.SnapshotEnded || r.Answer.Verdict == schema.SnapshotDeleted:
	case s == nil || s.Token != r.Token || !s.Temporary:
		why := "marsd was restarted"
		if r.Answer.Verdict == "" { // it was removed together with the request
			why = "marsadm has not renewed its request in time"
		}
		d.emit(answer{r.Token, schema.SnapshotEnded, why})
	case r.Order == schema.OrderRelease:
		d.emit(remove{Name: r.Name, Token: r.Token, Force: true})
	}
}

func (d *decision) delete(r request) {
	s := d.snapshot(r.Name)
	force := r.Order == schema.OrderForceDelete
	switch {
	case s == nil:
		d.emit(answer{r.Token, schema.SnapshotDeleted, ""})
	case force || (s.Users == "" && !s.Temporary):
		if s.Temporary {
			d.emit(answer{s.Token, schema.SnapshotEnded, "marsadm snapshot-delete has deleted it"})
		}
		d.emit(remove{Name: r.Name, Token: r.Token, Force: force})
	case r.InGracePeriod && !s.Temporary:
		d.emit(answer{r.Token, schema.SnapshotWaits, "it is in use: " + s.Users})
	default:
		d.emit(answer{r.Token, schema.SnapshotInUse, cmp.Or(s.Users, "the command for which it was taken")})
	}
}

// whyEnded returns in words why a snapshot has ended; "" if it has not.
func whyEnded(s snapshot.Info) string {
	switch s.Ended {
	case snapshot.BySpace:
		return "space was short: " + s.Detail
	case snapshot.ByFileError:
		return "its files have failed: " + s.Detail
	}
	return cmp.Or(s.Detail, string(s.Ended))
}
