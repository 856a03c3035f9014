package symlinktree

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"
	"sync/atomic"

	"mars/symlinktree/internal/sorted"
)

// newer is the rule for merging: the greater stamp wins, and then the greater value, so that all nodes choose the same
// entry in whatever order entries arrive.
func newer(a, b Entry) bool {
	return a.Stamp > b.Stamp || (a.Stamp == b.Stamp && a.Value > b.Value)
}

// node is a directory in memory. It is immutable: a change copies the nodes from the root to the directory and shares
// all others. So a snapshot is one pointer.
type node struct {
	path  string             // "" is the root
	links sorted.List[Entry] // tombstones included
	subs  sorted.List[*node]

	lazy *lazyDir // not nil: the directory is read when it is needed, and links and subs are not used

	ownDigest   atomic.Pointer[digest] // digest of the live replicated links in this directory, or nil
	totalDigest atomic.Pointer[digest] // digest of this directory and all below it, or nil
}

// Key implements sorted.Item.
func (n *node) Key() string { return n.path }

type digest struct {
	sum  [16]byte
	live bool // there is at least one such link
}

// find returns the directory with its links; nil if it is not known.
func (n *node) find(dir string) *node {
	n = n.lookup(dir)
	if n == nil {
		return nil
	}
	return n.read()
}

// lookup is find, but does not read a directory that has not been read.
func (n *node) lookup(dir string) *node {
	for n.path != dir {
		sub, ok := sorted.Get(n.read().subs, nextDir(n.path, dir))
		if !ok {
			return nil
		}
		n = sub
	}
	return n
}

// nextDir returns the directory one level below `at` on the path to dir.
func nextDir(at, dir string) string {
	from := 0
	if at != "" {
		from = len(at) + 1
	}
	if i := strings.IndexByte(dir[from:], '/'); i >= 0 {
		return dir[:from+i]
	}
	return dir
}

func (n *node) entry(path string) (Entry, bool) {
	dir, _ := splitPath(path)
	d := n.lookup(dir)
	switch {
	case d == nil:
		return Entry{}, false
	case d.lazy != nil:
		return d.lazy.entry(path)
	}
	return sorted.Get(d.links, path)
}

// update returns a tree in which edit has replaced dir. It adds missing directories.
func (n *node) update(dir string, edit func(*node) *node) *node {
	if n.path == dir {
		return edit(n)
	}
	n = n.read()
	next := nextDir(n.path, dir)
	child, ok := sorted.Get(n.subs, next)
	if !ok {
		child = &node{path: next}
	}
	return &node{path: n.path, links: n.links, subs: sorted.With(n.subs, child.update(dir, edit))}
}

// without returns a tree without dir.
func (n *node) without(dir string) *node {
	if n.lookup(dir) == nil {
		return n
	}
	parent, _ := splitPath(dir)
	return n.update(parent, func(p *node) *node {
		p = p.read()
		return &node{path: p.path, links: p.links, subs: sorted.Without(p.subs, dir)}
	})
}

// hasLive reports whether there is a live link in n or below it.
func (n *node) hasLive() (live bool) {
	n.walk(func(n *node) {
		for e := range sorted.All(n.links) {
			live = live || !e.IsDeleted()
		}
	})
	return live
}

// change is a change of the memory: a new entry, or a path to remove.
type change struct {
	Entry
	forget    bool
	localOnly bool // Since does not report it to peers
}

// apply returns the tree after the changes. Later changes replace earlier ones of the same path.
func (n *node) apply(list []change) *node {
	byDir := make(map[string][]change)
	for _, c := range list {
		dir, _ := splitPath(c.Path)
		byDir[dir] = append(byDir[dir], c)
	}
	for dir, group := range byDir {
		n = n.update(dir, func(d *node) *node {
			if unread := d.lazy.withUnread(group); unread != nil {
				return unread
			}
			d = d.read()
			links := d.links
			for _, c := range group {
				if c.forget {
					links = sorted.Without(links, c.Path)
				} else {
					links = sorted.With(links, c.Entry)
				}
			}
			return &node{path: d.path, links: links, subs: d.subs}
		})
	}
	return n
}

// digest returns the digest of the live replicated links in the directory itself.
func (n *node) digest() digest {
	if d := n.ownDigest.Load(); d != nil {
		return *d
	}
	var d digest
	h, buf := sha256.New(), make([]byte, 0, 256)
	if c := dirClass(n.path); c == classRoot || c == classResource || c == classShared {
		for e := range sorted.All(n.links) {
			if !e.IsDeleted() && Replicated(e.Path) {
				d.live = true
				buf = appendString(appendString(buf[:0], e.Path), e.Value)
				h.Write(binary.LittleEndian.AppendUint64(buf, uint64(e.Stamp)))
			}
		}
	}
	if d.live {
		copy(d.sum[:], h.Sum(nil))
	}
	n.ownDigest.Store(&d)
	return d
}

// total returns the digest of the directory and all below it.
func (n *node) total() digest {
	if d := n.totalDigest.Load(); d != nil {
		return *d
	}
	d := n.digest()
	h, buf := sha256.New(), make([]byte, 0, 256)
	h.Write(d.sum[:])
	for s := range sorted.All(n.subs) {
		if sd := s.read().total(); sd.live {
			d.live = true
			h.Write(append(appendString(buf, s.path), sd.sum[:]...))
		}
	}
	if d.live {
		copy(d.sum[:], h.Sum(nil))
	}
	n.totalDigest.Store(&d)
	return d
}

