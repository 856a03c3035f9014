// Package memtree has a tree of links in memory, for tests of pure functions.
package memtree

import (
	"maps"
	"sort"
	"strings"

	"mars/internal/format/value"
)

// Tree is a tree in memory: path to value. The stamp of every link is 1000 s.
type Tree map[string]string

// Get returns the value of a link that is not deleted.
func (m Tree) Get(path string) (string, bool) {
	v, ok := m[path]
	return v, ok && v != value.Deleted
}

// Entry returns a link or a tombstone.
func (m Tree) Entry(path string) (value.Entry, bool) {
	v, ok := m[path]
	return value.Entry{Path: path, Value: v, Stamp: 1000e9}, ok
}

// List returns the links of a directory, sorted by path.
func (m Tree) List(dir string) []value.Entry {
	var out []value.Entry
	for p, v := range m {
		if i := strings.LastIndexByte(p, '/'); p[:max(i, 0)] == dir && v != value.Deleted {
			out = append(out, value.Entry{Path: p, Value: v, Stamp: 1000e9})
		}
	}
	sort.Slice(out, func(i, k int) bool { return out[i].Path < out[k].Path })
	return out
}

// Dirs returns the names of the directories in dir.
func (m Tree) Dirs(dir string) []string {
	seen := map[string]bool{}
	var out []string
	for p := range m {
		rest := p
		if dir != "" {
			var ok bool
			if rest, ok = strings.CutPrefix(p, dir+"/"); !ok {
				continue
			}
		}
		if name, _, ok := strings.Cut(rest, "/"); ok && !seen[name] {
			seen[name] = true
			out = append(out, name)
		}
	}
	sort.Strings(out)
	return out
}

// With returns a copy with other links of resource r. pairs are a path below its directory and a value; "" removes the link.
func (m Tree) With(pairs ...string) Tree {
	out := Tree{}
	maps.Copy(out, m)
	for i := 0; i < len(pairs); i += 2 {
		out["resource-r/"+pairs[i]] = pairs[i+1]
		if pairs[i+1] == "" {
			delete(out, "resource-r/"+pairs[i])
		}
	}
	return out
}
