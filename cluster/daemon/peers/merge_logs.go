package peers

import (
	"path"
	"slices"
	"sync"

	"mars/cluster/model/history"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// A logfile is not a link, so the digests of the tree do not show its deletion. A node that was down when a log was
// deleted, or still needed it, would keep the file for ever. So it fetches some directories although their digests are
// equal:
//   - after a gap in the connection: those in which it has logs that peers may have deleted;
//   - at every comparison: those of which it has refused a deletion.

// refusedDeletions are the directories of which this node has refused to delete logs, by the peer that has sent the
// deletions.
type refusedDeletions struct {
	mu   sync.Mutex
	from map[string]map[string]bool // peer -> directory
}

// Recheck makes DirsToRecheck return these directories for a peer.
func (m *Merger) Recheck(peer string, dirs ...string) {
	d := &m.refusedDeletions
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.from == nil {
		d.from = make(map[string]map[string]bool)
	}
	if d.from[peer] == nil && len(dirs) > 0 {
		d.from[peer] = make(map[string]bool)
	}
	for _, dir := range dirs {
		d.from[peer][dir] = true
	}
}

// take removes and returns the directories of a peer. The caller fetches them, and calls Recheck if that fails.
// A deletion that is refused once more is added again.
func (d *refusedDeletions) take(peer string) (dirs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for dir := range d.from[peer] {
		dirs = append(dirs, dir)
	}
	delete(d.from, peer)
	return dirs
}

// DirsToRecheck returns the directories of which the peer may know deletions of logs that this node lacks. gap: changes
// may have been missed since the last exchange. again are those of refused deletions: the caller has to pass them to
// Recheck if the request fails.
func (m *Merger) DirsToRecheck(peer string, gap bool) (dirs, again []string) {
	again = m.refusedDeletions.take(peer)
	dirs = slices.Clone(again)
	if !gap {
		return dirs, again
	}
	s := m.tree.Snapshot()
	for _, r := range symlinktree.Resources(s) {
		if slices.Contains(symlinktree.Members(s, r), peer) && m.mayHaveDeletedLogs(s, r) {
			dirs = append(dirs, r.Dir())
		}
	}
	return dirs, again
}

// mayHaveDeletedLogs reports whether this node has logs that peers may have deleted: it is no member, or a newer log
// exists. Logs that it still needs count, too, because a restart forgets which deletions were refused.
func (m *Merger) mayHaveDeletedLogs(s *symlinktree.Snapshot, r symlinktree.Resource) bool {
	list, err := logfile.List(m.cfg.FS, path.Join(m.cfg.Root, r.Dir()))
	if err != nil || len(list) == 0 {
		return false
	}
	return !schema.Disk.Of(r, m.cfg.Node).Exists(s) || len(list) > 1 || list[0].Name.Seq < history.Read(s, r).Highest("")
}

// keepNeededLog refuses the deletion of a log that this node still needs. The peer has decided it without knowing the
// position of this node (P8).
func (m *Merger) keepNeededLog(link *incoming) bool {
	if !link.IsDeleted() || !m.stillNeeded(link.at.Res, link.at.Log()) {
		return true
	}
	m.log.Warn("not deleting a logfile that this node still needs", logkey.Peer, link.from.Name(), logkey.Path, link.Path)
	m.Recheck(link.from.Name(), link.at.Res.Dir())
	return false
}

// stillNeeded reports whether a log is at or after the replay position of this node. Package history, by which a
// node decides to delete, cannot serve here: ahead of a member it also keeps the logs of a discarded branch.
func (m *Merger) stillNeeded(r symlinktree.Resource, log logfile.Name) bool {
	if !schema.Disk.Of(r, m.cfg.Node).Exists(m.tree) {
		w := m.cfg.Replica(r)
		return w != nil && w.Open() && m.hasLog(r, log) // for the last writeback
	}
	var links schema.Reader = m.tree
	if w := m.cfg.Replica(r); w != nil {
		links = w.Links() // also if the link was broken by hand
	}
	pos, ok := schema.Replay.Of(r, m.cfg.Node).Lookup(links)
	if !ok {
		return false
	}
	if log.Seq <= pos.Seq || log.Host == m.cfg.Node {
		return log.Seq >= pos.Seq && (log.Host == m.cfg.Node || log.Host == pos.Origin)
	}
	// A later log of another node is needed if it is here, or if it follows the present one. The deletion of a log of a
	// discarded branch must not be refused for ever: the trees would never become equal. An outdated copy fetches none.
	if m.hasLog(r, log) {
		return true
	}
	return !pool.Outdated(m.tree, r, m.cfg.Node) && history.Read(m.tree.Snapshot(), r).Follows(pos.Log(), log)
}

// withoutLogsOfOthers refuses the deletion of logs that are here, and that another member still needs by the links that
// it has written itself.
func (m *Merger) withoutLogsOfOthers(from MergeSender, logs []symlinktree.Entry) []symlinktree.Entry {
	s := m.tree.Snapshot()
	needed := make(map[symlinktree.Resource]map[logfile.Name]bool)
	return slices.DeleteFunc(logs, func(e symlinktree.Entry) bool {
		at := schema.Find(e.Path)
		if known, _ := s.Entry(e.Path); known.IsDeleted() || !m.hasLog(at.Res, at.Log()) {
			return false
		}
		if needed[at.Res] == nil {
			needed[at.Res] = neededLogs(history.Read(s, at.Res))
		}
		if !needed[at.Res][at.Log()] {
			return false
		}
		m.log.Warn("not deleting a logfile that a member still needs", logkey.Peer, from.Name(), logkey.Path, e.Path)
		m.Recheck(from.Name(), at.Res.Dir())
		return true
	})
}

// neededLogs returns the logs in the histories of the members that one of them still has to replay.
func neededLogs(h *history.History) map[logfile.Name]bool {
	list, needs := make(map[logfile.Name]bool), history.NeededLogsOf(h)
	for log := range h.Logs() {
		list[log] = needs.Has(log)
	}
	return list
}

func (m *Merger) hasLog(r symlinktree.Resource, log logfile.Name) bool {
	st, err := m.cfg.FS.Lstat(path.Join(m.cfg.Root, r.Dir(), log.String()))
	return err == nil && st.Mode().IsRegular()
}
