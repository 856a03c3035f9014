package cluster

import (
	"slices"
	"time"

	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// versionLink returns this node's version link for log number seq.
func (w *worker) versionLink(seq int) schema.Link[symlinktree.Version] {
	return schema.Version.Of(w.Res, seq, w.Node)
}

// publishLength publishes the version link of a log with its present length here.
func (w *worker) publishLength(log logfile.Name) error {
	chain, _ := w.Storage()
	size, err := chain.Durable(log)
	if err != nil {
		return err
	}
	return w.publishVersion(log, w.publishableLength(log, size))
}

// publishVersion writes this node's version link of a log whose length here is pos. The link follows from the lineage
// of the log, and so does the final link of the log before.
func (w *worker) publishVersion(log logfile.Name, pos int64) error {
	link, recorded, err := w.lineageOf(log)
	if err != nil {
		return err
	}
	if !recorded {
		return w.publishDerived(log, pos)
	}
	if before, ok := schema.VersionBefore(link); ok && w.versionLink(before.Seq).Exists(w.Links()) {
		if err := w.setLink(w.versionLink(before.Seq).Path, link.Version); err != nil {
			return err
		}
	}
	return w.setLink(w.versionLink(log.Seq).To(symlinktree.NewVersion(log.Seq, log.Host, pos, link.Version)))
}

// setLink writes a link about a log if its value has changed.
func (w *worker) setLink(path, value string) error {
	if known, ok := w.Tree.Get(path); ok && known == value {
		return nil
	}
	if !w.Member() {
		return nil // this node has left meanwhile: the link would stay, and be wrong when the node joins again
	}
	return w.Tree.Set(path, value)
}

// publishableLength returns how much of a log the version link may show: nothing after the point where the history
// that is followed leaves the log, because that belongs to another branch.
func (w *worker) publishableLength(log logfile.Name, size int64) int64 {
	size = w.fetch.Vouched(log, size)
	if left := w.branchedAt.Load(); left != nil && left.Log == log {
		size = min(size, left.Offset)
	}
	return size
}

// publishVersions renews the version link of the log that the engine is in. A transition publishes its links itself, in
// its own order.
func (w *worker) publishVersions(f plan.Facts, st device.Status) {
	if w.step.name != "" || f.Mode == plan.ModeDetached || w.n.merger.Unconfirmed(w.Links(), w.Res) ||
		st.Current.IsZero() || st.Mode == device.Bypassing || st.Mode == device.Draining {
		return
	}
	cur := st.Current
	if cur.Host == w.Node && f.Mode != plan.ModeLogging && !w.own.endsPublished {
		return // the real end of this node's log is not known yet
	}
	size, ok := f.FindLog(cur)
	if f.Mode == plan.ModeLogging {
		size.Size, ok = st.LogDurable, true
	} else {
		size.Size = w.publishableLength(cur, size.Size)
	}
	if !ok || !w.status.progress.due(cur, size.Size, w.n.cfg.Publish, w.Wake) {
		return
	}
	if err := w.publishVersion(cur, size.Size); err != nil {
		w.Log.Error("cannot publish the version link", keyLog, cur.String(), keyErr, err)
	}
}

// publishFetched publishes how far this node has logs that its replay has not reached. A failover needs them.
func (w *worker) publishFetched(f plan.Facts) {
	if end := w.fetchedEnd(f); end.Log.Seq > f.Current.Seq {
		if w.status.fetched.due(end.Log, end.Offset, w.n.cfg.Publish, w.Wake) {
			show(w, schema.Fetched, end)
		}
	} else if f.Mode != plan.ModeDetached && schema.Fetched.Of(w.Res, w.Node).Exists(w.Links()) {
		show(w, schema.Fetched, logfile.Position{})
	}
}

// fetchedEnd returns the end of the valid logs that continue the current one without a gap; zero if there is no later log.
func (w *worker) fetchedEnd(f plan.Facts) (end logfile.Position) {
	later := func(l plan.LogFact) bool { return l.Name.Seq > f.Current.Seq && l.Name.Host != w.Node }
	if f.Mode == plan.ModeDetached || f.Mode == plan.ModeLogging || !slices.ContainsFunc(f.Logs, later) {
		return end
	}
	for _, part := range w.History().Ahead(w.Node, false) {
		file, ok := f.FindLog(part.Log)
		if !ok || part.Log == f.OtherLog {
			break
		}
		if end = (logfile.Position{Log: part.Log, Offset: w.publishableLength(part.Log, file.Size)}); end.Offset < part.End {
			break
		}
	}
	return end
}

// versionPace limits how often the version link is written: at once for another log, else once in Config.Publish.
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
	p.log, p.pos, p.at = log, pos, time.Now()
	return true
}

func (w *worker) relink(list []symlinktree.Version) {
	if !w.Member() {
		return // it has left meanwhile; see setLink
	}
	for _, l := range list {
		link := w.versionLink(l.Seq)
		w.Log.Info("a version link was missing: it is published again", keyPath, link.Path)
		w.Put(link.To(l))
	}
}
