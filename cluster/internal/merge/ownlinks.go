package merge

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"mars/device"
	"mars/internal/logkey"
	"mars/symlinktree"
)

// A node refuses a tombstone for a link that it uses if the tombstone was written while this node was connected: the
// writer took the node for dead, or made a mistake. Nodes of older releases also write tombstones for links that a
// cleanup job removes. A tombstone from a time when this node was unreachable is accepted.

// keptLinks are the links of resources that this node has set again after it refused a tombstone. The order to delete a
// whole resource can arrive after the tombstones of its links. It then deletes these links, too.
type keptLinks struct {
	mu sync.Mutex
	of map[symlinktree.Resource]*keptMember
}

type keptMember struct {
	joined symlinktree.Stamp // when this node became a member
	paths  []string
}

func (k *keptLinks) add(r symlinktree.Resource, joined symlinktree.Stamp, path string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.of == nil {
		k.of = make(map[symlinktree.Resource]*keptMember)
	}
	m := k.of[r]
	if m == nil {
		m = &keptMember{joined: joined}
		k.of[r] = m
	}
	if !slices.Contains(m.paths, path) {
		m.paths = append(m.paths, path)
	}
}

// take removes and returns the links of r that an order with that stamp deletes.
func (k *keptLinks) take(r symlinktree.Resource, order symlinktree.Stamp) []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	m := k.of[r]
	if m == nil || order <= m.joined {
		return nil
	}
	delete(k.of, r)
	return m.paths
}

// applyResourceDeletions merges the orders to delete whole resources, before the tombstones of their links are checked.
func (m *Merger) applyResourceDeletions(from Sender, list []symlinktree.Entry) {
	for _, e := range list {
		r, ok := resourceOf(e.Path)
		if !ok || e.Path != r.DeletedPath() || e.Value == symlinktree.Deleted {
			continue
		}
		_, err := m.tree.Merge(from.Name(), []symlinktree.Entry{e})
		for _, path := range m.keptLinks.take(r, e.Stamp) {
			err = errors.Join(err, m.tree.Delete(path))
		}
		if err != nil {
			m.log.Error("cannot delete a resource", logkey.Resource, string(r), logkey.Peer, from.Name(), logkey.Err, err)
		}
	}
}

// keepUsedLink returns the entry to merge for one of a peer: instead of a refused tombstone the present value of the
// link, with a newer stamp.
func (m *Merger) keepUsedLink(from Sender, news symlinktree.Entry) symlinktree.Entry {
	if !news.IsDeleted() {
		return news
	}
	mine, _ := m.tree.Entry(news.Path)
	if mine.Value == "" || mine.IsDeleted() || news.Stamp < mine.Stamp || !m.dependsOn(news.Path) {
		return news
	}
	// A tombstone that is older than AliveWindow was delayed: its writer could not reach the peer, either.
	if !from.ConnectedAt(news.Stamp) || m.cfg.Ages.Age(news.Stamp, m.tree.Clock().Now()) > m.cfg.AliveWindow {
		return news
	}
	m.log.Warn("link was deleted elsewhere while this node uses it, set again", logkey.Peer, from.Name(), logkey.Path, mine.Path, logkey.Value, mine.Value)
	if r, ok := resourceOf(mine.Path); ok {
		joined, _ := m.tree.Entry(r.DataPath(m.cfg.Node))
		m.keptLinks.add(r, joined.Stamp, mine.Path)
	}
	return symlinktree.Entry{Path: mine.Path, Value: mine.Value, Stamp: news.Stamp + 1}
}

// dependsOn reports whether this node needs the link for a disk that it has open: its address and its memberships; on a
// primary also the links that define the device.
func (m *Merger) dependsOn(path string) bool {
	node := m.cfg.Node
	if path == symlinktree.IPPath(node) {
		return m.cfg.HasOpenDisk()
	}
	r, ok := resourceOf(path)
	w := m.cfg.Replica(r)
	if !ok || w == nil || !w.Open() {
		return false
	}
	s := m.tree.Snapshot()
	order, _ := s.Entry(r.DeletedPath())
	if joined, _ := s.Entry(r.DataPath(node)); joined.IsDeleted() || order.Stamp > joined.Stamp {
		return false // the resource is deleted under its members
	}
	attach := r.TodoPath(node, symlinktree.SwitchAttach)
	if v, _ := s.Get(attach); !symlinktree.Switch(v) {
		return false // the administrator detaches the disk
	}
	if slices.Contains([]string{r.DataPath(node), r.DevicePath(node), r.ReplayPath(node), r.SyncStatusPath(node), r.SyncPosPath(node)}, path) {
		return true
	}
	if mode := w.Mode(); mode == device.Idle || mode == device.Replaying || mode == device.Recovering {
		return false
	}
	return path == r.PrimaryPath() || path == r.SizePath() || strings.HasPrefix(path, r.TodoDir(node)+"/")
}

// contradictsOpenDisk reports whether a link of a peer would change the replay link or a version link of this node while
// the disk is open. Only this marsd writes them then, so the peer has an old value with a wrong stamp: after a power
// cut on a file system without a journal, a link can have its creation time instead of its stamp. Links from before
// the start are left to keepPosition and noticeLostLog, because this node may have been restored.
func (m *Merger) contradictsOpenDisk(from Sender, news symlinktree.Entry) bool {
	r, ok := resourceOf(news.Path)
	if !ok || news.IsDeleted() {
		return false
	}
	_, host, isVersion := symlinktree.NumberedOf(strings.TrimPrefix(news.Path, r.Dir()+"/"), "version")
	if news.Path != r.ReplayPath(m.cfg.Node) && (!isVersion || host != m.cfg.Node) {
		return false
	}
	own, known := m.tree.Entry(news.Path)
	if !known || own.IsDeleted() || news.Stamp < own.Stamp || news.Value == own.Value || m.predatesStart(from, news) {
		return false
	}
	w := m.cfg.Replica(r)
	return w != nil && w.Open()
}

// overrule makes the own value of a link win against that of a peer.
func (m *Merger) overrule(from Sender, news symlinktree.Entry) {
	m.log.Warn("peer sent an outdated position of this node; keeping the local value", logkey.Peer, from.Name(), logkey.Path, news.Path, "outdated", news.Value)
	if err := m.tree.Overrule(news); err != nil {
		m.log.Error("cannot write link", logkey.Path, news.Path, logkey.Err, err)
	}
}

func resourceOf(path string) (symlinktree.Resource, bool) {
	dir, _, _ := strings.Cut(path, "/")
	name, ok := symlinktree.HostOf(dir, "resource")
	return symlinktree.Resource(name), ok
}
