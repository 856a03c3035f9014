package adm

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"mars/cluster/history"
	"mars/cluster/status"
	"mars/internal/lineage"
	"mars/logfile"
	"mars/symlinktree"
)

func maintenanceVerbs() []verb {
	return []verb{
		{name: "cron", args: "[RES]", help: "rotate and delete logs, clean up: run it every 10 minutes on every node", res: optRes, anyResource: true, run: cron},
		{name: "log-rotate", args: "RES", help: "let the primary go on in a new log", res: oneRes, each: logRotate},
		{name: "log-delete-all", args: "RES", help: "delete the logs that no member needs any more", res: oneRes, each: logDelete(false)},
		{name: "log-delete", args: "RES", hidden: true, res: oneRes, each: logDelete(false)},
		{name: "log-delete-all-replayed", args: "RES", hidden: true, res: oneRes, each: logDelete(false)},
		{name: "log-delete-one", args: "RES", help: "likewise, only the oldest one", hidden: true, res: oneRes, each: logDelete(true)},
		{name: "log-purge-all", args: "RES", help: "delete logs and version links that belong to no member's history", res: oneRes, anyResource: true, each: purgeVerb},
		{name: "err-purge-all", args: "RES", help: "forget error messages", hidden: true, res: oneRes, anyResource: true, each: errPurge},
		{name: "link-purge-all", args: "RES", help: "remove old tombstones", hidden: true, res: oneRes, anyResource: true, each: linkPurgeVerb},
	}
}

// rotateInput has what a rotation depends on beside the tree.
type rotateInput struct {
	res    symlinktree.Resource
	host   string
	logs   []logfile.Info
	now    time.Time
	window time.Duration
	files  int   // from this many own logs on
	bytes  int64 // only logs of this size are rotated
	force  bool
}

// planRotate creates the next log, empty: it asks the primary to continue in it. If no rotation is needed it returns nothing, and the
// reason. It is pure.
func planRotate(t status.Tree, in rotateInput) (batch []op, why string) {
	r, h := in.res, in.host
	isPrimary, _ := t.Get(r.ActualPath(h, "is-primary"))
	device, _ := t.Get(r.ActualPath(h, "if-on"))
	if !symlinktree.Switch(isPrimary) && !symlinktree.Switch(device) && !in.force {
		return nil, h + " is not primary"
	}
	var last logfile.Info
	own, highest := 0, 0
	for _, l := range in.logs {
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
	case own >= in.files && last.Size < in.bytes && !in.force:
		return nil, fmt.Sprintf("there are %d logs already, and %s is not big", own, last.Name)
	case highest > last.Name.Seq:
		return nil, fmt.Sprintf("there is a log number %d already", highest)
	case !has(t, r.VersionPath(last.Name.Seq, h)) && in.now.Sub(last.ModTime) > 2*in.window && !in.force:
		return nil, "the version link of " + last.Name.String() + " is missing"
	}
	next := last.Name.Seq + 1
	if next > logfile.MaxRotated {
		return nil, "its log numbers are used up"
	}
	return []op{createLog(r.LogPath(next, h)), set(r.MaxNrPath(), strconv.Itoa(next))}, ""
}

func (j *job) rotate() (why string, err error) {
	batch, why := planRotate(j.tree.Snapshot(), rotateInput{
		res: j.r, host: j.host, logs: j.logs().List(string(j.r)), now: j.env.Now(), window: j.opt.window,
		files: j.opt.threshLogfiles, bytes: int64(j.opt.threshLogsize * 1e9), force: j.forced(),
	})
	if len(batch) == 0 {
		return why, nil
	}
	return "", j.apply(batch)
}

func logRotate(_ context.Context, j *job) error {
	isPrimary, _ := j.tree.Get(j.r.ActualPath(j.host, "is-primary"))
	designated, _ := j.tree.Get(j.r.PrimaryPath())
	if !symlinktree.Switch(isPrimary) && designated != j.host {
		return nil // scripts run it on every node
	}
	why, err := j.rotate()
	if why != "" {
		j.print("not rotated: %s\n", why)
	}
	return err
}

// deleteInput has what a deletion of logs depends on beside the tree.
type deleteInput struct {
	res     symlinktree.Resource
	host    string // whose logs they are
	logs    []logfile.Info
	now     time.Time         // for the age of files
	lamport symlinktree.Stamp // for the age of links
	window  time.Duration
	force   bool // delete new files and links, too
	one     bool // delete only the oldest log
}

