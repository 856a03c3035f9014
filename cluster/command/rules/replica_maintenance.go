package rules

import (
	"fmt"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// RotateInput has what a rotation depends on beside the tree.
type RotateInput struct {
	Res    symlinktree.Resource
	Host   string
	Logs   []logfile.Info
	Now    time.Time
	Window time.Duration
	Files  int   // from this many own logs on
	Bytes  int64 // only logs of this size are rotated
	Force  bool
}

// PlanRotate creates the next log, empty: it asks the primary to continue in it. If no rotation is needed it returns nothing, and the
// reason.
func PlanRotate(t symlinktree.Reader, in RotateInput) (batch []change.Op, why string) {
	r, h := in.Res, in.Host
	if !schema.IsPrimary.Of(r, h).Get(t) && !schema.DeviceOn.Of(r, h).Get(t) && !in.Force {
		return nil, h + " is not primary"
	}
	var last logfile.Info
	own, highest := 0, 0
	for _, l := range in.Logs {
		highest = max(highest, l.Name.Seq)
		if l.Name.Host == h {
			own++
			if l.Name.Seq > last.Name.Seq {
				last = l
			}
		}
	}
	switch {
	case own == 0:
		return nil, "there is no log of " + h
	case last.Size == 0:
		return nil, last.Name.String() + " is empty"
	case own >= in.Files && last.Size < in.Bytes && !in.Force:
		return nil, fmt.Sprintf("there are %d logs already, and %s is not big", own, last.Name)
	case highest > last.Name.Seq:
		return nil, fmt.Sprintf("there is a log number %d already", highest)
	case !schema.Version.Of(r, last.Name.Seq, h).Exists(t) && in.Now.Sub(last.ModTime) > 2*in.Window && !in.Force:
		return nil, "the version link of " + last.Name.String() + " is missing"
	}
	next := last.Name.Seq + 1
	if next > logfile.MaxRotated {
		return nil, "its log numbers are used up"
	}
	return []change.Op{change.CreateNextLog(schema.Log.Of(r, next, h).Path), change.Set(schema.MaxNr.Of(r).To(int64(next)))}, ""
}

// LogDeleteInput has what a deletion of logs depends on beside the tree.
type LogDeleteInput struct {
	Res     symlinktree.Resource
	Host    string // whose logs they are
	Logs    []logfile.Info
	Now     time.Time         // for the age of files
	Settled symlinktree.Stamp // links up to this stamp are old enough to be deleted
	Window  time.Duration
	Force   bool // delete new files and links, too
	One     bool // delete only the oldest log
}

// PlanLogDelete deletes logs, but never the last one, and none that a member has not replayed completely. While a node is joining (it has
// a disk, but no position yet) it deletes nothing.
func PlanLogDelete(t symlinktree.Reader, in LogDeleteInput) (batch []change.Op, why string) {
	r := in.Res
	needs := history.NeededLogsOf(history.Read(t, r))
	if !needs.Known {
		return nil, "a member has no replay position (it is joining, or starting over)"
	}
	// The disk of this host can be dirty from the log of its position. That log stays even if no member needs it.
	own := schema.Replay.Of(r, in.Host).Get(t)
	highest := 0
	for _, l := range in.Logs {
		highest = max(highest, l.Name.Seq)
	}
	limit := highest            // lowest number of the logs that stay
	for _, l := range in.Logs { // ascending
		neededHere := own.Seq > 0 && l.Name.Seq >= own.Seq
		if l.Name.Seq >= highest || needs.Has(l.Name) || neededHere {
			limit = min(limit, l.Name.Seq)
			continue
		}
		if in.Now.Sub(l.ModTime) < 2*in.Window && !in.Force {
			why = l.Name.String() + " is younger than " + (2 * in.Window).String()
			limit = min(limit, l.Name.Seq) // so that its version links stay, too
			break
		}
		batch = append(batch, change.Delete(schema.Log.For(r, l.Name).Path))
		if in.One {
			limit = min(limit, l.Name.Seq+1)
			break
		}
	}
	return append(batch, planVersionDelete(t, in, limit)...), why
}

// PlanLeftoverLinks is the part of PlanLogDelete that deletes the links of logs which are gone already.
func PlanLeftoverLinks(t symlinktree.Reader, in LogDeleteInput) []change.Op {
	if len(in.Logs) == 0 {
		return nil
	}
	return planVersionDelete(t, in, in.Logs[0].Name.Seq)
}

// planVersionDelete deletes version links and lineage links of all hosts with numbers below limit-1. The links of one more number are kept than of logs,
// because a history is read back beyond its first log. Links that show how the members relate are kept, too. Links of one number are
// deleted together, when all of them are old.
func planVersionDelete(t symlinktree.Reader, in LogDeleteInput, limit int) []change.Op {
	needed, _ := history.Read(t, in.Res).NeededLinks()
	foot := min(limit-1, needed)
	for _, m := range status.Members(t, string(in.Res)) {
		if kept := schema.KeptState.Of(in.Res, m).Get(t); kept.Restorable() { // the member can return to that position
			foot = min(foot, kept.Links)
		}
	}
	byNumber := make(map[int][]change.Op)
	young := make(map[int]bool)
	var order []int
	for _, e := range t.List(in.Res.Dir()) {
		p := schema.Find(e.Path)
		n := p.Seq
		if !isLinkOfLog(p) || n >= foot {
			continue
		}
		if byNumber[n] == nil {
			order = append(order, n)
		}
		byNumber[n] = append(byNumber[n], change.Delete(e.Path))
		if e.Stamp > in.Settled && !in.Force {
			young[n] = true
		}
	}
	var batch []change.Op
	for _, n := range order {
		if !young[n] {
			batch = append(batch, byNumber[n]...)
		}
	}
	return batch
}

// PlanPurge returns the operations of purge.
func PlanPurge(t symlinktree.Reader, r symlinktree.Resource, host string, logs []logfile.Info, foreign bool) []change.Op {
	h := history.Read(t, r)
	keep := h.Logs()
	member := make(map[string]bool)
	for _, m := range replayMembers(t, r) {
		member[m] = true
	}
	var batch []change.Op
	for _, l := range logs {
		if !keep[l.Name] && (l.Name.Host == host || foreign) {
			batch = append(batch, change.Delete(schema.Log.For(r, l.Name).Path))
		}
	}
	for at, e := range schema.Version.Row.In(t.List(r.Dir())) {
		if at.Host != host && !foreign {
			continue
		}
		if v, readable := h.Link(at.Host, at.Seq); readable && neededVersion(keep, at.Host, v, member[at.Host]) {
			continue
		}
		batch = append(batch, change.Delete(e.Path))
	}
	return batch
}

// neededVersion reports whether a version link has to be kept. Of a member these are the links of its logs, and the one before them. Of a
// host that has left these are the links about its own logs that a member needs.
func neededVersion(keep map[logfile.Name]bool, host string, v symlinktree.Version, member bool) bool {
	known := keep[logfile.Name{Seq: v.Seq, Host: v.Origin}]
	if !member {
		return known && v.Origin == host
	}
	return known || v.Seq == 0 || keepsNext(keep, v.Seq)
}

func keepsNext(keep map[logfile.Name]bool, n int) bool {
	for k := range keep {
		if k.Seq == n+1 {
			return true
		}
	}
	return false
}
