package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/cluster/fullsync"
	"mars/cluster/history"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// handler answers the requests of peers. None changes a resource, because changes arrive with the tree. Hello can store
// the address of the peer, and Received notes what its copy of a log has, for which a FLUSH can wait.
type handler struct{ n *Node }

var (
	_ transport.Handler       = (*handler)(nil)
	_ transport.ReplicaReader = (*handler)(nil)
	_ transport.ZeroFinder    = (*handler)(nil)
)

func (n *Node) hello() transport.Hello {
	s := n.links()
	uuid, _ := s.Get(symlinktree.UUIDPath)
	h := transport.Hello{Node: n.cfg.Node, UUID: uuid, Epoch: n.tree.Epoch(), Seq: n.tree.Seq(), Clock: n.cfg.Now().UnixNano(), Version: Version, Listens: n.cfg.Bind}
	if e, ok := s.Entry(symlinktree.IPPath(n.cfg.Node)); ok && !e.IsDeleted() {
		h.Addr, h.AddrStamp = e.Value, int64(e.Stamp)
	}
	return h
}

// sameCluster returns an error if the peer belongs to another cluster.
func (n *Node) sameCluster(h transport.Hello) error {
	mine, _ := n.links().Get(symlinktree.UUIDPath)
	if mine == h.UUID || mine == symlinktree.AnyUUID || h.UUID == symlinktree.AnyUUID || n.merging(h.Node) || n.merged(h.UUID) {
		return nil
	}
	return fmt.Errorf("node %s belongs to cluster %s, node %s to cluster %s: two clusters are never mixed by accident", h.Node, h.UUID, n.cfg.Node, mine)
}

func (h *handler) Hello(_ context.Context, peer string, in transport.Hello) (transport.Hello, error) {
	n := h.n
	if in.Node != peer {
		return transport.Hello{}, fmt.Errorf("the certificate says %s, the greeting says %s", peer, in.Node)
	}
	if peer == n.cfg.Node {
		return transport.Hello{}, fmt.Errorf("two nodes are named %s: each needs a --node of its own", peer)
	}
	if err := n.sameCluster(in); err != nil {
		return transport.Hello{}, err
	}
	if err := n.admit(peer, in); err != nil {
		return transport.Hello{}, err
	}
	if err := n.learnAddress(in); err != nil {
		return transport.Hello{}, err
	}
	n.noteGreeting(peer, feedPos{in.Epoch, in.Seq})
	if p := n.peer(peer); p != nil {
		p.setListens(in.Listens)
	}
	n.compareClock(peer, in.Clock, greetingLimit)
	return n.helloTo(peer, in.UUID), nil
}

// learnAddress stores the address in the greeting of a node, because a node that has moved cannot be followed at its
// old one. The address of a joining node is only preliminary: its own link arrives as soon as its tree is followed.
func (n *Node) learnAddress(in transport.Hello) error {
	path := symlinktree.IPPath(in.Node)
	e, known := n.tree.Entry(path)
	switch {
	case in.Addr != "" && (!known || e.IsDeleted() && in.UUID == symlinktree.AnyUUID):
		if _, _, err := peerAddr(in.Addr); err != nil {
			return fmt.Errorf("address of node %s: %w", in.Node, err)
		}
		err := n.tree.SetAt(path, in.Addr, max(preliminaryStamp, e.Stamp+1))
		if !errors.Is(err, symlinktree.ErrStale) { // stale: the link has just arrived from another peer
			return err
		}
	case known && e.IsDeleted() && in.AddrStamp != int64(e.Stamp)+1: // else the node has refused the deletion, see keepUsedLink
		n.log.Warn("a node that has left the cluster still runs: it can read the tree, and its changes are ignored; stop it, or let it join again with an empty root", keyPeer, in.Node, keyAddr, in.Addr)
	case in.Addr != "" && in.AddrStamp > int64(e.Stamp):
		n.merge(in.Node, []transport.TreeEntry{{Path: path, Value: in.Addr, Stamp: in.AddrStamp}})
	}
	return nil
}

// preliminaryStamp is a stamp that is older than that of every real link.
const preliminaryStamp = symlinktree.Stamp(1e9)

func (h *handler) TreeSince(_ context.Context, peer string, epoch, seq uint64) ([]transport.TreeEntry, uint64, uint64, bool, error) {
	if p := h.n.peer(peer); p != nil {
		p.mu.Lock()
		p.lastAsked = time.Now()
		p.mu.Unlock()
	}
	t := h.n.tree
	if epoch != t.Epoch() {
		return nil, t.Epoch(), t.Seq(), false, nil
	}
	list, next, ok := t.Since(seq)
	// The own heartbeat comes last, also if the list is sent in several lines: it promises that everything before it has arrived.
	alive := symlinktree.ActualPath(h.n.cfg.Node, "time")
	if i := slices.IndexFunc(list, func(e symlinktree.Entry) bool { return e.Path == alive }); i >= 0 {
		heartbeat := list[i]
		list = append(slices.Delete(list, i, i+1), heartbeat)
	}
	return append(toWire(list), h.n.unwritten.entries()...), epoch, next, ok, nil
}

