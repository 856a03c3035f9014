// Package sorted provides the immutable lists in which a directory in memory keeps its links and sub-directories.
//
// Like package slices it has functions instead of methods. Each package that can reach a generic type, such as every
// user of a tree, compiles all methods of that type again.
package sorted

import (
	"iter"
	"slices"
	"strings"
	"sync/atomic"
)

// maxItems is the maximum of items or children in a node of a list.
const maxItems = 64

// Item is an element of a List.
type Item interface{ Key() string }

// List is an immutable list in the order of keys: a tree with the items in its leaves. A change copies the nodes from
// the root to the item and shares all others, so its cost hardly depends on the length of the list. The zero value is
// empty.
type List[T Item] struct {
	root  *branch[T] // nil: empty
	count int
}

// branch is a node with either items or children. It is never empty.
type branch[T Item] struct {
	first    string // smallest key
	items    []T
	children []*branch[T]

	parsed atomic.Pointer[any] // see Parsed
}

// Of returns a list of these items, in any order and without duplicates. It owns the slice.
func Of[T Item](list []T) List[T] {
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(a.Key(), b.Key()) })
	var level []*branch[T]
	for items := range slices.Chunk(list, maxItems) {
		level = append(level, leaf(items))
	}
	return List[T]{buildTree(level), len(list)}
}

func leaf[T Item](items []T) *branch[T] { return &branch[T]{first: items[0].Key(), items: items} }

// buildTree returns the root of a tree with these nodes.
func buildTree[T Item](level []*branch[T]) *branch[T] {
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
func childIndex[T Item](b *branch[T], key string) int {
	i, found := slices.BinarySearchFunc(b.children, key, func(c *branch[T], k string) int { return strings.Compare(c.first, k) })
	if found {
		return i
	}
	return max(0, i-1)
}

func search[T Item](b *branch[T], key string) (at int, found bool) {
	return slices.BinarySearchFunc(b.items, key, func(v T, k string) int { return strings.Compare(v.Key(), k) })
}

// Len returns the number of items.
func Len[T Item](s List[T]) int { return s.count }

// Get returns the item with this key.
func Get[T Item](s List[T], key string) (v T, ok bool) {
	b := s.root
	if b == nil {
		return v, false
	}
	for b.children != nil {
		b = b.children[childIndex(b, key)]
	}
	at, ok := search(b, key)
	if ok {
		v = b.items[at]
	}
	return v, ok
}

// All returns the items in order.
func All[T Item](s List[T]) iter.Seq[T] { return From(s, "") }

// From returns the items whose keys are at least key.
func From[T Item](s List[T], key string) iter.Seq[T] {
	return func(yield func(T) bool) {
		for leaf := range leaves(s, key) {
			items := leaf.items
			if leaf.first < key {
				at, _ := search(leaf, key)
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
func leaves[T Item](s List[T], key string) iter.Seq[*branch[T]] {
	return func(yield func(*branch[T]) bool) {
		if s.root != nil {
			yieldLeaves(s.root, key, yield)
		}
	}
}

func yieldLeaves[T Item](b *branch[T], key string, yield func(*branch[T]) bool) bool {
	if b.children == nil {
		return yield(b)
	}
	for _, c := range b.children[childIndex(b, key):] {
		if !yieldLeaves(c, key, yield) {
			return false
		}
	}
	return true
}

// Unshared returns the items of leaves that other does not share.
func Unshared[T Item](s, other List[T]) (list []T) {
	if Same(s, other) {
		return nil
	}
	shared := make(map[*branch[T]]bool)
	for leaf := range leaves(other, "") {
		shared[leaf] = true
	}
	for leaf := range leaves(s, "") {
		if !shared[leaf] {
			list = append(list, leaf.items...)
		}
	}
	return list
}

// With returns the list with v, which replaces an item with the same key.
func With[T Item](s List[T], v T) List[T] {
	if s.root == nil {
		return List[T]{leaf([]T{v}), 1}
	}
	changed, added := insert(s.root, v)
	if added {
		s.count++
	}
	return List[T]{buildTree(changed), s.count}
}

// insert returns the replacement of b: two nodes if one would be too large.
func insert[T Item](b *branch[T], v T) (changed []*branch[T], added bool) {
	if b.children == nil {
		at, found := search(b, v.Key())
		items := splice(b.items, at, found, v)
		if half := len(items) / 2; len(items) > maxItems {
			return []*branch[T]{leaf(items[:half:half]), leaf(items[half:])}, true
		}
		return []*branch[T]{leaf(items)}, !found
	}
	i := childIndex(b, v.Key())
	changed, added = insert(b.children[i], v)
	below := splice(b.children, i, true, changed...)
	if half := len(below) / 2; len(below) > maxItems {
		return []*branch[T]{{first: below[0].first, children: below[:half:half]}, {first: below[half].first, children: below[half:]}}, added
	}
	return []*branch[T]{{first: below[0].first, children: below}}, added
}

// Without returns the list without the item of this key.
func Without[T Item](s List[T], key string) List[T] {
	if _, ok := Get(s, key); !ok {
		return s
	}
	return List[T]{remove(s.root, key), s.count - 1}
}

// remove returns the replacement of b, or nil if nothing is left.
func remove[T Item](b *branch[T], key string) *branch[T] {
	if b.children == nil {
		if len(b.items) == 1 {
			return nil
		}
		at, _ := search(b, key)
		return leaf(splice(b.items, at, true))
	}
	i := childIndex(b, key)
	var below []*branch[T]
	if c := remove(b.children[i], key); c != nil {
		below = splice(b.children, i, true, c)
	} else {
		below = splice(b.children, i, true)
	}
	if len(below) == 0 {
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

// Same reports whether two lists are known to be equal, without comparing items.
func Same[T Item](s, other List[T]) bool { return s.root == other.root }

// Parsed calls parse for the items of each leaf, and returns the results. A leaf keeps its last result, so parse must be
// a pure function, and the only one with result type R.
func Parsed[T Item, R any](s List[T], parse func([]T) R) (out []R) {
	for leaf := range leaves(s, "") {
		if known := leaf.parsed.Load(); known != nil {
			if v, ok := (*known).(R); ok {
				out = append(out, v)
				continue
			}
		}
		v := parse(leaf.items)
		known := any(v)
		leaf.parsed.Store(&known)
		out = append(out, v)
	}
	return out
}
