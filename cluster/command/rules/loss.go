package rules

import (
	"fmt"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/cluster/model/loss"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/logfile"
	"mars/symlinktree"
)

// Loss is the part of the log that a command would discard, as far as it is known here.
type Loss struct {
	Bytes   int64
	Seconds float64 // length of the time in which they were written; < 1: not known
	Logs    []string
}

// String describes the amount and the time.
func (l Loss) String() string {
	text := fmt.Sprintf("%d bytes of log (%s", l.Bytes, wording.HumanNumber(float64(l.Bytes)))
	if l.Seconds >= 1 {
		text += ", written in about " + wording.HumanSeconds(l.Seconds)
	}
	return text + ")"
}

// LogsOnlyAt returns the part of the logs of host that no other member has.
func LogsOnlyAt(t symlinktree.Reader, r symlinktree.Resource, host string) Loss {
	l := Loss{Seconds: -1}
	for _, part := range history.Read(t, r).Only(host, func(other string) bool { return !NeedsSync(t, r, other) }) {
		l.Bytes += part.To - part.From
		l.Logs = append(l.Logs, part.Log.String())
	}
	var newest, known symlinktree.Stamp
	for at, e := range schema.Version.Row.In(t.List(r.Dir())) {
		switch {
		case at.Host == host:
			newest = max(newest, e.Stamp)
		case schema.Replay.Of(r, at.Host).Exists(t):
			known = max(known, e.Stamp)
		}
	}
	if l.Bytes > 0 && known > 0 && newest > known {
		l.Seconds = time.Duration(newest - known).Seconds()
	}
	return l
}

// UnloggedOnlyAt reports whether host may have unlogged writes that a member lacks, and that no other member is known to have.
func UnloggedOnlyAt(t symlinktree.Reader, r symlinktree.Resource, host string) (only bool) {
	h := history.Read(t, r)
	for _, other := range h.Hosts() {
		switch {
		case other == host, NeedsSync(t, r, other), status.Unconfirmed(t, string(r), other):
		case h.HasUnlogged(host, other):
			only = true
		case h.Relate(host, other).Kind != history.Unknown:
			return false
		}
	}
	return only
}

// OnlyUnpublished reports whether l is only the newest part of the log that the running primary writes. The primary has all of it, but
// its published length is older.
func OnlyUnpublished(c *status.Context, l Loss, host string) bool {
	p := c.Designated()
	if len(l.Logs) != 1 || p == host {
		return false
	}
	primaryRuns := schema.IsPrimary.Of(c.Resource(), p).Get(c.Tree) && !c.Silent(p)
	if !primaryRuns || status.LostPrimary(c.Tree, c.Resource()) == p {
		return false
	}
	log, err := logfile.ParseName(l.Logs[0])
	h := history.Read(c.Tree, c.Resource())
	at, known := h.Stands(p)
	if err != nil || !known {
		return false
	}
	return log.Host == p && log.Seq <= at.Log.Seq+1 && h.Relate(host, p).Kind == history.Ahead
}

// awaitedSplit returns a split brain that an administrator has to resolve. Unlike OpenSplit it ignores abandoned
// copies, such as that of a former primary that stays dead.
func awaitedSplit(t symlinktree.Reader, r symlinktree.Resource) status.Split {
	return splitWithout(t, r, func(m string) bool { return schema.Abandoned(t, r, m) || loss.RejoinExpected(t, r, m) })
}

func splitWithout(t symlinktree.Reader, r symlinktree.Resource, ignored func(member string) bool) status.Split {
	var without []change.Op
	for _, m := range symlinktree.Members(t, r) {
		if ignored(m) {
			without = append(without, change.Delete(schema.Replay.Of(r, m).Path))
		}
	}
	return status.DetectSplit(change.After(t, without...), string(r))
}
