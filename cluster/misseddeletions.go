package cluster

import (
	"path"
	"slices"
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

func (d *refusedDeletions) add(peer, link string) { d.remember(peer, path.Dir(link)) }

func (d *refusedDeletions) remember(peer string, dirs ...string) {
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

// take removes and returns the directories of a peer. The caller fetches them, and remembers them again if that fails.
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

// dirsToRecheck returns the directories of which the peer may know deletions of logs that this node lacks. gap: changes
// may have been missed since the last exchange. again are those of refused deletions: the caller has to remember them
// if the request fails.
func (n *Node) dirsToRecheck(peer string, gap bool) (dirs, again []string) {
	again = n.refusedDeletions.take(peer)
	dirs = slices.Clone(again)
	if !gap {
		return dirs, again
	}
	s := n.tree.Snapshot()
	for _, r := range symlinktree.Resources(s) {
		if slices.Contains(symlinktree.Members(s, r), peer) && n.mayHaveDeletedLogs(s, r) {
			dirs = append(dirs, r.Dir())
		}
	}
	return dirs, again
}

// mayHaveDeletedLogs reports whether this node has logs that peers may have deleted: it is no member, or a newer log
// exists. Logs that it still needs count, too, because a restart forgets which deletions were refused.
func (n *Node) mayHaveDeletedLogs(s *symlinktree.Snapshot, r symlinktree.Resource) bool {
	list, err := logfile.List(n.cfg.FS, path.Join(n.cfg.Root, r.Dir()))
	if err != nil || len(list) == 0 {
		return false
	}
	_, member := s.Get(r.DataPath(n.cfg.Node))
	return !member || len(list) > 1 || list[0].Name.Seq < history.Read(s, r).Highest("")
}
