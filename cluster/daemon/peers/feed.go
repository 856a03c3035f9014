package peers

import (
	"context"
	"slices"
	"time"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
	"mars/transport"
)

// The methods Tree... are those of transport.Handler: they send the tree of this node to a peer.

func (s *Set) TreeSince(_ context.Context, peer string, epoch, seq uint64) ([]transport.TreeEntry, uint64, uint64, bool, error) {
	if p := s.get(peer); p != nil {
		p.mu.Lock()
		p.lastAsked = time.Now()
		p.mu.Unlock()
	}
	t := s.tree
	if epoch != t.Epoch() {
		return nil, t.Epoch(), t.Seq(), false, nil
	}
	list, next, ok := t.Since(seq)
	list = modesLast(list)
	// This node's heartbeat comes last, also if the list is sent in several lines: it promises that everything before it has arrived.
	alive := schema.Time.Of(s.cfg.Node).Path
	if i := slices.IndexFunc(list, func(e symlinktree.Entry) bool { return e.Path == alive }); i >= 0 {
		heartbeat := list[i]
		list = append(slices.Delete(list, i, i+1), heartbeat)
	}
	return s.toWire(peer, append(list, s.unwritten.entries()...)), epoch, next, ok, nil
}

// modesLast moves the sync modes to the end of a list of changes, so that an old primary knows its successor before it gets
// the mode that was set for that one. In the list of a directory the names give that order.
func modesLast(list []symlinktree.Entry) []symlinktree.Entry {
	isMode := func(e symlinktree.Entry) bool { return schema.SyncMode.Row.Matches(e.Path) }
	modes := lists.Filter(list, isMode)
	if len(modes) == 0 {
		return list
	}
	return append(slices.DeleteFunc(list, isMode), modes...)
}

func (s *Set) TreeWait(ctx context.Context, peer string, epoch, seq uint64) error {
	t := s.tree
	wake, stop := t.Subscribe()
	defer stop()
	end := s.followers.streamEnd(peer)
	s.followers.sentUpTo(peer, seq) // the peer asks for what follows seq
	unwritten := s.unwritten.next()
	var idle <-chan time.Time
	for seen := seq; epoch == t.Epoch(); {
		list, next, ok := t.Since(seen)
		if !ok || slices.ContainsFunc(list, s.urgent) {
			return nil
		}
		seen = next
		if idle == nil && seen > seq {
			idle = time.After(s.cfg.Heartbeat / beatBatches)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-end:
			return transport.ErrSuperseded
		case <-idle:
			return nil
		case <-unwritten:
			return nil
		case <-wake:
		}
	}
	return nil
}

// beatBatches is how often in a Heartbeat interval the heartbeats of other nodes are passed on, if there is nothing
// else to send.
const beatBatches = 2

// urgent reports whether a change has to reach peers at once. Heartbeats of other nodes are collected, because there
// are as many as nodes.
func (s *Set) urgent(e symlinktree.Entry) bool {
	at, beat := schema.Time.Row.Match(e.Path)
	return !beat || at.Host == s.cfg.Node
}

func (s *Set) TreeLeft(peer string) { s.followers.remove(peer) }

func (s *Set) TreeDigests(context.Context, string) (root [16]byte, dirs map[string][16]byte, epoch, seq uint64, err error) {
	t := s.tree
	seq = t.Seq() // read before the digests: a peer that follows from here gets some changes twice, but misses none
	return t.RootDigest(), t.DirDigests(), t.Epoch(), seq, nil
}

func (s *Set) TreeDirs(_ context.Context, peer string, dirs []string) ([]transport.TreeEntry, error) {
	var list []symlinktree.Entry
	sent := make(map[string]bool) // so that the reply is not larger than the tree
	for _, d := range dirs {
		if !sent[d] {
			list, sent[d] = append(list, s.tree.Dir(d)...), true
		}
	}
	return s.toWire(peer, list), nil
}

// toWire returns the entries that a peer may see and would take from this node, with their signatures.
func (s *Set) toWire(peer string, list []symlinktree.Entry) []transport.TreeEntry {
	links := s.tree.Snapshot()
	node := s.cfg.Node
	backup := trust.IsBackup(links, node)
	revoked := schema.Key.Of(peer).Get(links).Revoked
	if backup || revoked {
		list = slices.DeleteFunc(list, func(e symlinktree.Entry) bool {
			at := schema.Find(e.Path)
			if backup && !trust.MaySend(links, node, trust.Backup, e, at) {
				return true
			}
			return revoked && !trust.RevokedMaySee(node, peer, e, at)
		})
	}
	return s.signatures.Attach(s.id, list)
}
