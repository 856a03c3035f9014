package logs

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/fetch"
	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in versions*.go publishes which logs this node has of a resource. Peers build their history on these links,
// and delete logs by them, so a link never shows more than is durable here.

// Versions publishes which logs this node has: its version links, and the lineage links of its own logs.
type Versions struct {
	*replica.Replica
	fetch    *fetch.Fetcher
	interval time.Duration // shortest time between two changes of a length

	Lineage    *lineage.Tracker                 // which logs the disk has; nil while it is closed
	branchedAt atomic.Pointer[logfile.Position] // where the history that is followed leaves the log that replay is in; zero: it does not

	progress, fetched versionPace
}

// NewVersions returns the Versions of a resource. It publishes a growing length at most once in interval.
func NewVersions(r *replica.Replica, fetcher *fetch.Fetcher, interval time.Duration) *Versions {
	return &Versions{Replica: r, fetch: fetcher, interval: interval}
}

// NoteBranch notes where the followed history leaves the log that replay is in; zero if it does not.
func (vs *Versions) NoteBranch(at logfile.Position) { vs.branchedAt.Store(&at) }

// Link returns this node's version link for log number seq.
func (vs *Versions) Link(seq int) *schema.Link[symlinktree.Version] {
	return schema.Version.Of(vs.Res, seq, vs.Node)
}

// PublishLength publishes the version link of a log with its present length here.
func (vs *Versions) PublishLength(log logfile.Name) error {
	size, err := vs.Chain().Durable(log)
	if err != nil {
		return err
	}
	return vs.Publish(log, vs.publishableLength(log, size))
}

// Publish writes this node's version link of a log whose length here is pos. The link follows from the lineage
// of the log, and so does the final link of the log before.
func (vs *Versions) Publish(log logfile.Name, pos int64) error {
	link, recorded, err := vs.ensureLineage(log)
	if err != nil {
		return err
	}
	if !recorded {
		return vs.publishDerived(log, pos)
	}
	if before, ok := schema.VersionBefore(link); ok && vs.Link(before.Seq).Exists(vs.Links()) {
		if err := vs.setLink(vs.Link(before.Seq).Path, link.Version); err != nil {
			return err
		}
	}
	return vs.setLink(vs.Link(log.Seq).To(symlinktree.NewVersion(log.Seq, log.Host, pos, link.Version)))
}

// setLink writes a link about a log if its value has changed.
func (vs *Versions) setLink(path, value string) error {
	if known, ok := vs.Tree.Get(path); ok && known == value {
		return nil
	}
	if !vs.Member() {
		return nil // this node has left meanwhile: the link would stay, and be wrong when the node joins again
	}
	return vs.Tree.Set(path, value)
}

// publishableLength returns how much of a log the version link may show: nothing after the point where the history
// that is followed leaves the log, because that belongs to another branch.
func (vs *Versions) publishableLength(log logfile.Name, size int64) int64 {
	size = vs.fetch.Vouched(log, size)
	if left := vs.branchedAt.Load(); left != nil && left.Log == log {
		size = min(size, left.Offset)
	}
	return size
}

// PublishProgress renews the version link of the log that the engine is in. ownEndKnown: the real end of this node's
// log has been published.
func (vs *Versions) PublishProgress(f plan.Facts, st device.Status, ownEndKnown bool) {
	cur := st.Current
	unlogged := st.Mode == device.Bypassing || st.Mode == device.Draining
	endUnknown := cur.Host == vs.Node && f.Mode != plan.ModeLogging && !ownEndKnown
	if cur.IsZero() || unlogged || endUnknown {
		return
	}
	size, ok := f.FindLog(cur)
	if f.Mode == plan.ModeLogging {
		size.Size, ok = st.LogDurable, true
	} else {
		size.Size = vs.publishableLength(cur, size.Size)
	}
	if !ok || !vs.progress.due(cur, size.Size, vs.interval, vs.Wake) {
		return
	}
	if err := vs.Publish(cur, size.Size); err != nil {
		vs.Log.Error("cannot publish the version link", logkey.Log, cur.String(), logkey.Err, err)
	}
}

