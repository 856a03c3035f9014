package admission

import (
	"log/slog"
	"slices"
	"sync"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
	"mars/transport"
)

// The code in signing*.go lets a node trust links that reach it through a relay. It signs the links of this node, and
// keeps the signatures of other nodes so that it can pass their links on. One signature covers the links that are sent
// together.
//
// # Guarantees
//
// A signature from a relay is kept only after it was checked, unless the key of its author is not known yet.
//
// # Non-guarantees
//
// Signatures are stored within a second after their links, so a link can lack its signature after a crash. Peers then
// get the last signed value, and this node asks them for the missing signature (DirsWithout).

// KeysConfig is what a Keeper needs of its node.
type KeysConfig struct {
	Node string
	FS   vfs.FS
	Log  *slog.Logger
	Tree *symlinktree.Tree
}

// Keys remembers the newest signed entry of each link, because peers accept a relayed link only with the signature of
// its author. Its methods may be called concurrently.
type Keys struct {
	cfg        KeysConfig
	file       file
	signatures signatures

	mu     sync.Mutex
	signed map[string]signedEntry // by path
	queue  []signedEntry          // not stored yet
}

// signedEntry is an entry with its signature.
type signedEntry struct {
	transport.TreeEntry
	key string // the key that has made the signature; "" if no key was pinned when it arrived

	// before is the entry that this one has replaced. A signature is kept before its entry is merged, so the tree can
	// still have the older entry.
	before transport.TreeEntry
}

// OpenKeys returns a Keeper with the stored signatures. Run stores new ones.
func OpenKeys(cfg KeysConfig) *Keys {
	k := &Keys{cfg: cfg, signed: make(map[string]signedEntry)}
	k.load()
	return k
}

// KeyEntryOf returns the link that an entry on the wire stands for.
func KeyEntryOf(e transport.TreeEntry) symlinktree.Entry {
	return symlinktree.Entry{Path: e.Path, Value: e.Value, Stamp: symlinktree.Stamp(e.Stamp)}
}

// Attach returns entries with their signatures, for a peer. It signs those of this node.
func (k *Keys) Attach(id *transport.Identity, list []symlinktree.Entry) []transport.TreeEntry {
	out := make([]transport.TreeEntry, 0, len(list))
	var own []int // indexes in out
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, e := range list {
		p, has := k.signed[e.Path]
		switch {
		case has && KeyEntryOf(p.TreeEntry) == e:
			out = append(out, p.TreeEntry)
			continue
		case has && KeyEntryOf(p.before) == e:
			out = append(out, p.before)
			continue
		case trust.Author(e, schema.Find(e.Path)) == k.cfg.Node:
			own = append(own, len(out))
		case has && !e.IsDeleted() && p.Stamp < int64(e.Stamp):
			out = append(out, p.TreeEntry) // the peer may refuse e
		}
		out = append(out, transport.TreeEntry{Path: e.Path, Value: e.Value, Stamp: int64(e.Stamp)})
	}
	for some := range slices.Chunk(own, transport.MaxProven) {
		entries := make([]transport.TreeEntry, len(some))
		for i, at := range some {
			entries[i] = out[at]
		}
		signed := id.Prove(entries)
		for _, at := range some {
			out[at].Proof = signed
			k.signed[out[at].Path] = signedEntry{TreeEntry: out[at]}
		}
	}
	return out
}

// Check reports whether author has written an entry that sender has sent, and keeps its signature. If both are the same
// node, the connection proves that.
func (k *Keys) Check(sender, author string, e transport.TreeEntry) bool {
	key, direct := schema.Key.Of(author).Get(k.cfg.Tree).Key, author == sender
	k.mu.Lock()
	was := k.signed[e.Path]
	k.mu.Unlock()
	switch {
	case key != "" && was.key == key && KeyEntryOf(was.TreeEntry) == KeyEntryOf(e):
		return true
	case !e.Proof.Covers(e):
		return direct
	case !direct && key != "" && !k.signatures.valid(e.Proof, key):
		return false
	case author != k.cfg.Node:
		k.keep(signedEntry{TreeEntry: e, key: key})
	}
	return direct || key != ""
}

// keep notes a signature, unless a newer entry has one by the same key.
func (k *Keys) keep(p signedEntry) {
	k.mu.Lock()
	defer k.mu.Unlock()
	was, has := k.signed[p.Path]
	if has && was.key == p.key && was.Stamp >= p.Stamp {
		return
	}
	p.before = was.TreeEntry
	k.signed[p.Path] = p
	if !schema.Time.Row.Matches(p.Path) { // an idle node writes nothing
		k.enqueue(p)
	}
}

// Newest returns the newest entry of a link that has a signature.
func (k *Keys) Newest(path string) symlinktree.Entry {
	k.mu.Lock()
	defer k.mu.Unlock()
	return KeyEntryOf(k.signed[path].TreeEntry)
}

// DirsWithout returns the directories in which a link lacks a signature by the key of its author. Authors without a key
// do not count.
func (k *Keys) DirsWithout(s *symlinktree.Snapshot) []string {
	lacks := func(e symlinktree.Entry) bool {
		author := trust.Author(e, schema.Find(e.Path))
		if author == "" || author == k.cfg.Node || !trust.CanSign(s, author) || schema.Time.Row.Matches(e.Path) {
			return false
		}
		k.mu.Lock()
		p := k.signed[e.Path]
		k.mu.Unlock()
		return KeyEntryOf(p.TreeEntry) != e || p.key != schema.Key.Of(author).Get(s).Key
	}
	return slices.DeleteFunc(s.AllDirs(), func(dir string) bool { return !slices.ContainsFunc(s.Dir(dir), lacks) })
}
