package peers

import (
	"errors"
	"slices"
	"sync"

	"mars/cluster/model/membership"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// A node refuses a tombstone for a link that it uses if the tombstone was written while this node was connected: the
// writer took the node for dead, or made a mistake. A tombstone from a time when this node was unreachable is accepted.

// keptLinks are the links of resources that this node has set again after it refused a tombstone. The request to delete
// a whole resource can arrive after the tombstones of its links. It then deletes these links, too.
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

// take removes and returns the links of r that a request with that stamp deletes.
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

// mergeFirst merges the key of a node before its signatures are checked, and the request to delete a whole resource
// before the tombstones of its links.
func (m *Merger) mergeFirst(order *incoming) {
	if order.IsDeleted() {
		return
	}
	_, err := m.tree.Merge(order.from.Name(), []symlinktree.Entry{order.Entry})
	if m.deletesResource(order) {
		for _, path := range m.keptLinks.take(order.at.Res, order.Stamp) {
			err = errors.Join(err, m.tree.Delete(path))
		}
	}
	if err != nil && order.at.Res != "" {
		m.log.Error("cannot delete a resource", logkey.Resource, string(order.at.Res), logkey.Peer, order.from.Name(), logkey.Err, err)
	}
}

// deletesResource reports whether an entry is the request to delete the resource that this node has, and not an earlier
// one.
func (m *Merger) deletesResource(link *incoming) bool {
	if link.IsDeleted() || link.at.Row != schema.Deleted.Row {
		return false
	}
	r := link.at.Res
	return !membership.Outlives(m.tree, r, m.cfg.Node, schema.Deleted.Of(r).Parse(link.Value).V)
}

// keepName restores the current uuid for a peer whose root was emptied while its marsd was running.
func (m *Merger) keepName(link *incoming) bool {
	named := func(e symlinktree.Entry) bool {
		return e.Value != "" && e.Value != symlinktree.AnyUUID && !e.IsDeleted()
	}
	if own, _ := m.tree.Entry(link.Path); named(own) && !named(link.Entry) && link.Stamp > own.Stamp {
		link.replaceWith(own)
	}
	return true
}

// keepUsedLink refuses a tombstone for a link that this node uses.
func (m *Merger) keepUsedLink(link *incoming) bool {
	if !link.IsDeleted() || link.at.Row == schema.ClaimOrder.Row { // a command on another node withdraws its claim
		return true
	}
	own, _ := m.tree.Entry(link.Path)
	if own.Value == "" || own.IsDeleted() || link.Stamp < own.Stamp || !m.dependsOn(link.at) {
		return true
	}
	// A tombstone that is older than AliveWindow was delayed: its writer could not reach the peer, either.
	if !link.from.ConnectedAt(link.Stamp) || m.cfg.Ages.Age(link.Stamp, m.tree.Clock().Now()) > m.cfg.AliveWindow {
		return true
	}
	m.log.Warn("link was deleted elsewhere while this node uses it, set again",
		logkey.Peer, link.from.Name(), logkey.Path, own.Path, logkey.Value, own.Value)
	if r := link.at.Res; r != "" {
		m.keptLinks.add(r, schema.Disk.Of(r, m.cfg.Node).Read(m.tree).Stamp, own.Path)
	}
	link.replaceWith(own)
	return true
}

// dependsOn reports whether this node needs a link for a disk that it has open.
func (m *Merger) dependsOn(at schema.Place) bool {
	if schema.Key.Of(m.cfg.Node).Get(m.tree).Revoked {
		return false // no peer would take the link
	}
	if at.Res == "" {
		return m.cfg.HasOpenDisk()
	}
	w := m.cfg.Replica(at.Res)
	if w == nil || !w.Open() {
		return false
	}
	s := m.tree.Snapshot()
	joined := schema.Disk.Of(at.Res, m.cfg.Node).Read(s)
	order := schema.Deleted.Of(at.Res).Read(s)
	ordered := order.Stamp > joined.Stamp && !membership.Outlives(s, at.Res, m.cfg.Node, order.V)
	if joined.Deleted || ordered {
		return false // the resource is deleted under its members
	}
	if !schema.Attach.Of(at.Res, m.cfg.Node).Get(s) {
		return false // the administrator detaches the disk
	}
	return at.Traits.Has(schema.KeptWhileOpen) ||
		!slices.Contains([]device.Mode{device.Idle, device.Replaying, device.Recovering}, w.Mode())
}

// overruleWhileOpen makes the value of this node win against that of a peer while the disk is open. Only this marsd
// writes the link then, so the peer has an old value with a wrong stamp: after a power cut on a file system without a
// journal, a link can have its creation time instead of its stamp. Links from before the start are left to keepPosition
// and noticeLostLog, because this node may have been restored.
func (m *Merger) overruleWhileOpen(link *incoming) bool {
	own, known := m.tree.Entry(link.Path)
	bothExist := known && !own.IsDeleted() && !link.IsDeleted()
	wouldReplace := link.Stamp >= own.Stamp && link.Value != own.Value
	if !bothExist || !wouldReplace || m.predatesStart(link) {
		return true
	}
	if w := m.cfg.Replica(link.at.Res); w == nil || !w.Open() {
		return true
	}
	m.log.Warn("peer sent an outdated position of this node; keeping the local value",
		logkey.Peer, link.from.Name(), logkey.Path, link.Path, "outdated", link.Value)
	if err := m.tree.Overrule(link.Entry); err != nil {
		m.log.Error("cannot write link", logkey.Path, link.Path, logkey.Err, err)
	}
	return false
}
