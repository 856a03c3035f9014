package logs

import (
	"slices"

	"mars/cluster/model/history"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// OpenTracker returns what this node knows about the logs of its disk, whose dirty zone ends at end.
func (vs *Versions) OpenTracker(s *symlinktree.Snapshot, chain *logfile.Chain, end logfile.Position) *lineage.Tracker {
	start := schema.SkipCheck.Of(vs.Res, vs.Node).Read(s) // written whenever marsadm or a new sync sets the position
	t := lineage.Open(lineage.Store{FS: vs.FS, Path: vs.Path(schema.LineageFile), Start: start.Stamp.String()}, chain,
		end.Log, end.Offset > 0)
	if link, ok := history.Read(s, vs.Res).Lineage(end.Log); ok {
		t.Expect(end.Log, link)
	}
	if err := t.Save(end.Log); err != nil { // the engine saves only when it has something to write
		vs.Log.Warn("cannot store which log the disk has", logkey.Err, err)
	}
	return t
}

// ensureLineage returns the lineage link of the log that this node has under a name; ok is false if there is none.
//
// The link tells which log and position a log continues. Its origin is the first record of the log, so only the writer
// can publish it. For the log of another node, ensureLineage reads the tree, and ignores a link that describes another
// log of the same name. For a log of this node, the record decides, because a crash can come between the record and the
// link, and a discarded log can have left its link behind. If the link is missing or differs, ensureLineage publishes
// it. Unless the log follows a gap, the final version link of the log before comes first, because the link quotes that.
func (vs *Versions) ensureLineage(log logfile.Name) (link lineage.Link, ok bool, err error) {
	link, ok = vs.History().Lineage(log)
	if log.Host != vs.Node {
		return link, ok && log != vs.fetch.OtherLog(vs.Links()), nil
	}
	r, _ := vs.Lineage.Record(log)
	if r.ID == 0 {
		return link, ok, nil
	}
	recorded := schema.Lineage.Of(vs.Res, log.Seq, log.Host)
	if link, ok = recorded.Lookup(vs.Links()); ok && link.Record == r {
		return link, true, nil
	}
	link = lineage.Link{Record: r, Version: vs.gapBefore(log).String()}
	if !r.Gap && !r.Prev.Log.IsZero() {
		if err := vs.Publish(r.Prev.Log, r.Prev.Offset); err != nil {
			return link, false, err
		}
		link.Version = vs.Link(r.Prev.Log.Seq).Text(vs.Links())
	}
	return link, true, vs.setLink(recorded.To(link))
}

// ComesNext reports whether next follows log directly: by its lineage, else by its number.
func (vs *Versions) ComesNext(log, next logfile.Name) bool {
	if link, ok := vs.History().Lineage(next); ok {
		return link.Prev.Log == log
	}
	return log.Seq+1 == next.Seq
}

// EndsBy reports whether the history that this node follows is known to leave a log at a position, or before it.
func (vs *Versions) EndsBy(at logfile.Position) bool {
	return slices.ContainsFunc(vs.History().Ahead(vs.Node, false), func(p history.Part) bool {
		return p.Log == at.Log && p.End >= 0 && p.End <= at.Offset
	})
}

// gapBefore returns the version link that marks a gap before a log of this node, or the creation of the resource.
func (vs *Versions) gapBefore(log logfile.Name) symlinktree.Version {
	return symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: log.Seq - 1, Origin: vs.Node}
}

// EnterEmptyLog tells the engine what its current log continues, if the engine has not entered that log itself:
// marsadm create-resource or an older release has begun it.
func (vs *Versions) EnterEmptyLog(log logfile.Name) {
	if _, known := vs.Lineage.Record(log); known {
		return
	}
	var prev logfile.Position
	if past := vs.History().Past(vs.Node); len(past) > 0 {
		prev = logfile.Position{Log: past[0].Log, Offset: past[0].End}
	}
	if gap := vs.gapBefore(log); vs.Link(gap.Seq).Get(vs.Links()) == gap {
		vs.Lineage.ExpectGap(log)
	} else if prev.Log.IsZero() {
		return // the links name no previous log, so the log gets no lineage
	}
	vs.Lineage.Enter(prev, log)
}
