// Package readonly has the interfaces through which the internal packages of cluster read a symlinktree.Tree or a
// symlinktree.Snapshot.
package readonly

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Links reads single links, also with their stamps and tombstones.
type Links interface {
	schema.Getter
	schema.Reader
}

// Tree also lists directories. The public history.Tree and status.Tree have the same methods.
type Tree interface {
	Links
	symlinktree.Reader
}
