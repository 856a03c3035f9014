package sim

import (
	"regexp"
	"slices"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/internal/storage/snapshot"
)

type snapshotName struct {
	on   *node
	name string
}

// keptSnapshot is a snapshot that a command has taken.
type keptSnapshot struct {
	state
	token string
}

// readSnapshot returns the content of a snapshot as its exports show it; nil if it gives errors.
func (m *model) readSnapshot(id snapshotName) (*snapshot.Snapshot, state) {
	store, t := m.store(id.on), id.on.snapshot()
	if store == nil || t == nil || store.Get(id.name) == nil {
		return nil, state{}
	}
	snap := store.Get(id.name)
	s := state{diskstate.Layout(t, res, id.on.name).Pad(snap.Size()).Cut(snap.Size()), make([]byte, snap.Size())}
	for p := range s.layout.Pieces(0, snap.Size()) {
		if !p.Hole && snap.ReadAt(s.data[p.Addr:][:p.Len], p.Addr) != nil {
			return nil, state{}
		}
	}
	if m.misread != nil {
		m.misread(&s)
	}
	return snap, s
}

// tookSnapshot: a new snapshot shows its moment, the present of a primary, or a recent version of a secondary.
func (m *model) tookSnapshot(c *command) {
	id := snapshotName{c.on, c.args[2]}
	snap, have := m.readSnapshot(id)
	if snap == nil {
		if c.undisturbed && !m.lostBlocks() {
			m.w.violation("done", "%q has succeeded, and the snapshot cannot be read", c)
		}
		return
	}
	candidates := m.versions[c.common:]
	if c.pointInTime() != "" {
		candidates = append(m.versionsOf(c.pointInTime(), c.on), c.targets...)
	} else if c.undisturbed && m.device(c.on) != nil {
		candidates = m.seen(c)
	}
	if strings.Contains(c.text, "the snapshot has only the other volumes") {
		candidates = slices.Clone(candidates)
		for i, v := range candidates {
			candidates[i] = &version{state: state{v.layout.Cut(snap.Size()), v.data}, id: v.id}
		}
	}
	if wrong := m.mismatch(have, candidates); wrong != "" && m.snapshots[id] == nil {
		m.w.violation("moment", "%q: %s", c, wrong)
	}
	if m.snapshots[id] == nil {
		m.snapshots[id] = &keptSnapshot{have, snap.Info().Token}
		m.taken[id.name] = append(m.taken[id.name], &version{state: have, from: m.w.now()})
	}
}

var undoSnapshot = regexp.MustCompile(`--to (before-rewind-\d+)`)

// noteUndo: the snapshot that a rewind names has the content from before that rewind.
func (m *model) noteUndo(c *command) {
	found := undoSnapshot.FindStringSubmatch(c.text)
	if found == nil || !c.undisturbed || !c.hadDevice || len(m.heads) > 1 {
		return
	}
	id := snapshotName{c.on, found[1]}
	before := slices.DeleteFunc(m.seen(c), func(v *version) bool { return v == m.heads[c.on] && v != c.head })
	if snap, have := m.readSnapshot(id); snap == nil || m.mismatch(have, before) != "" {
		m.w.violation("done", "%q has not kept the former content in %s", c, id.name)
	} else {
		m.taken[id.name] = append(m.taken[id.name], &version{state: have, from: m.w.now()})
	}
}

// writeSnapshot writes a block of a writable snapshot. The other checks show that the write reaches nothing else.
func (m *model) writeSnapshot(id snapshotName, block int64) {
	snap, _ := m.readSnapshot(id)
	kept := m.snapshots[id]
	if snap == nil || kept == nil || !snap.Info().Writable {
		return
	}
	addr, p := block%(scenarioSize/blockSize)*blockSize, blocksOf(m.unique("snapshot write "), 1)
	if snap.WriteAt(p, addr) == nil && snap.Flush() == nil {
		kept.state = kept.with(addr, p)
	} else {
		delete(m.snapshots, id)
	}
}

// checkKeptSnapshots: each snapshot keeps its content, and snapshots and the past end only for a cause.
func (m *model) checkKeptSnapshots() {
	m.followMovedSnapshots()
	for id, kept := range m.snapshots {
		if snap, have := m.readSnapshot(id); snap != nil && snap.Info().Token == kept.token {
			if wrong := m.difference(kept.state, have); wrong != "" {
				m.w.violation("P19", "the snapshot %s on %s has changed: %s", id.name, id.on.name, wrong)
			}
		}
	}
	for _, n := range m.w.nodes {
		mayNameLoss := func(c *command) bool { return c.on == n && c.args[0] == "invalidate" && !c.judged }
		if lost := m.lostRecoveryWindow(n); lost != "" && !m.machines[n].mayLoseRecoveryWindow && m.pending(mayNameLoss) == nil {
			m.w.violation("P22", "%s has lost %s", n.name, lost)
		}
	}
}

// lostRecoveryWindow describes the past or a snapshot that a node reports as lost; "" if there is none.
func (m *model) lostRecoveryWindow(n *node) string {
	store := m.store(n)
	if store == nil {
		return ""
	}
	if loss := snapshot.RecoveryWindowOf(store).Timeline().Loss; loss.Cause != "" {
		return "its past: " + loss.Detail
	}
	for _, info := range store.List() {
		// Only a member with retention or a kept state keeps its snapshots through a full sync.
		if info.Ended != "" && info.Ended != snapshot.ByFullSync && !snapshot.IsInternal(info.Name) && !info.Temporary {
			return "the snapshot " + info.Name + ": " + info.Detail
		}
	}
	return ""
}
