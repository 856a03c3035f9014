package adm

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"mars/cluster/history"
	"mars/cluster/status"
	"mars/cmd/internal/macro"
	"mars/logfile"
	"mars/symlinktree"
)

// loss is the part of the log that a command would discard, as far as it is known here.
type loss struct {
	bytes   int64
	seconds float64 // length of the time in which they were written; < 1: not known
	logs    []string
}

func (l loss) String() string {
	text := fmt.Sprintf("%d bytes of log (%s", l.bytes, status.HumanNumber(float64(l.bytes)))
	if l.seconds >= 1 {
		text += ", written in about " + status.HumanSeconds(l.seconds)
	}
	return text + ")"
}

// logsOnlyAt returns the part of the logs of host that no other member has. It is pure.
func logsOnlyAt(t status.Tree, r symlinktree.Resource, host string) loss {
	l := loss{seconds: -1}
	for _, part := range history.Read(t, r).Only(host, func(other string) bool { return !needsSync(t, r, other) }) {
		l.bytes += part.To - part.From
		l.logs = append(l.logs, part.Log.String())
	}
	var newest, known symlinktree.Stamp
	for _, e := range t.List(r.Dir()) {
		switch _, by, ok := symlinktree.NumberedOf(filepath.Base(e.Path), "version"); {
		case ok && by == host:
			newest = max(newest, e.Stamp)
		case ok && has(t, r.ReplayPath(by)):
			known = max(known, e.Stamp)
		}
	}
	if l.bytes > 0 && known > 0 && newest > known {
		l.seconds = time.Duration(newest - known).Seconds()
	}
	return l
}

// unloggedOnlyAt reports whether host may have unlogged writes that a member lacks, and that no other member is known to have. It is pure.
func unloggedOnlyAt(t status.Tree, r symlinktree.Resource, host string) (only bool) {
	h := history.Read(t, r)
	for _, other := range h.Hosts() {
		switch {
		case other == host, needsSync(t, r, other), status.Unconfirmed(t, string(r), other):
		case h.HasUnlogged(host, other):
			only = true
		case h.Relate(host, other).Kind != history.Unknown:
			return false
		}
	}
	return only
}

// onlyUnpublished reports whether l is only the newest part of the log that the running primary writes. The primary has all of it, but
// its published length is older.
func onlyUnpublished(c *status.Context, l loss, host string) bool {
	p := c.Designated()
	if len(l.logs) != 1 || p == host || !c.On(c.Actual(p, "is-primary")) || c.Silent(p) || status.LostPrimary(c.Tree, c.Resource()) == p {
		return false
	}
	log, err := logfile.ParseName(l.logs[0])
	h := history.Read(c.Tree, c.Resource())
	at, known := h.Stands(p)
	return err == nil && known && log.Host == p && log.Seq <= at.Log.Seq+1 && h.Relate(host, p).Kind == history.Ahead
}

// warnOnlyHere warns of writes that no other member has, before the replica of this host is discarded. disk is the disk that keeps its
// content, empty if it is overwritten.
func (j *job) warnOnlyHere(others, disk string) {
	l := logsOnlyAt(j.tree.Snapshot(), j.r, j.host)
	if onlyUnpublished(&j.context(string(j.r)).Context, l, j.host) {
		l = loss{}
	}
	unlogged := unloggedOnlyAt(j.tree.Snapshot(), j.r, j.host)
	if unlogged {
		j.warn("%s may have unlogged writes of unknown size that no other member has: the resource goes on without them", j.host)
	}
	split := status.DetectSplit(j.tree.Snapshot(), string(j.r))
	switch {
	case split.CreatedTwice && (split.Host1 == j.host || split.Host2 == j.host):
		size, _ := j.tree.Get(j.r.SizePath())
		j.warn("%s has created %s from its own disk: no other member has a copy of its %s", j.host, j.r, status.HumanNumber(float64(macro.Number(size))))
	case l.bytes > 0 && disk != "" && j.context(string(j.r)).Amounts(j.host).ReplayRest() == 0:
		j.warn("no other member has %s that %s has: %s. They stay on its disk %s", l, j.host, strings.Join(l.logs, " "), disk)
	case l.bytes > 0:
		j.warn("%s that only %s has will be lost: %s", l, j.host, strings.Join(l.logs, " "))
	case others == "":
		size, _ := j.tree.Get(j.r.SizePath())
		j.warn("%s is the last member: all %d bytes of the resource are given up (its disk stays as it is)", j.host, macro.Number(size))
	case !unlogged:
		j.detail("nothing is lost: all that is known of the log of %s is at %s, too", j.host, others)
	}
}

// warnForced warns of the writes that a forced handover discards, and tells how old that knowledge is.
func (j *job) warnForced(old string) {
	c := j.context(string(j.r))
	if old == "" || old == j.host {
		return
	}
	v, _ := j.tree.Get(symlinktree.ActualPath(old, "time"))
	age := ""
	if s, err := symlinktree.ParseStamp(v); err == nil {
		age = fmt.Sprintf(". Last contact with %s: %s ago", old, time.Duration(max(0, j.tree.Clock().Now()-s)).Round(time.Second))
	}
	h := history.Read(c.Tree, j.r)
	unlogged := h.HasUnlogged(old, j.host)
	if unlogged {
		j.warn("%s may have unlogged writes of unknown size that %s lacks: the device goes on without them%s", old, j.host, age)
	}
	lost, seconds := c.Unfetched(j.host)
	if rel := h.Relate(j.host, old); rel.Kind == history.Diverged && rel.ExtraB > lost {
		lost, seconds = rel.ExtraB, 0 // the other branch is never replayed here, even if it was fetched
	}
	if lost > 0 {
		j.warn("%s lacks %s that were written on %s: the device goes on without them%s", j.host, loss{bytes: lost, seconds: seconds}, old, age)
	} else if !unlogged {
		j.warn("%s has everything that %s is known to have written; the device goes on without later writes of %s%s", j.host, old, old, age)
	}
}

// warnPurge warns of the logs that a purge deletes.
func (j *job) warnPurge(batch []op, logs []logfile.Info) {
	l := loss{seconds: -1}
	size := make(map[string]logfile.Info)
	for _, i := range logs {
		size[j.r.Path(i.Name.String())] = i
	}
	var oldest, newest time.Time
	for _, o := range batch {
		i, ok := size[o.path]
		if !ok {
			continue
		}
		l.bytes += i.Size
		l.logs = append(l.logs, i.Name.String())
		if oldest.IsZero() || i.ModTime.Before(oldest) {
			oldest = i.ModTime
		}
		if i.ModTime.After(newest) {
			newest = i.ModTime
		}
	}
	if l.bytes == 0 {
		return
	}
	ago := func(t time.Time) time.Duration { return j.env.Now().Sub(t).Round(time.Second) }
	when := fmt.Sprintf("%s ago", ago(newest))
	if ago(oldest) != ago(newest) {
		when = fmt.Sprintf("between %s and %s ago", ago(oldest), ago(newest))
	}
	j.warn("deleting %s that belong to no member's history, last written %s: %s", l, when, strings.Join(l.logs, " "))
}
