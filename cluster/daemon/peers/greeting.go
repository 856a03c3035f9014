package peers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

func (s *Set) hello() transport.Hello {
	links := s.cfg.Links()
	h := transport.Hello{Node: s.cfg.Node, UUID: schema.UUID.Get(links), Epoch: s.tree.Epoch(), Seq: s.tree.Seq(),
		Clock: s.cfg.Now().UnixNano(), Version: s.cfg.Version, Listens: s.cfg.Bind}
	if addr := schema.Address.Of(s.cfg.Node).Read(links); addr.State != schema.Missing {
		h.Addr, h.AddrStamp = addr.V, int64(addr.Stamp)
	}
	if key := schema.Key.Of(s.cfg.Node).Read(links); key.V.Key == s.id.Key() {
		h.KeyStamp = int64(key.Stamp)
	}
	h.Proves = true
	return h
}

// helloTo returns the greeting for a peer. uuid is that of the peer's own greeting, "" if there was none.
func (s *Set) helloTo(peer, uuid string) transport.Hello {
	h := s.hello()
	switch {
	case s.merging(peer):
		h.UUID = symlinktree.AnyUUID
	case uuid != "" && uuid != h.UUID && s.merged(uuid):
		h.UUID = uuid // the peer was down during the merge and has the old UUID
	}
	return h
}

// sameCluster returns an error if the peer belongs to another cluster.
func (s *Set) sameCluster(h transport.Hello) error {
	mine := schema.UUID.Get(s.cfg.Links())
	oneJoins := mine == symlinktree.AnyUUID || h.UUID == symlinktree.AnyUUID
	if mine == h.UUID || oneJoins || s.merging(h.Node) || s.merged(h.UUID) {
		return nil
	}
	return fmt.Errorf("node %s belongs to cluster %s, node %s to cluster %s: two clusters are never mixed by accident",
		h.Node, h.UUID, s.cfg.Node, mine)
}

// Two clusters become one when an administrator asks for it (marsadm merge-cluster). A request link in local-H names
// the peer. As long as it exists, this node and that peer greet each other like a joining node and its cluster, so
// their trees are merged. Of the two uuids the newer one wins, as with every link. The link todo-global/uuid-UUID then
// stays for ever: it admits nodes that were down during the merge and still have the old uuid.

// merging reports whether an administrator has asked to merge with the cluster of peer.
func (s *Set) merging(peer string) bool {
	asked, ok := schema.Merge.Of(s.cfg.Node).Lookup(s.tree)
	return ok && asked == peer
}

// merged reports whether the cluster with that uuid was merged into this one.
func (s *Set) merged(uuid string) bool { return schema.MergedUUID.Of(uuid).Exists(s.tree) }

// Hello answers the greeting of a peer.
func (s *Set) Hello(ctx context.Context, peer string, in transport.Hello) (transport.Hello, error) {
	caller := transport.CredentialOf(ctx)
	_, follows := s.followers.followingSince(peer)
	if err := s.authenticator.AdmitGreeting(caller, in, follows && s.sendsHeartbeats(peer)); err != nil {
		if errors.Is(err, transport.ErrDuplicate) {
			s.reportDuplicate(peer, in.Addr)
		}
		return transport.Hello{}, err
	}
	if in.Node != peer {
		return transport.Hello{}, fmt.Errorf("the certificate says %s, the greeting says %s", peer, in.Node)
	}
	if peer == s.cfg.Node {
		return transport.Hello{}, fmt.Errorf("two nodes are named %s: each needs a --node of its own", peer)
	}
	if err := s.sameCluster(in); err != nil {
		return transport.Hello{}, err
	}
	if err := s.gate.admitRelease(caller, in.Addr); err != nil {
		return transport.Hello{}, err
	}
	if err := s.admit(peer, in); err != nil {
		return transport.Hello{}, err
	}
	if err := s.learnAddress(caller, in); err != nil {
		return transport.Hello{}, err
	}
	if in.Proves {
		if err := s.authenticator.PinFirst(peer, caller.Key); err != nil {
			s.log.Error("cannot pin the key of a node", logkey.Peer, peer, logkey.Err, err)
		}
	}
	s.noteCalled()
	s.noteGreeting(peer, feedPos{in.Epoch, in.Seq}, in.Listens)
	s.compareClock(peer, in.Clock, greetingLimit)
	return s.helloTo(peer, in.UUID), nil
}

// noteCalled tells marsadm join-cluster that other nodes can connect to this one.
func (s *Set) noteCalled() {
	link := schema.Called.Of(s.cfg.Node)
	if link.Exists(s.tree) || s.TreeFault().Text != "" {
		return
	}
	if err := s.tree.Set(link.To(true)); err != nil {
		s.log.Warn("cannot write link", logkey.Path, link.Path, logkey.Err, err)
	}
}

// learnAddress stores the address in the greeting of a node, because a node that has moved cannot be followed at its
// old one. The address of a joining node is only preliminary: its own link arrives as soon as its tree is followed.
func (s *Set) learnAddress(caller transport.Credential, in transport.Hello) error {
	path := schema.Address.Of(in.Node).Path
	e, known := s.tree.Entry(path)
	joinsAgain := e.IsDeleted() && in.UUID == symlinktree.AnyUUID
	switch {
	case in.Addr != "" && (!known || joinsAgain):
		if _, err := DataAddr(in.Addr); err != nil {
			return fmt.Errorf("address of node %s: %w", in.Node, err)
		}
		if err := s.authenticator.Join(caller, in.Proves); err != nil {
			return err
		}
		err := s.tree.SetAt(path, in.Addr, max(PreliminaryStamp, e.Stamp+1))
		if !errors.Is(err, symlinktree.ErrStale) { // stale: the link has just arrived from another peer
			return err
		}
	case !s.authenticator.HasValidKey(caller), e.IsDeleted() && in.AddrStamp != int64(e.Stamp)+1: // +1: it has refused the deletion, see the code in merge*.go
		s.quiet.Warn("left "+in.Node,
			"a node that has left the cluster still runs: it gets no data, and its changes are ignored; "+
				"stop it, or let it join again with an empty root", logkey.Peer, in.Node, logkey.Addr, in.Addr)
	case in.Addr != "" && in.AddrStamp > int64(e.Stamp):
		if _, err := s.tree.Merge(in.Node, []symlinktree.Entry{{Path: path, Value: in.Addr, Stamp: symlinktree.Stamp(in.AddrStamp)}}); err != nil {
			s.log.Error("links of peer refused", logkey.Peer, in.Node, logkey.Err, err)
		}
	}
	return nil
}

// PreliminaryStamp is a stamp that is older than that of every real link.
const PreliminaryStamp = symlinktree.Stamp(1e9)

// noteGreeting notes where the change feed of a peer was when it greeted: its latest changes may not be here yet. The
// note stays if the greeting also changes the address of the peer.
func (s *Set) noteGreeting(name string, at feedPos, listens string) {
	p := s.get(name)
	if p == nil {
		return
	}
	p.mu.Lock()
	if p.greeted.epoch != at.epoch {
		p.firstGreeted = time.Now()
	}
	p.greeted, p.listens = at, listens
	p.mu.Unlock()
	p.nudge()
}
