package logs

import (
	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/logfile"
	"mars/symlinktree"
)

// Older releases and the kernel module record no lineage. The version link of one of their logs is derived from this
// node's link of the log before.

// predecessorSeq returns the number of the log, or of the gap, that log follows: the one that the engine has left for
// it, else the one in this node's version link, else one less.
func (vs *Versions) predecessorSeq(log logfile.Name) int {
	if r, _ := vs.Lineage.Record(log); !r.Gap && !r.Prev.Log.IsZero() {
		return r.Prev.Log.Seq
	}
	if l, ok := vs.Link(log.Seq).Lookup(vs.Links()); ok && plan.LogNameOf(l) == log {
		if prev, ok := l.Predecessor(); ok && prev.Seq < log.Seq {
			return prev.Seq
		}
	}
	return log.Seq - 1
}

// publishDerived publishes the version link of a log without lineage. It first corrects this node's link of the
// previous log if that file has another length: peers build on the link, and an outdated one would look like a split
// brain.
func (vs *Versions) publishDerived(log logfile.Name, pos int64) error {
	before, prev := vs.predecessorSeq(log), ""
	if before > 0 {
		earlier := vs.Link(before)
		prev = earlier.Text(vs.Links())
		if prev == "" {
			vs.relinkBefore(log)
			prev = earlier.Text(vs.Links())
		}
		if v := earlier.Parse(prev); v.State == schema.Present && v.V.Seq >= plan.FirstSeq(vs.Links(), vs.Res, vs.Node) {
			name := plan.LogNameOf(v.V)
			size, err := vs.Chain().Durable(name)
			size = vs.fetch.Vouched(name, size)
			// If the links of other members continue the previous log at a lower offset, the rest of its file
			// belongs to a branch that invalidate has discarded.
			if at := history.Read(vs.Tree.Snapshot(), vs.Res).LeftAt(name, log, vs.Node); at >= 0 {
				size = min(size, at)
			}
			if err == nil && size != v.V.Pos {
				if err := vs.Publish(name, size); err != nil {
					return err
				}
				prev = earlier.Text(vs.Links())
			}
		}
	}
	link := symlinktree.NewVersion(log.Seq, log.Host, pos, prev)
	if prev == "" && before > 0 && log.Host != vs.Node {
		var ok bool
		if link, ok = versionFromMembers(vs.History().Links(log), link); !ok {
			return nil // until a member has a link for this position
		}
	}
	return vs.setLink(vs.Link(log.Seq).To(link))
}

// versionFromMembers returns the version link for the position of computed if this node's link of the previous log is gone.
// The digest covers that link, so it cannot be computed. It is copied from a host that has a link for the same
// position; ok is false if there is none.
func versionFromMembers(links map[string]symlinktree.Version, computed symlinktree.Version) (link symlinktree.Version, ok bool) {
	known := false
	for _, l := range links {
		known = known || l.Prev != ""
		if l.Prev != "" && l.Pos == computed.Pos {
			return l, true
		}
	}
	return computed, !known
}

// relinkBefore publishes the missing version links of earlier logs again. It is called before the link of log is renewed
// without them, which would lose its predecessor.
func (vs *Versions) relinkBefore(log logfile.Name) {
	list, err := vs.Chain().List()
	if err != nil {
		return // the next round reports it
	}
	logs := lists.Map(list, func(l logfile.Info) logfile.Position { return logfile.Position{Log: l.Name, Offset: l.Size} })
	s, node := vs.Links(), vs.Node
	vs.Relink(history.Read(s, vs.Res).Missing(node, log, logs, plan.FirstSeq(s, vs.Res, node)))
}
