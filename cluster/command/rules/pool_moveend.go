package rules

import (
	"path"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The link move-end precedes each change of the replica that a move removes. With it, any node can continue the removal
// or undo it.

// PlanRemoval records that the move removes the replica of m.From, and which of its switches are on.
func PlanRemoval(t symlinktree.Reader, r symlinktree.Resource, m Move) []change.Op {
	p := schema.Placed.Of(r).Get(t)
	added, _ := p.On(m.To)
	if IsCancellation(t, r, m) {
		added, _ = p.On(m.From)
	}
	_, earlier, _ := pool.Removal(t, r)
	end := schema.MoveRemoval{Move: added.ID, Host: m.From}
	for _, sw := range CloseOrder {
		link := sw.Of(r, m.From)
		name := path.Base(link.Path)
		wasOn := earlier.Host == m.From && slices.Contains(earlier.On, name)
		if link.Get(t) || wasOn {
			end.On = append(end.On, name)
		}
	}
	return []change.Op{change.Set(schema.MoveEnd.Of(r).To(end))}
}

// HasClosed reports whether an interrupted move has switched the replica of host off.
func HasClosed(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	_, end, _ := pool.Removal(t, r)
	return end.Host == host && !schema.Attach.Of(r, host).Get(t)
}

// OppositeRemoval returns the host whose replica an interrupted command removes, if m asks for the opposite; else "".
func OppositeRemoval(t symlinktree.Reader, r symlinktree.Resource, m Move) string {
	to, end, ok := pool.Removal(t, r)
	takesPart := m.From == to.Host || m.From == to.Replaces
	if !ok || m.From == end.Host || !takesPart {
		return ""
	}
	if m.To != "" && m.To != end.Host && !HasLeft(t, r, end.Host) {
		return ""
	}
	return end.Host
}

// HasLeft reports whether the removal of a replica cannot be undone any more.
func HasLeft(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return !schema.Disk.Of(r, host).Exists(t)
}

// PlanReopen undoes the removal, unless the member has left: it keeps its disks, and gets its switches again.
func PlanReopen(t symlinktree.Reader, r symlinktree.Resource) []change.Op {
	to, end, ok := pool.Removal(t, r)
	if !ok || HasLeft(t, r, end.Host) {
		return nil
	}
	batch := append(DeleteAll(t, schema.Leaving.Of(r, end.Host).Path), PlanKeepMoved(t, r, end.Host)...)
	if end.Host != to.Host {
		batch = append(batch, planUnmovedSettings(t, r, end.Host, to.Host)...)
	}
	for _, sw := range slices.Backward(CloseOrder) {
		if link := sw.Of(r, end.Host); slices.Contains(end.On, path.Base(link.Path)) {
			batch = append(batch, change.Set(link.To(true)))
		}
	}
	return append(batch, change.Delete(schema.MoveEnd.Of(r).Path))
}
