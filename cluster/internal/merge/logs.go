package merge

import (
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"mars/cluster/history"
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
	_, member := s.Get(r.DataPath(m.cfg.Node))
	return !member || len(list) > 1 || list[0].Name.Seq < history.Read(s, r).Highest("")
}

// stillNeeded reports whether a deletion concerns a log at or after this node's replay position. The peer has decided
// it without knowing that position (P8).
func (m *Merger) stillNeeded(e symlinktree.Entry) bool {
	if e.Value != symlinktree.Deleted || !strings.HasPrefix(e.Path, "resource-") {
		return false
	}
	dir, name, _ := strings.Cut(e.Path, "/")
	log, err := logfile.ParseName(name)
	if err != nil {
		return false
	}
	r := symlinktree.Resource(strings.TrimPrefix(dir, "resource-"))
	if _, member := m.tree.Get(r.DataPath(m.cfg.Node)); !member {
		return false
	}
	v, _ := m.tree.Get(r.ReplayPath(m.cfg.Node))
	if w := m.cfg.Replica(r); w != nil {
		v, _ = w.Links().Get(r.ReplayPath(m.cfg.Node)) // also if the link was broken by hand
	}
	pos, err := symlinktree.ParseReplay(v)
	if err != nil {
		return false
	}
	if log.Seq <= pos.Seq || log.Host == m.cfg.Node {
		return log.Seq >= pos.Seq && (log.Host == m.cfg.Node || log.Host == pos.Origin)
	}
	// A later log of another node is needed if it is here, or if it follows the present one. The deletion of a log of a
	// branch that was given up must not be refused for ever: the trees would never become equal.
	st, err := m.cfg.FS.Lstat(filepath.Join(m.cfg.Root, e.Path))
	return err == nil && st.Mode().IsRegular() ||
		history.Read(m.tree.Snapshot(), r).Follows(logfile.Name{Seq: pos.Seq, Host: pos.Origin}, log)
}
