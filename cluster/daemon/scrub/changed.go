package scrub

import (
	"mars/cluster/daemon/replica"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// This file publishes the chunks that had changed without a write when they got their block checksums. Only the scrub
// checksums of an earlier version reveal them.

// noteChange adds a chunk to the published change, unless that is full.
func noteChange(r *replica.Replica, chunk extent.Range) {
	known := verifystate.Changed(r.Tree, r.Res, r.Node)
	isFull := known.Count >= schema.MaxDefectSpans || known.Bytes >= maxReportedChange
	if isFull || verifystate.Touches(known, chunk) {
		return
	}
	now := verifystate.Read(r.Tree, r.Res).NextToken(r.Tree.Clock().Now())
	var change defectBuilder
	for _, part := range extent.Ranges(known.Spans).Union(extent.Ranges{chunk}) {
		change.add(schema.DefectChanged, now, part)
	}
	r.Log.Warn("this copy has changed without a write; marsadm status tells what to do", "bytes", change.Bytes, "ranges", change.Spans.String())
	if err := r.Tree.SetDurable(schema.ContentChanged.Of(r.Res, r.Node).To(change.Defect)); err != nil {
		r.Log.Error("cannot publish that this copy has changed", logkey.Err, err)
	}
}

// maxReportedChange bounds the bytes that are published, because each change of the link is sent to all nodes.
const maxReportedChange = 16 << 20

// withdrawChange deletes the published change.
func (e *env) withdrawChange() {
	if link := schema.ContentChanged.Of(e.r.Res, e.r.Node); link.Exists(e.r.Tree) {
		e.r.Delete(link.Path)
	}
}

// withdrawSettledChange deletes a change that a repair has corrected or accepted.
func (e *env) withdrawSettledChange(s *symlinktree.Snapshot) {
	isPublished := schema.ContentChanged.Of(e.r.Res, e.r.Node).Exists(s)
	if isPublished && verifystate.Changed(e.r.Tree, e.r.Res, e.r.Node).Kind == "" {
		e.withdrawChange()
	}
}
