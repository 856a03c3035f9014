package peers

import (
	"context"
	"slices"
	"time"

	"mars/internal/schema"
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
	// This node's heartbeat comes last, also if the list is sent in several lines: it promises that everything before it has arrived.
	alive := schema.Time.Of(s.cfg.Node).Path
	if i := slices.IndexFunc(list, func(e symlinktree.Entry) bool { return e.Path == alive }); i >= 0 {
		heartbeat := list[i]
		list = append(slices.Delete(list, i, i+1), heartbeat)
	}
	return append(toWire(list), s.unwritten.entries()...), epoch, next, ok, nil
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
		if seen = next; idle == nil && seen > seq {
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
	at, beat := schema.Time.Match(e.Path)
	return !beat || at.Host == s.cfg.Node
}

func (s *Set) TreeLeft(peer string) { s.followers.remove(peer) }

func (s *Set) TreeDigests(context.Context, string) (root [16]byte, dirs map[string][16]byte, epoch, seq uint64, err error) {
	t := s.tree
	seq = t.Seq() // read before the digests: a peer that follows from here gets some changes twice, but misses none
	return t.RootDigest(), t.DirDigests(), t.Epoch(), seq, nil
}

func (s *Set) TreeDirs(_ context.Context, _ string, dirs []string) ([]transport.TreeEntry, error) {
	var out []transport.TreeEntry
	for _, d := range dirs {
		out = append(out, toWire(s.tree.Dir(d))...)
	}
	return out, nil
}

func toWire(list []symlinktree.Entry) []transport.TreeEntry {
	out := make([]transport.TreeEntry, len(list))
	for i, e := range list {
		out[i] = transport.TreeEntry{Path: e.Path, Value: e.Value, Stamp: int64(e.Stamp)}
	}
	return out
}
