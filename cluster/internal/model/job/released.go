package job

// Versions 0.3 and 0.4 pass a job as a keyword (an "order") in a snapshot request. This file translates in both
// directions: for their marsadm, and for their marsd, which keeps running between the upgrade of the package and the
// reload. A new job or option needs no change here.

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"mars/cluster/internal/model/buildtag"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

const (
	archiveKind = "archive" // archive.Job
	atPrimary   = "primary" // in the order "mark", and in its result: the position is that of the primary
	noName      = "-"

	verdictDone schema.SnapshotVerdict = "done"
)

// orders has the meaning of each released order.
var orders = map[schema.SnapshotOrder]func(name, pointInTime string) schema.JobRequest{
	"mark": func(name, pointInTime string) schema.JobRequest {
		if pointInTime != atPrimary {
			return WriteBack.Request(None{})
		}
		return RestorePoint.Request(RestorePointArgs{Name: name})
	},
	"unmark":       func(name, _ string) schema.JobRequest { return Unmark.Request(RestorePointArgs{Name: name}) },
	"measure":      func(_, m string) schema.JobRequest { return Rewind.Request(RewindArgs{Moment: m, Measure: true}) },
	"rewind":       func(_, m string) schema.JobRequest { return Rewind.Request(RewindArgs{Moment: m}) },
	"force-rewind": func(_, m string) schema.JobRequest { return Rewind.Request(RewindArgs{Moment: m, Force: true}) },
	"keep-content": func(_, _ string) schema.JobRequest { return EndRewind.Request(EndRewindArgs{}) },
	"keep-mixture": func(_, _ string) schema.JobRequest { return EndRewind.Request(EndRewindArgs{Force: true}) },
	"fill":         func(token, _ string) schema.JobRequest { return Fill.Request(FillArgs{Order: token}) },
	"archive":      func(_, args string) schema.JobRequest { return schema.JobRequest{Kind: archiveKind, Args: args} },
	"restore-kept": func(member, token string) schema.JobRequest {
		return RestoreKept.Request(RestoreKeptArgs{Repair: token, Member: member})
	},
}

// archiveArgs has the fields of an archive.Order that version 0.4 knows. It would ignore others.
type archiveArgs struct {
	Action, Target, Access, Interval, Successor, Plain, Force any

	Policy struct{ Keep, Daily, Lock any }
}

// orderOf returns the order that means exactly the same as a request, so that no option is lost.
func orderOf(r schema.JobRequest) (o schema.SnapshotRequest, ok bool) {
	var args struct{ Name, Order, Member, Moment, Repair string }
	_ = json.Unmarshal([]byte(r.Args), &args) // no order matches other arguments
	o.Name = cmp.Or(args.Name, args.Order, args.Member, noName)
	o.PointInTime = cmp.Or(args.Moment, args.Repair)
	switch {
	case r.Kind == string(RestorePoint):
		o.PointInTime = atPrimary
	case r.Kind == archiveKind && decode(r.Args, new(archiveArgs)) == nil:
		o.PointInTime = r.Args
	}
	for order, meaning := range orders {
		o.Order = order
		if meaning(o.Name, o.PointInTime) == r {
			return o, true
		}
	}
	return o, false
}

// knows reports whether a released marsd has the jobs of a kind. Version 0.3 would not answer those of 0.4.
func knows(t schema.Getter, node, kind string) bool {
	switch kind {
	case archiveKind:
		return buildtag.Supports(t, node, schema.Archiving)
	case string(Fill), string(RestoreKept):
		return buildtag.Supports(t, node, schema.CopiesSnapshots)
	}
	return true
}

func newReleasedCall(t schema.Getter, node string, res symlinktree.Resource, token string, r schema.JobRequest) (Call, error) {
	if o, ok := orderOf(r); ok && knows(t, node, r.Kind) {
		if c, ok := readReleasedCall(schema.SnapshotAsk.Of(node, string(res), token).To(o)); ok {
			return c, nil
		}
	}
	return Call{}, Unsupported.Errorf("marsd on %s is of an older release, and lacks the job %s or one of its options", node, r.Kind)
}

func readReleasedCall(path, text string) (Call, bool) {
	at, ok := schema.SnapshotAsk.Row.Match(path)
	if !ok {
		return Call{}, false
	}
	o := schema.SnapshotAsk.Of(at.Host, string(at.Res), at.Key).Parse(text).V
	meaning, ok := orders[o.Order]
	if !ok {
		return Call{}, false
	}
	r := meaning(o.Name, o.PointInTime)
	return Call{r, at.Res, at.Key, path, text, releasedReply{schema.SnapshotReply.Of(at.Host, string(at.Res), at.Key), r.Kind}}, true
}

// releasedReply is the answer to a snapshot request as a Reply.
type releasedReply struct {
	link *schema.Link[schema.SnapshotAnswer]
	kind string
}

func (r releasedReply) Get(t schema.Getter) schema.JobAnswer {
	switch a := r.link.Get(t); a.Verdict {
	case "":
		return schema.JobAnswer{}
	case schema.SnapshotWaits:
		return schema.JobAnswer{State: schema.JobWaits, Text: a.Text}
	case verdictDone:
		return answerOf(r.parseResult(a.Text))
	default:
		return answerOf(nil, Untold.Errorf("%s", a.Text))
	}
}

func (r releasedReply) To(a schema.JobAnswer) (path, text string) {
	switch a.State {
	case schema.JobWaits:
		return r.link.To(schema.SnapshotAnswer{Verdict: schema.SnapshotWaits, Text: a.Text})
	case schema.JobDone:
		return r.link.To(schema.SnapshotAnswer{Verdict: verdictDone, Text: r.formatResult(a)})
	}
	return r.link.To(schema.SnapshotAnswer{Verdict: schema.SnapshotRefused, Text: a.Text})
}

func (r releasedReply) parseResult(text string) (any, error) {
	switch r.kind {
	case string(Rewind), archiveKind:
		return json.RawMessage(text), nil
	case string(Unmark), string(EndRewind):
		return None{}, nil
	case string(RestorePoint): // version 0.3 answers with the position of the member alone
		at, rest, _ := strings.Cut(text, " ")
		m := RestorePointResult{Local: rest != atPrimary}
		m.Until, _ = time.Parse(time.RFC3339Nano, rest) // zero for other texts
		err := m.At.UnmarshalText([]byte(at))
		return m, err
	}
	return text, nil
}

func (r releasedReply) formatResult(a schema.JobAnswer) (text string) {
	switch r.kind {
	case string(Rewind), archiveKind:
		return a.Text
	case string(RestorePoint):
		m, _ := RestorePoint.Result(a) // this marsd has encoded it
		if m.Local {
			return m.At.String() + " " + m.Until.Format(time.RFC3339Nano)
		}
		return m.At.String() + " " + atPrimary
	}
	_ = json.Unmarshal([]byte(a.Text), &text) // None is the empty text
	return text
}
