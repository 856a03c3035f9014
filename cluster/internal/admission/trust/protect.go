package trust

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// KeepsDeleted reports whether node protects its replica of a resource that another node has deleted. Only the tree of
// node shows that.
func KeepsDeleted(t schema.Getter, r symlinktree.Resource, node string) bool {
	return schema.Protect.Of(r, node).Get(t) && schema.LastCopy.Of(r, node).Get(t)
}