// appendString appends the length of s, and s.
func appendString(b []byte, s string) []byte {
	return append(binary.LittleEndian.AppendUint64(b, uint64(len(s))), s...)
}

// Snapshot is the tree at one point in time. It never changes and may be read by any number of goroutines.
type Snapshot struct{ top *node }

// Get returns the value of a live link; "", false for a tombstone or a missing link.
func (s *Snapshot) Get(path string) (value string, ok bool) {
	e, ok := s.top.entry(path)
	if !ok || e.IsDeleted() {
		return "", false
	}
	return e.Value, true
}

// Entry returns the link with its stamp, tombstones included.
func (s *Snapshot) Entry(path string) (Entry, bool) { return s.top.entry(path) }

// List returns the live links directly in dir ("" is the root), sorted.
func (s *Snapshot) List(dir string) []Entry {
	return s.filter(dir, func(e Entry) bool { return !e.IsDeleted() })
}

// ListPrefix returns the live links directly in dir whose names begin with prefix, sorted. Its cost does not depend on
// the number of other links.
func (s *Snapshot) ListPrefix(dir, prefix string) (out []Entry) {
	if d := s.top.find(dir); d != nil {
		first := joinPath(dir, prefix)
		for e := range sorted.From(d.links, first) {
			if !strings.HasPrefix(e.Path, first) {
				break
			}
			if !e.IsDeleted() {
				out = append(out, e)
			}
		}
	}
	return out
}

// Parsed calls parse for the links directly in dir, tombstones included, part by part, and returns the results.
// Snapshots share unchanged parts with their results, so the cost hardly depends on the number of links. parse must be
// a pure function, and the only one with result type T.
func Parsed[T any](s *Snapshot, dir string, parse func([]Entry) T) []T {
	d := s.top.find(dir)
	if d == nil {
		return nil
	}
	return sorted.Parsed(d.links, parse)
}

// Dirs returns the names of the directories directly in dir, sorted.
func (s *Snapshot) Dirs(dir string) []string {
	d := s.top.find(dir)
	if d == nil {
		return nil
	}
	names := make([]string, 0, sorted.Len(d.subs))
	for sub := range sorted.All(d.subs) {
		_, name := splitPath(sub.path)
		names = append(names, name)
	}
	return names
}

// Dir returns the replicated links directly in dir, tombstones included, sorted.
func (s *Snapshot) Dir(dir string) []Entry {
	return s.filter(dir, func(e Entry) bool { return Replicated(e.Path) })
}

func (s *Snapshot) filter(dir string, keep func(Entry) bool) []Entry {
	d := s.top.find(dir)
	if d == nil {
		return nil
	}
	out := make([]Entry, 0, sorted.Len(d.links))
	for e := range sorted.All(d.links) {
		if keep(e) {
			out = append(out, e)
		}
	}
	return out
}

// RootDigest is equal on two nodes if and only if their DirDigests are. It covers path, value and stamp of live
// replicated links, but no tombstones.
func (s *Snapshot) RootDigest() [16]byte { return s.top.total().sum }

// DirDigests returns a digest for each directory with a live replicated link. The key of the root is "".
func (s *Snapshot) DirDigests() map[string][16]byte {
	out := make(map[string][16]byte)
	s.top.walk(func(n *node) {
		if d := n.digest(); d.live {
			out[n.path] = d.sum
		}
	})
	return out
}

// Changed returns the replicated links directly in dir that may differ from those in other, as they are in s and in
// other. Both lists are sorted.
func (s *Snapshot) Changed(other *Snapshot, dir string) (now, before []Entry) {
	var a, b sorted.List[Entry]
	if d := s.top.find(dir); d != nil {
		a = d.links
	}
	if d := other.top.find(dir); d != nil {
		b = d.links
	}
	local := func(e Entry) bool { return !Replicated(e.Path) }
	return slices.DeleteFunc(sorted.Unshared(a, b), local), slices.DeleteFunc(sorted.Unshared(b, a), local)
}

// Same reports whether the links directly in dir are known to be the same in other, without comparing them. If it
// returns false, they may still be equal.
func (s *Snapshot) Same(other *Snapshot, dir string) bool {
	a, b := s.top.find(dir), other.top.find(dir)
	return a == b || (a != nil && b != nil && sorted.Same(a.links, b.links))
}

// With returns a snapshot with the entries of put, and without the links of hide. The tree is not changed.
func (s *Snapshot) With(put []Entry, hide []string) *Snapshot {
	list := make([]change, 0, len(put)+len(hide))
	for _, e := range put {
		list = append(list, change{Entry: e})
	}
	for _, path := range hide {
		list = append(list, change{Entry: Entry{Path: path}, forget: true})
	}
	return &Snapshot{top: s.top.apply(list)}
}

// AllDirs returns every known directory, parents first.
func (s *Snapshot) AllDirs() []string {
	var out []string
	s.top.walk(func(n *node) { out = append(out, n.path) })
	return out
}

func (n *node) walk(f func(*node)) {
	n = n.read()
	f(n)
	for s := range sorted.All(n.subs) {
		s.walk(f)
	}
}

// Len returns the number of entries in a directory, tombstones included.
func (s *Snapshot) Len(dir string) int {
	if d := s.top.find(dir); d != nil {
		return sorted.Len(d.links)
	}
	return 0
}

// Total returns the number of entries in the tree, tombstones included.
func (s *Snapshot) Total() (count int) {
	s.top.walk(func(n *node) { count += sorted.Len(n.links) })
	return count
}