// PublishFetched publishes how far this node has logs that its replay has not reached. A failover needs them.
func (vs *Versions) PublishFetched(f plan.Facts) {
	link := schema.Fetched.Of(vs.Res, vs.Node)
	if end := vs.fetchedEnd(f); end.Log.Seq > f.Current.Seq {
		if vs.fetched.due(end.Log, end.Offset, vs.interval, vs.Wake) {
			vs.Put(link.To(end))
		}
	} else if f.Mode != plan.ModeDetached && link.Exists(vs.Links()) {
		vs.Put(link.To(logfile.Position{}))
	}
}

// fetchedEnd returns the end of the valid logs that continue the current one without a gap; zero if there is no later log.
func (vs *Versions) fetchedEnd(f plan.Facts) (end logfile.Position) {
	later := func(l plan.LogFact) bool { return l.Name.Seq > f.Current.Seq && l.Name.Host != vs.Node }
	if f.Mode == plan.ModeDetached || f.Mode == plan.ModeLogging || !slices.ContainsFunc(f.Logs, later) {
		return end
	}
	for _, part := range vs.History().Ahead(vs.Node, false) {
		file, ok := f.FindLog(part.Log)
		if !ok || part.Log == f.OtherLog {
			break
		}
		end = logfile.Position{Log: part.Log, Offset: vs.publishableLength(part.Log, file.Size)}
		if end.Offset < part.End {
			break
		}
	}
	return end
}

// versionPace limits how often the version link is written: at once for another log, else once in an interval.
type versionPace struct {
	log logfile.Name
	pos int64
	at  time.Time
}

func (p *versionPace) due(log logfile.Name, pos int64, every time.Duration, wake func()) bool {
	if p.log == log && p.pos == pos {
		return true // an unchanged link costs nothing, and one that another program has changed is repaired
	}
	if wait := every - time.Since(p.at); p.log == log && wait > 0 {
		time.AfterFunc(wait, wake)
		return false
	}
	p.log = log
	p.pos = pos
	p.at = time.Now()
	return true
}

// Relink publishes version links again that are missing.
func (vs *Versions) Relink(list []symlinktree.Version) {
	if !vs.Member() {
		return // it has left meanwhile; see setLink
	}
	for _, l := range list {
		link := vs.Link(l.Seq)
		vs.Log.Info("a version link was missing: it is published again", logkey.Path, link.Path)
		vs.Put(link.To(l))
	}
}

// DeleteAfter deletes this node's version links of the logs after last, which were discarded.
func (vs *Versions) DeleteAfter(last logfile.Name) error {
	for _, e := range vs.Tree.Snapshot().List(vs.Res.Dir()) {
		if at, ok := schema.Version.Row.Match(e.Path); !ok || at.Host != vs.Node || at.Seq <= last.Seq {
			continue
		}
		if err := vs.Tree.Delete(e.Path); err != nil {
			return err
		}
	}
	return nil
}

// Announce publishes the lineage and the version link of a new log of this node. The links are durable, because peers
// build on them.
func (vs *Versions) Announce(log logfile.Name) error {
	if err := vs.Publish(log, 0); err != nil {
		return err
	}
	if highest := schema.MaxNr.Of(vs.Res); highest.Get(vs.Tree) < int64(log.Seq) {
		if err := vs.Tree.Set(highest.To(int64(log.Seq))); err != nil {
			return err
		}
	}
	return vs.Sync()
}

// AnnounceGap publishes the final length of the present log, and a gap between it and next.
func (vs *Versions) AnnounceGap(next logfile.Name) error {
	eng := vs.Engine()
	node := vs.Node
	if st := eng.Status(); st.IngestEnd.Offset > 0 {
		if err := vs.Publish(st.Current, st.IngestEnd.Offset); err != nil {
			return err
		}
	}
	if err := vs.DeleteAfter(logfile.Name{Seq: eng.Status().Current.Seq, Host: node}); err != nil {
		return err
	}
	if err := withdrawDiscarded(vs.Replica, eng.Status().Current, next); err != nil {
		return err
	}
	gap := vs.gapBefore(next)
	err := errors.Join(vs.Tree.Set(vs.Link(gap.Seq).To(gap)),
		vs.Tree.Set(schema.MaxNr.Of(vs.Res).To(int64(next.Seq))))
	return errors.Join(err, vs.Sync())
}