// planLogDelete deletes logs, but never the last one, and none that a member has not replayed completely. While a node is joining (it has
// a disk, but no position yet) it deletes nothing. It is pure.
func planLogDelete(t status.Tree, in deleteInput) (batch []op, why string) {
	r := in.res
	needs := history.Read(t, r).Needs()
	if !needs.Known {
		return nil, "a member has no replay position (it is joining, or starting over)"
	}
	// The disk of this host can be dirty from the log of its position. That log stays even if no member needs it.
	v, _ := t.Get(r.ReplayPath(in.host))
	own, _ := symlinktree.ParseReplay(v)
	highest := 0
	for _, l := range in.logs {
		highest = max(highest, l.Name.Seq)
	}
	limit := highest            // lowest number of the logs that stay
	for _, l := range in.logs { // ascending
		if l.Name.Seq >= highest || needs.Has(l.Name.Seq) || own.Seq > 0 && l.Name.Seq >= own.Seq {
			limit = min(limit, l.Name.Seq)
			continue
		}
		if in.now.Sub(l.ModTime) < 2*in.window && !in.force {
			why = l.Name.String() + " is younger than " + (2 * in.window).String()
			limit = min(limit, l.Name.Seq) // so that its version links stay, too
			break
		}
		batch = append(batch, del(r.Path(l.Name.String())))
		if in.one {
			limit = min(limit, l.Name.Seq+1)
			break
		}
	}
	return append(batch, planVersionDelete(t, in, limit)...), why
}

// planVersionDelete deletes version links and lineage links of all hosts with numbers below limit-1. The links of one more number are kept than of logs,
// because a history is read back beyond its first log. Links that show how the members relate are kept, too. Links of one number are
// deleted together, when all of them are old.
func planVersionDelete(t status.Tree, in deleteInput, limit int) []op {
	needed, _ := history.Read(t, in.res).NeededLinks()
	foot := min(limit-1, needed)
	byNumber := make(map[int][]op)
	young := make(map[int]bool)
	var order []int
	for _, e := range t.List(in.res.Dir()) {
		n, ok := logNumberOf(e.Path, "version", lineage.LinkPrefix)
		if !ok || n >= foot {
			continue
		}
		if byNumber[n] == nil {
			order = append(order, n)
		}
		byNumber[n] = append(byNumber[n], del(e.Path))
		if time.Duration(in.lamport-e.Stamp) < 2*in.window && !in.force {
			young[n] = true
		}
	}
	var batch []op
	for _, n := range order {
		if !young[n] {
			batch = append(batch, byNumber[n]...)
		}
	}
	return batch
}

func (j *job) deleteLogs(one bool) (why string, err error) {
	batch, why := planLogDelete(j.tree.Snapshot(), deleteInput{
		res: j.r, host: j.host, logs: j.logs().List(string(j.r)), now: j.env.Now(), lamport: j.tree.Clock().Now(),
		window: j.opt.window, force: j.forced(), one: one,
	})
	return why, j.apply(batch)
}

func logDelete(one bool) func(context.Context, *job) error {
	return func(_ context.Context, j *job) error {
		why, err := j.deleteLogs(one)
		if why != "" {
			j.detail("log deletion of %s stopped: %s", j.r, why)
		}
		return err
	}
}

func purgeVerb(_ context.Context, j *job) error {
	logs := j.logs().List(string(j.r))
	j.warnPurge(planPurge(j.tree.Snapshot(), j.r, j.host, logs, j.forced()), logs)
	return j.purge(j.forced())
}

// purge deletes logs and version links that belong to no member's history. foreign includes those of other hosts.
func (j *job) purge(foreign bool) error {
	if _, err := j.tree.Rescan(j.r.Dir()); err != nil {
		return err
	}
	return j.apply(planPurge(j.tree.Snapshot(), j.r, j.host, j.logs().List(string(j.r)), foreign))
}

// purgeUnrecorded is purge for a member that stays. It leaves logs with a lineage to marsd, which keeps them for a while.
func (j *job) purgeUnrecorded() error {
	if _, err := j.tree.Rescan(j.r.Dir()); err != nil {
		return err
	}
	t := j.tree.Snapshot()
	logs := slices.DeleteFunc(j.logs().List(string(j.r)), func(l logfile.Info) bool { return has(t, j.r.Path(lineage.LinkName(l.Name))) })
	return j.apply(planPurge(t, j.r, j.host, logs, false))
}

// planPurge returns the operations of purge. It is pure.
func planPurge(t status.Tree, r symlinktree.Resource, host string, logs []logfile.Info, foreign bool) []op {
	h := history.Read(t, r)
	keep := h.Logs()
	member := make(map[string]bool)
	for _, m := range replayMembers(t, r) {
		member[m] = true
	}
	var batch []op
	for _, l := range logs {
		if !keep[l.Name] && (l.Name.Host == host || foreign) {
			batch = append(batch, del(r.Path(l.Name.String())))
		}
	}
	for _, e := range t.List(r.Dir()) {
		n, by, ok := symlinktree.NumberedOf(filepath.Base(e.Path), "version")
		if !ok || (by != host && !foreign) {
			continue
		}
		if v, readable := h.Link(by, n); readable && neededVersion(keep, by, v, member[by]) {
			continue
		}
		batch = append(batch, del(e.Path))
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

func errPurge(_ context.Context, j *job) error {
	var batch []op
	for _, dir := range []string{symlinktree.ActualDir(j.host), j.r.ActualDir(j.host)} {
		for _, e := range j.tree.List(dir) {
			if m, _ := filepath.Match("msg-err-*", filepath.Base(e.Path)); m {
				batch = append(batch, del(e.Path))
			}
		}
	}
	return j.apply(batch)
}
