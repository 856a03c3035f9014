package symlinktree

import (
	"iter"
	"slices"
	"strings"
	"sync/atomic"
)

// maxItems is the maximum of items or children in a node of a list.
const maxItems = 64

type keyed interface{ Key() string }

func (n *node) Key() string { return n.path }

// sorted is an immutable list in the order of keys: a tree with the items in its leaves. A change copies the nodes from
// the root to the item and shares all others, so its cost hardly depends on the length of the list.
type sorted[T keyed] struct {
	root  *branch[T] // nil: empty
	count int
}

// branch is a node with either items or children. It is never empty.
type branch[T keyed] struct {
	first    string // smallest key
	items    []T
	children []*branch[T]

	parsed atomic.Pointer[any] // see Parsed
}

// sortedOf returns a list of these items, in any order and without duplicates. It owns the slice.
func sortedOf[T keyed](list []T) sorted[T] {
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(a.Key(), b.Key()) })
	var level []*branch[T]
	for items := range slices.Chunk(list, maxItems) {
		level = append(level, leaf(items))
	}
	return sorted[T]{buildTree(level), len(list)}
}

func leaf[T keyed](items []T) *branch[T] { return &branch[T]{first: items[0].Key(), items: items} }

// buildTree returns the root of a tree with these nodes.
func buildTree[T keyed](level []*branch[T]) *branch[T] {
	for len(level) > 1 {
		var next []*branch[T]
		for below := range slices.Chunk(level, maxItems) {
			next = append(next, &branch[T]{first: below[0].first, children: below})
		}
		level = next
	}
	if len(level) == 0 {
		return nil
	}
	return level[0]
}

// childIndex returns the index of the child that contains key or would contain it.
func (b *branch[T]) childIndex(key string) int {
	i, found := slices.BinarySearchFunc(b.children, key, func(c *branch[T], k string) int { return strings.Compare(c.first, k) })
	if found {
		return i
	}
	return max(0, i-1)
}

func (b *branch[T]) search(key string) (at int, found bool) {
	return slices.BinarySearchFunc(b.items, key, func(v T, k string) int { return strings.Compare(v.Key(), k) })
}

func (s sorted[T]) get(key string) (v T, ok bool) {
	b := s.root
	if b == nil {
		return v, false
	}
	for b.children != nil {
		b = b.children[b.childIndex(key)]
	}
	at, ok := b.search(key)
	if ok {
		v = b.items[at]
	}
	return v, ok
}

func (s sorted[T]) all() iter.Seq[T] { return s.from("") }

// from returns the items whose keys are at least key.
func (s sorted[T]) from(key string) iter.Seq[T] {
	return func(yield func(T) bool) {
		for leaf := range s.leaves(key) {
			items := leaf.items
			if leaf.first < key {
				at, _ := leaf.search(key)
				items = items[at:]
			}
			for _, v := range items {
				if !yield(v) {
					return
				}
			}
		}
	}
}

// leaves returns the leaves from the one on that contains key or would contain it.
func (s sorted[T]) leaves(key string) iter.Seq[*branch[T]] {
	return func(yield func(*branch[T]) bool) {
		if s.root != nil {
			s.root.leaves(key, yield)
		}
	}
}

func (b *branch[T]) leaves(key string, yield func(*branch[T]) bool) bool {
	if b.children == nil {
		return yield(b)
	}
	for _, c := range b.children[b.childIndex(key):] {
		if !c.leaves(key, yield) {
			return false
		}
	}
	return true
}

// unshared returns the items of leaves that other does not share.
func (s sorted[T]) unshared(other sorted[T]) (list []T) {
	if s.same(other) {
		return nil
	}
	shared := make(map[*branch[T]]bool)
	for leaf := range other.leaves("") {
		shared[leaf] = true
	}
	for leaf := range s.leaves("") {
		if !shared[leaf] {
			list = append(list, leaf.items...)
		}
	}
	return list
}

// with returns the list with v, which replaces an item with the same key.
func (s sorted[T]) with(v T) sorted[T] {
	if s.root == nil {
		return sorted[T]{leaf([]T{v}), 1}
	}
	changed, added := s.root.with(v)
	if added {
		s.count++
	}
	return sorted[T]{buildTree(changed), s.count}
}

// with returns the replacement of b: two nodes if one would be too large.
func (b *branch[T]) with(v T) (changed []*branch[T], added bool) {
	if b.children == nil {
		at, found := b.search(v.Key())
		items := splice(b.items, at, found, v)
		if half := len(items) / 2; len(items) > maxItems {
			return []*branch[T]{leaf(items[:half:half]), leaf(items[half:])}, true
		}
		return []*branch[T]{leaf(items)}, !found
	}
	i := b.childIndex(v.Key())
	changed, added = b.children[i].with(v)
	below := splice(b.children, i, true, changed...)
	if half := len(below) / 2; len(below) > maxItems {
		return []*branch[T]{{first: below[0].first, children: below[:half:half]}, {first: below[half].first, children: below[half:]}}, added
	}
	return []*branch[T]{{first: below[0].first, children: below}}, added
}

// without returns the list without the item of this key.
func (s sorted[T]) without(key string) sorted[T] {
	if _, ok := s.get(key); !ok {
		return s
	}
	return sorted[T]{s.root.without(key), s.count - 1}
}

// without returns the replacement of b, or nil if nothing is left.
func (b *branch[T]) without(key string) *branch[T] {
	if b.children == nil {
		if len(b.items) == 1 {
			return nil
		}
		at, _ := b.search(key)
		return leaf(splice(b.items, at, true))
	}
	i := b.childIndex(key)
	var below []*branch[T]
	if c := b.children[i].without(key); c != nil {
		below = splice(b.children, i, true, c)
	} else if below = splice(b.children, i, true); len(below) == 0 {
		return nil
	}
	return &branch[T]{first: below[0].first, children: below}
}

// splice returns a copy of list with `by` inserted at an index. If replace is set, it replaces the element there.
func splice[E any](list []E, at int, replace bool, by ...E) []E {
	rest := at
	if replace {
		rest++
	}
	out := make([]E, 0, len(list)+len(by))
	return append(append(append(out, list[:at]...), by...), list[rest:]...)
}

// same reports whether two lists are known to be equal, without comparing items.
func (s sorted[T]) same(other sorted[T]) bool { return s.root == other.root }
