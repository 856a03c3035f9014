package symlinktree

import "mars/internal/format/schema"

// This part of the package has the interfaces through which the internal packages of cluster read a Tree or a
// Snapshot.

// ReadonlyLinks reads single links, also with their stamps and tombstones.
type ReadonlyLinks interface {
	schema.Getter
	schema.Reader
}

// ReadonlyTree also lists directories. The public history.Tree and status.Tree have the same methods.
type ReadonlyTree interface {
	ReadonlyLinks
	Reader
}
