package historytest

import (
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"mars/symlinktree"
)

// Tree is a symlink tree in memory that keeps all former values of each link.
type Tree struct {
	links map[string][]symlinktree.Entry
	now   symlinktree.Stamp
}

func newTree() *Tree { return &Tree{links: make(map[string][]symlinktree.Entry)} }

func (t *Tree) set(name, value string) {
	t.now++
	p := Resource.Dir() + "/" + name
	t.links[p] = append(t.links[p], symlinktree.Entry{Path: p, Value: value, Stamp: t.now})
}

func (t *Tree) delete(name string) { t.set(name, symlinktree.Deleted) }

// Entry returns the last value of a link, which can be a tombstone.
func (t *Tree) Entry(path string) (symlinktree.Entry, bool) {
	list := t.links[path]
	if len(list) == 0 {
		return symlinktree.Entry{}, false
	}
	return list[len(list)-1], true
}

// Get returns the value of a link that exists.
func (t *Tree) Get(path string) (string, bool) {
	e, ok := t.Entry(path)
	if !ok || e.IsDeleted() {
		return "", false
	}
	return e.Value, true
}

// List returns the links directly in dir, sorted.
func (t *Tree) List(dir string) (list []symlinktree.Entry) {
	for _, p := range slices.Sorted(maps.Keys(t.links)) {
		if _, ok := t.Get(p); ok && path.Dir(p) == dir {
			e, _ := t.Entry(p)
			list = append(list, e)
		}
	}
	return list
}

// Dirs returns the directories directly in dir, sorted.
func (t *Tree) Dirs(dir string) (list []string) {
	for p := range t.links {
		if rest, ok := strings.CutPrefix(p, dir+"/"); ok || dir == "" {
			if dir == "" {
				rest = p
			}
			if sub, _, below := strings.Cut(rest, "/"); below && !slices.Contains(list, sub) {
				list = append(list, sub)
			}
		}
	}
	slices.Sort(list)
	return list
}

// Arrival is the tree as seen by a node to which links arrive late.
type Arrival struct {
	*Tree
	full    *Tree
	inOrder bool
}

// Since returns the tree as it was at the time mark. More lets later links arrive, in any order. If inOrder is set,
// links of one host arrive in the order in which it wrote them.
func (t *Tree) Since(mark symlinktree.Stamp, inOrder bool) *Arrival {
	a := &Arrival{Tree: newTree(), full: t, inOrder: inOrder}
	for p := range t.links {
		a.upTo(p, mark)
	}
	return a
}

func (a *Arrival) upTo(path string, mark symlinktree.Stamp) {
	for _, e := range a.full.links[path][len(a.links[path]):] {
		if e.Stamp <= mark {
			a.links[path] = append(a.links[path], e)
		}
	}
}

// writer returns the host that writes a link.
func writer(path string) string { return path[strings.LastIndexByte(path, '-')+1:] }

// More lets one newer value of a random link arrive. It may skip older values of that link. false: everything has
// arrived.
func (a *Arrival) More(rng *rand.Rand) bool {
	var open []symlinktree.Entry
	for _, p := range slices.Sorted(maps.Keys(a.full.links)) {
		open = append(open, a.full.links[p][len(a.links[p]):]...)
	}
	if len(open) == 0 {
		return false
	}
	received := open[rng.IntN(len(open))]
	a.upTo(received.Path, received.Stamp)
	if a.inOrder {
		for p := range a.full.links {
			if writer(p) == writer(received.Path) {
				a.upTo(p, received.Stamp)
			}
		}
	}
	return true
}

// All returns the last value of each link, tombstones included.
func (t *Tree) All() (list []symlinktree.Entry) {
	for _, p := range slices.Sorted(maps.Keys(t.links)) {
		e, _ := t.Entry(p)
		list = append(list, e)
	}
	return list
}
