package cluster

import (
	"errors"

	"mars/cluster/history"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// openTracker returns what this node knows about the logs of its disk, whose dirty zone ends at end.
func (w *worker) openTracker(s *symlinktree.Snapshot, chain *logfile.Chain, end logfile.Position) *lineage.Tracker {
	start := schema.SkipCheck.Of(w.Res, w.Node).Read(s) // written whenever marsadm or a new sync sets the position
	t := lineage.Open(lineage.Store{FS: w.FS, Path: w.file(schema.LineageFile), Start: start.Stamp.String()}, chain,
		end.Log, end.Offset > 0)
	if link, ok := history.Read(s, w.Res).Lineage(end.Log); ok {
		t.Expect(end.Log, link)
	}
	if err := t.Save(end.Log); err != nil { // the engine saves only when it has something to write
		w.Log.Warn("cannot store which log the disk has", keyErr, err)
	}
	return t
}

// lineageOf returns the lineage link of the log that this node has under a name; ok is false if there is none. For a
// log that this node writes, the engine has the lineage, and lineageOf publishes the link if that is missing or wrong.
func (w *worker) lineageOf(log logfile.Name) (link lineage.Link, ok bool, err error) {
	link, ok = w.History().Lineage(log)
	if log.Host != w.Node {
		return link, ok && log != w.fetch.OtherLog(w.Links()), nil
	}
	r, _ := w.disk.lineage.Record(log)
	if r.ID == 0 {
		return link, ok, nil
	}
	recorded := schema.Lineage.Of(w.Res, log.Seq, log.Host)
	if link, ok = recorded.Lookup(w.Links()); ok && link.Record == r {
		return link, true, nil
	}
	link = lineage.Link{Record: r, Version: w.gapBefore(log).String()}
	if !r.Gap && !r.Prev.Log.IsZero() {
		if err := w.publishVersion(r.Prev.Log, r.Prev.Offset); err != nil {
			return link, false, err
		}
		link.Version = w.versionLink(r.Prev.Log.Seq).Text(w.Links())
	}
	return link, true, w.setLink(recorded.To(link))
}

// comesNext reports whether next follows log directly: by its lineage, else by its number.
func (w *worker) comesNext(log, next logfile.Name) bool {
	if link, ok := w.History().Lineage(next); ok {
		return link.Prev.Log == log
	}
	return log.Seq+1 == next.Seq
}

// gapBefore returns the version link that marks a gap before a log of this node, or the creation of the resource.
func (w *worker) gapBefore(log logfile.Name) symlinktree.Version {
	return symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: log.Seq - 1, Origin: w.Node}
}

// enterEmptyLog tells the engine what its current log continues, if the engine has not entered that log itself:
// marsadm create-resource or an older release has begun it.
func (w *worker) enterEmptyLog(log logfile.Name) {
	if _, known := w.disk.lineage.Record(log); known {
		return
	}
	var prev logfile.Position
	if past := w.History().Past(w.Node); len(past) > 0 {
		prev = logfile.Position{Log: past[0].Log, Offset: past[0].End}
	}
	if gap := w.gapBefore(log); w.versionLink(gap.Seq).Get(w.Links()) == gap {
		w.disk.lineage.ExpectGap(log)
	} else if prev.Log.IsZero() {
		return // the links name no previous log, so the log gets no lineage
	}
	w.disk.lineage.Enter(prev, log)
}

// refusedLog returns why the engine refuses the log that it has to replay; nil if it does not.
func (w *worker) refusedLog(st device.Status) (refused *lineage.RefusedError) {
	err := st.ReplayErr
	if err == nil && w.own.damage == nil && (w.step.backoff.Reason() != "" || w.step.retrying()) {
		err = w.step.err
	}
	errors.As(err, &refused)
	return refused
}
