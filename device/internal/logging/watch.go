package logging

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"mars/internal/storage/extent"
	"mars/logfile"
)

// watch tracks which parts of a range no client has written since it began, so that a rewrite does not overwrite newer
// data.
type watch struct {
	mu        sync.Mutex
	unwritten []extent.Range // in order, not empty and not overlapping
}

// overlapping returns the indexes [i, j) of the unwritten parts that overlap s. mu is held.
func (w *watch) overlapping(s extent.Range) (i, j int) {
	i = sort.Search(len(w.unwritten), func(i int) bool { return w.unwritten[i].End() > s.Off })
	for j = i; j < len(w.unwritten) && w.unwritten[j].Off < s.End(); {
		j++
	}
	return i, j
}

// remove notes that s has been written.
func (w *watch) remove(s extent.Range) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i, j := w.overlapping(s)
	if i == j {
		return
	}
	rest := []extent.Range{extent.Between(w.unwritten[i].Off, s.Off), extent.Between(s.End(), w.unwritten[j-1].End())}
	w.unwritten = slices.Replace(w.unwritten, i, j, slices.DeleteFunc(rest, func(s extent.Range) bool { return s.Len <= 0 })...)
}

// within returns the unwritten parts of s.
func (w *watch) within(s extent.Range) []extent.Range {
	w.mu.Lock()
	defer w.mu.Unlock()
	i, j := w.overlapping(s)
	parts := slices.Clone(w.unwritten[i:j])
	for k, p := range parts {
		parts[k] = extent.Between(max(p.Off, s.Off), min(p.End(), s.End()))
	}
	return parts
}

// watches are the running watches of a Log. While there is none, an append costs one atomic load.
type watches struct {
	mu   sync.Mutex               // held to replace list
	list atomic.Pointer[[]*watch] // nil: none
}

// begin starts a watch of s. It sees all records that enter the index after the call, until end is called.
func (ws *watches) begin(s extent.Range) (w *watch, end func()) {
	w = &watch{unwritten: []extent.Range{s}}
	ws.change(func(list []*watch) []*watch { return append(list, w) })
	return w, func() {
		ws.change(func(list []*watch) []*watch { return slices.DeleteFunc(list, func(x *watch) bool { return x == w }) })
	}
}

// change replaces the list by what f makes of a copy.
func (ws *watches) change(f func([]*watch) []*watch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	var list []*watch
	if old := ws.list.Load(); old != nil {
		list = slices.Clone(*old)
	}
	list = f(list)
	if len(list) == 0 {
		ws.list.Store(nil)
	} else {
		ws.list.Store(&list)
	}
}

// note tells all watches about records that are in the index already.
func (ws *watches) note(placed []logfile.Placed) {
	list := ws.list.Load()
	if list == nil {
		return
	}
	for _, w := range *list {
		for i := range placed {
			if p := &placed[i]; p.Len > 0 {
				w.remove(extent.Between(p.Pos, p.Pos+p.Len))
			}
		}
	}
}
