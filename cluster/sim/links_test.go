package sim

import (
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/logfile"
	"mars/symlinktree"
)

// links checks the trees. On no node a link may return to an older value or disappear, and at the end every node has
// the newest value that any node has shown.
type links struct {
	w    *world
	mu   sync.Mutex // two nodes can lose their power at the same moment
	seen map[*node]map[string]symlinktree.Entry
	last map[*node]*symlinktree.Snapshot
	life map[*node]*incarnation // in which it was last looked at
	// inherited are the links of other nodes that a node had at its start. A crash may have taken their proofs, and then
	// the value of their author replaces them.
	inherited map[*node]map[symlinktree.Entry]bool
	// purged: tombstones were deleted on all nodes, so that older links can return.
	purged bool
	rogue  *node // its tree is not checked

	forgedEnds map[string]bool // see noteForgedEnd
}

// ignore ends the checks of the tree of a node.
func (l *links) ignore(n *node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rogue = n
	delete(l.seen, n)
}

// forget allows tombstones to disappear from now on. It first looks at the trees, because a link would count as lost
// if its tombstone came and went between two looks.
func (l *links) forget() {
	for _, n := range l.w.nodes {
		if s := n.snapshot(); s != nil && n != l.rogue {
			l.look(n, s, "before a purge")
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.purged = true
}

func newLinks(w *world) *links {
	return &links{w: w, seen: map[*node]map[string]symlinktree.Entry{}, last: map[*node]*symlinktree.Snapshot{},
		life: map[*node]*incarnation{}, inherited: map[*node]map[symlinktree.Entry]bool{}}
}

// newer repeats the order of the merge: by stamp, then by value.
func newer(a, b symlinktree.Entry) bool {
	return a.Stamp > b.Stamp || (a.Stamp == b.Stamp && a.Value > b.Value)
}

// look compares the tree of a running node with its earlier links.
func (l *links) look(n *node, s *symlinktree.Snapshot, when string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen[n] == nil {
		l.seen[n] = map[string]symlinktree.Entry{}
	}
	seen, last := l.seen[n], l.last[n]
	if inc := n.life(); inc != l.life[n] {
		l.inherit(n, s)
		l.life[n] = inc
	}
	if last == nil { // an inherited link can disappear before the first look, too
		maps.DeleteFunc(seen, func(path string, e symlinktree.Entry) bool {
			_, here := s.Entry(path)
			return !here && l.inherited[n][e]
		})
	}
	for _, dir := range s.AllDirs() {
		if last != nil && s.Same(last, dir) {
			continue
		}
		here := map[string]bool{}
		for _, e := range s.Dir(dir) {
			if !symlinktree.Replicated(e.Path) {
				continue
			}
			here[e.Path] = true
			if old, ok := seen[e.Path]; ok && newer(old, e) && !(l.purged && old.IsDeleted()) && !l.inherited[n][old] {
				l.w.violation("link-lost", "%s, %s: %s returned from %q @%v to %q @%v", n.name, when, e.Path, old.Value, old.Stamp, e.Value, e.Stamp)
			}
			seen[e.Path] = e
		}
		if last == nil {
			continue
		}
		for _, e := range last.Dir(dir) {
			if symlinktree.Replicated(e.Path) && !here[e.Path] && (l.mayVanish(e) || l.inherited[n][e]) {
				delete(seen, e.Path)
			} else if symlinktree.Replicated(e.Path) && !here[e.Path] {
				l.w.violation("link-lost", "%s, %s: %s -> %q @%v has disappeared", n.name, when, e.Path, e.Value, e.Stamp)
			}
		}
	}
	l.last[n] = s
}

// noteForgedEnd records that a rogue node has deleted a log. A member that needs the log fetches it over the tombstone.
func (l *links) noteForgedEnd(path string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.forgedEnds == nil {
		l.forgedEnds = map[string]bool{}
	}
	l.forgedEnds[path] = true
}

// mayVanish reports whether e is a tombstone that no node has to keep.
func (l *links) mayVanish(e symlinktree.Entry) bool {
	return e.IsDeleted() && (l.purged || l.forgedEnds[e.Path])
}

// inherit notes the links of other nodes that n has after a start.
func (l *links) inherit(n *node, s *symlinktree.Snapshot) {
	list := slices.Collect(maps.Values(l.seen[n]))
	for _, dir := range s.AllDirs() {
		list = append(list, s.Dir(dir)...)
	}
	l.inherited[n] = map[symlinktree.Entry]bool{}
	for _, e := range list {
		if author := trust.Author(e, schema.Find(e.Path)); author != "" && author != n.name {
			l.inherited[n][e] = true
		}
	}
}

// reset replaces the earlier links of a node by those that a power cut has left.
func (l *links) reset(n *node, s *symlinktree.Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen[n], l.last[n] = map[string]symlinktree.Entry{}, nil
	for _, dir := range s.AllDirs() {
		for _, e := range s.Dir(dir) {
			if symlinktree.Replicated(e.Path) {
				l.seen[n][e.Path] = e
			}
		}
	}
	l.inherit(n, s) // it can be corrected before the first look
}

// volatile reports whether a link changes permanently.
func volatile(path string) bool { return strings.HasSuffix(path, "/time") }

// mayLack reports whether node n, which has an older link or none, may lack e. none is true for an older
// tombstone, too. The digests of trees do not cover tombstones, and a tombstone has no effect where the link or logfile
// does not exist.
func mayLack(n *node, e symlinktree.Entry, none bool) bool {
	if !e.IsDeleted() || !strings.Contains(e.Path, "/log-") {
		return e.IsDeleted() && none
	}
	if st, err := n.files().Lstat(root + "/" + e.Path); errors.Is(err, fs.ErrNotExist) || (err == nil && !st.Mode().IsRegular()) {
		return true // the logfile is gone, by whichever tombstone
	}
	// A log with a later number is kept until replay has passed it, although it may belong to an abandoned branch.
	log, err := logfile.ParseName(path.Base(e.Path))
	rep, rerr := value.ParseReplay(n.get(schema.Replay.Of(res, n.name).Path))
	return err == nil && rerr == nil && log.Seq > rep.Seq && log.Host != n.name
}

// difference returns a link in which two trees differ, or which all have lost; "" if there is none.
func (l *links) difference() string {
	best := map[string]symlinktree.Entry{}
	for _, seen := range l.seen {
		for p, e := range seen {
			if b, ok := best[p]; !volatile(p) && (!ok || newer(e, b)) && !l.mayVanish(e) {
				best[p] = e
			}
		}
	}
	for _, n := range l.w.nodes {
		s := n.snapshot()
		if s == nil {
			return n.name + " does not run"
		}
		if n == l.rogue {
			continue
		}
		for p, e := range best {
			if have, ok := s.Entry(p); (!ok || newer(e, have)) && !mayLack(n, e, !ok || have.IsDeleted()) {
				return n.name + " has " + p + " -> " + have.Value + " @" + have.Stamp.String() + ", another node had " + e.Value + " @" + e.Stamp.String()
			}
		}
	}
	return ""
}
