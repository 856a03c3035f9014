package message

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// InForce returns the tree as the source uses it: the broken links that it reports have their last valid value. A
// request or a setting that never had one is missing.
func (s Source) InForce(t *symlinktree.Snapshot) *symlinktree.Snapshot {
	var put []symlinktree.Entry
	var hide []string
	for path, value, rest, ok := cutArg(s.Get(t, KeyBroken).Reason.args); ok; path, value, rest, ok = cutArg(rest) {
		if symlinktree.ValidPath(path) != nil {
			continue
		}
		switch e, exists := t.Entry(path); {
		case !exists || symlinktree.CheckValue(path, e.Value) == nil: // the message is outdated
		case value != "":
			e.Value = value
			put = append(put, e)
		case !schema.Find(path).Writer().Daemon:
			hide = append(hide, path)
		}
	}
	if len(put)+len(hide) == 0 {
		return t
	}
	return t.With(put, hide)
}
