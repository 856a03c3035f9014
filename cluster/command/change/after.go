package change

import (
	"slices"

	"mars/symlinktree"
)

// After returns the tree as it will be when a batch has been applied. Only changes of the values of links count, and
// List does not show new links.
func After(t symlinktree.Reader, batch ...Op) symlinktree.Reader {
	values := make(map[string]string)
	for _, o := range batch {
		switch o.Kind {
		case KindSet, KindSetAt:
			values[o.Path] = o.Value
		case KindDelete:
			values[o.Path] = symlinktree.Deleted
		}
	}
	return changed{t, values}
}

// changed is a tree with other values of some links. Their stamps stay.
type changed struct {
	symlinktree.Reader
	values map[string]string // by path
}

func (c changed) Entry(path string) (symlinktree.Entry, bool) {
	e, ok := c.Reader.Entry(path)
	if v, changed := c.values[path]; changed {
		e.Path = path
		e.Value = v
		ok = true
	}
	return e, ok
}

func (c changed) Get(path string) (string, bool) {
	if e, ok := c.Entry(path); ok && !e.IsDeleted() {
		return e.Value, true
	}
	return "", false
}

func (c changed) List(dir string) []symlinktree.Entry {
	list := slices.Clone(c.Reader.List(dir))
	for i, e := range list {
		list[i], _ = c.Entry(e.Path)
	}
	return slices.DeleteFunc(list, symlinktree.Entry.IsDeleted)
}
