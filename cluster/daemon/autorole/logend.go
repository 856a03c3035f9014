package autorole

import (
	"slices"

	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// restingEnd returns the position up to which the logs have all writes of a node that was primary last, and is not
// logging now. It needs no disk. The result is zero unless the links and the files prove that position.
func (p *Part) restingEnd(s *symlinktree.Snapshot, f *plan.Facts) logfile.Position {
	mayGrow := f.Mode == plan.ModeLogging || f.Step.Promotes
	mayHaveForgotten := f.Unconfirmed || !f.Heard || f.Restored != symlinktree.Replay{} || f.Damage != nil
	if mayGrow || mayHaveForgotten || len(f.Logs) == 0 || p.isUnfinished(s) {
		return logfile.Position{}
	}

	h := history.Read(s, p.Res)
	published, _ := h.Stands(p.Node)
	last := f.Logs[len(f.Logs)-1] // after a crash it is longer than the links tell
	if last.Name.Host != p.Node || last.Name != published.Log || last.Size < published.Offset {
		return logfile.Position{}
	}

	// Emergency mode makes its gap durable before its first write, and leaves the log after that gap empty.
	_, continues := h.Link(p.Node, last.Name.Seq+1)
	superseded := schema.MaxNr.Of(p.Res).Get(s) > int64(last.Name.Seq)
	before, known := h.Link(p.Node, last.Name.Seq-1)
	mayBypass := last.Size == 0 && (!known || before.IsHole())
	if continues || superseded || mayBypass {
		return logfile.Position{}
	}
	return logfile.Position{Log: last.Name, Offset: last.Size}
}

// isUnfinished reports whether the links tell of a fill or a rollback that has not ended.
func (p *Part) isUnfinished(s *symlinktree.Snapshot) bool {
	_, fills := schema.CloneOf(s, p.Res)
	rewinds := func(node string) bool { return schema.Rewinding.Of(p.Res, node).Get(s).Phase != "" }
	return fills || slices.ContainsFunc(symlinktree.Members(s, p.Res), rewinds)
}