func (h *handler) TreeWait(ctx context.Context, peer string, epoch, seq uint64) error {
	t := h.n.tree
	wake, stop := t.Subscribe()
	defer stop()
	end := h.n.followers.streamEnd(peer)
	h.n.followers.sentUpTo(peer, seq) // the peer asks for what follows seq
	unwritten := h.n.unwritten.next()
	var idle <-chan time.Time
	for seen := seq; epoch == t.Epoch(); {
		list, next, ok := t.Since(seen)
		if !ok || slices.ContainsFunc(list, h.n.urgent) {
			return nil
		}
		if seen = next; idle == nil && seen > seq {
			idle = time.After(h.n.cfg.Heartbeat / beatBatches)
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
func (n *Node) urgent(e symlinktree.Entry) bool {
	host, beat := strings.CutPrefix(e.Path, "actual-")
	host, beat2 := strings.CutSuffix(host, "/time")
	return !beat || !beat2 || host == n.cfg.Node
}

func (h *handler) TreeLeft(peer string) { h.n.followers.remove(peer) }

func (h *handler) TreeDigests(context.Context, string) (root [16]byte, dirs map[string][16]byte, epoch, seq uint64, err error) {
	t := h.n.tree
	seq = t.Seq() // read before the digests: a peer that follows from here gets some changes twice, but misses none
	return t.RootDigest(), t.DirDigests(), t.Epoch(), seq, nil
}

func (h *handler) TreeDirs(_ context.Context, _ string, dirs []string) ([]transport.TreeEntry, error) {
	var out []transport.TreeEntry
	for _, d := range dirs {
		out = append(out, toWire(h.n.tree.Dir(d))...)
	}
	return out, nil
}

func (h *handler) Nudge(_ context.Context, peer string) error {
	h.n.answerNudge()
	if p := h.n.peer(peer); p != nil {
		p.nudge()
	}
	return nil
}

func (h *handler) OpenLog(_ context.Context, peer, resource, log string) (transport.LogSource, error) {
	w, err := h.resource(resource)
	if err != nil {
		return nil, err
	}
	name, err := logfile.ParseName(log)
	if err != nil {
		return nil, err
	}
	return w.openLog(name)
}

// resource returns the worker of a resource. A starting node may not have it yet: then the peer has to ask again.
func (h *handler) resource(name string) (*worker, error) {
	if err := symlinktree.ValidName(name); err != nil {
		return nil, err
	}
	w := h.n.worker(symlinktree.Resource(name))
	if w == nil {
		if _, member := h.n.tree.Get(symlinktree.Resource(name).DataPath(h.n.cfg.Node)); member {
			return nil, fmt.Errorf("resource %s is not open on %s: %w", name, h.n.cfg.Node, transport.ErrBusy)
		}
		return nil, fmt.Errorf("resource %s is not on %s: %w", name, h.n.cfg.Node, fs.ErrNotExist)
	}
	return w, nil
}

func (h *handler) ReadRange(ctx context.Context, _, resource string, off int64, p []byte) (transport.Position, error) {
	w, err := h.resource(resource)
	if err != nil {
		return transport.Position{}, err
	}
	return w.sync.ReadRange(ctx, p, off)
}

func (h *handler) ReadReplica(ctx context.Context, _, resource string, off int64, p []byte, since transport.Position) (transport.Position, error) {
	w, err := h.resource(resource)
	if err != nil {
		return transport.Position{}, err
	}
	at, err := fullsync.Position(since)
	if err != nil {
		return transport.Position{}, err
	}
	return w.sync.ReadReplica(ctx, p, off, at)
}

func (h *handler) Digests(ctx context.Context, _, resource string, key []byte, off, length, chunk int64) ([][32]byte, transport.Position, error) {
	w, err := h.resource(resource)
	if err != nil {
		return nil, transport.Position{}, err
	}
	return w.sync.Digests(ctx, key, off, length, chunk)
}

func (h *handler) Zeros(ctx context.Context, _, resource string, off, length int64) (int64, transport.Position, error) {
	w, err := h.resource(resource)
	if err != nil {
		return 0, transport.Position{}, err
	}
	return w.sync.Zeros(ctx, off, length)
}

func (h *handler) Changes(ctx context.Context, _, resource string, size int64, since transport.Position) ([]byte, error) {
	w, err := h.resource(resource)
	if err != nil {
		return nil, err
	}
	base, err := fullsync.Position(since)
	if err != nil {
		return nil, err
	}
	return w.sync.Changes(ctx, size, base)
}

func toWire(list []symlinktree.Entry) []transport.TreeEntry {
	out := make([]transport.TreeEntry, len(list))
	for i, e := range list {
		out[i] = transport.TreeEntry{Path: e.Path, Value: e.Value, Stamp: int64(e.Stamp)}
	}
	return out
}

// merge merges a peer's entries into the tree. Malformed ones are logged and left out (P13). ahead is the newest stamp
// of a link about the primary that is too far in the future for the clock of this node; 0: there is none.
func (n *Node) merge(from string, list []transport.TreeEntry) (ahead symlinktree.Stamp) {
	if len(list) == 0 {
		return 0
	}
	n.applyResourceDeletions(from, list)
	limit := n.tree.Clock().Limit()
	entries := make([]symlinktree.Entry, 0, len(list))
	for _, e := range list {
		if s := symlinktree.Stamp(e.Stamp); s > limit && concernsPrimary(e) {
			ahead = max(ahead, s)
		}
		if n.stillNeeded(e) {
			n.log.Warn("not deleting a logfile that this node still needs", keyPeer, from, keyPath, e.Path)
			n.refusedDeletions.add(from, e.Path)
			continue
		}
		news := symlinktree.Entry{Path: e.Path, Value: e.Value, Stamp: symlinktree.Stamp(e.Stamp)}
		if news.Path == symlinktree.UUIDPath {
			news = n.keepUUID(news)
		} else {
			news = n.keepUsedLink(from, news)
		}
		if n.contradictsOpenDisk(from, news) {
			n.overrule(from, news)
			continue
		}
		news = n.keepPosition(from, news)
		n.noticeLostLog(from, news)
		if err := n.noteMembershipFromPeer(news); err != nil {
			n.log.Error("cannot take a membership of this node over", keyPeer, from, keyPath, e.Path, keyErr, err)
			n.noteUnstored(from, err)
			continue
		}
		entries = append(entries, news)
	}
	if _, err := n.tree.Merge(from, entries); err != nil {
		n.noteUnstored(from, err)
		if n.unwritten.fault().Text == "" { // else the cause is in the log already
			n.log.Error("links of peer refused", keyPeer, from, keyErr, err)
		}
	}
	return ahead
}

// keepUUID returns the entry to merge for the uuid of a peer. A peer whose root was emptied under its marsd has none:
// it gets the present one back.
func (n *Node) keepUUID(news symlinktree.Entry) symlinktree.Entry {
	named := func(e symlinktree.Entry) bool {
		return e.Value != "" && e.Value != symlinktree.AnyUUID && !e.IsDeleted()
	}
	mine, _ := n.tree.Entry(symlinktree.UUIDPath)
	if named(mine) && !named(news) && news.Stamp > mine.Stamp {
		news.Value = mine.Value
		news.Stamp++
	}
	return news
}

// concernsPrimary reports whether a link tells which node is or becomes primary. Only such a link prevents a member
// from becoming primary while the clocks are too far apart.
func concernsPrimary(e transport.TreeEntry) bool {
	name := filepath.Base(e.Path)
	return name == "primary" || name == "is-primary" && symlinktree.Switch(e.Value)
}

// stillNeeded reports whether a deletion concerns a log at or after this node's replay position. The peer has decided
// it without knowing that position (P8).
func (n *Node) stillNeeded(e transport.TreeEntry) bool {
	if e.Value != symlinktree.Deleted || !strings.HasPrefix(e.Path, "resource-") {
		return false
	}
	dir, name, _ := strings.Cut(e.Path, "/")
	log, err := logfile.ParseName(name)
	if err != nil {
		return false
	}
	r := symlinktree.Resource(strings.TrimPrefix(dir, "resource-"))
	if _, member := n.tree.Get(r.DataPath(n.cfg.Node)); !member {
		return false
	}
	v, _ := n.tree.Get(r.ReplayPath(n.cfg.Node))
	if w := n.worker(r); w != nil {
		v = w.Get(r.ReplayPath(n.cfg.Node)) // also if the link was broken by hand
	}
	pos, err := symlinktree.ParseReplay(v)
	if err != nil {
		return false
	}
	if log.Seq <= pos.Seq || log.Host == n.cfg.Node {
		return log.Seq >= pos.Seq && (log.Host == n.cfg.Node || log.Host == pos.Origin)
	}
	// A later log of another node is needed if it is here, or if it follows the present one. The deletion of a log of a
	// branch that was given up must not be refused for ever: the trees would never become equal.
	st, err := n.cfg.FS.Lstat(filepath.Join(n.cfg.Root, e.Path))
	return err == nil && st.Mode().IsRegular() ||
		history.Read(n.tree.Snapshot(), r).Follows(logfile.Name{Seq: pos.Seq, Host: pos.Origin}, log)
}
