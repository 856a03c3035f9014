package peers

import (
	"context"

	"mars/cluster/daemon/admission"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/wait"
	"mars/symlinktree"
	"mars/transport"
)

// WatchDesignations passes the links primary of a peer to found, until ctx ends. It is for a node that cannot write its
// tree: it stores nothing, and does not use the session, which can be blocked.
func (s *Set) WatchDesignations(ctx context.Context, name string, found func(symlinktree.Resource, symlinktree.Entry)) {
	for at := (feedPos{}); ctx.Err() == nil; _ = wait.Sleep(ctx, s.cfg.Heartbeat) {
		p := s.get(name)
		if p == nil || trust.StandingOf(s.tree, name) != trust.Member {
			continue
		}
		list, next, err := p.resourceLinks(ctx, at)
		if err != nil {
			continue
		}
		at = next
		for _, wire := range list {
			e := admission.KeyEntryOf(wire)
			if link, ok := schema.Primary.Row.Match(e.Path); ok && s.tree.Clock().Observe(e.Stamp) == nil {
				found(link.Res, e)
			}
		}
	}
}

// resourceLinks returns at least those links in the directories of this node's resources that have changed since a
// position of the peer's feed.
func (p *peer) resourceLinks(ctx context.Context, since feedPos) ([]transport.TreeEntry, feedPos, error) {
	list, epoch, seq, complete, err := p.client.TreeSince(ctx, since.epoch, since.seq)
	if err != nil || complete {
		return list, feedPos{epoch, seq}, err
	}
	hello, err := p.client.Hello(ctx, p.set.helloTo(p.name, ""))
	if err == nil {
		err = p.set.sameCluster(hello)
	}
	if err == nil {
		list, err = p.client.TreeDirs(ctx, lists.Map(p.set.cfg.Resources(), symlinktree.Resource.Dir))
	}
	return list, feedPos{epoch, seq}, err
}
