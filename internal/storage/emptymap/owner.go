package emptymap

import "mars/internal/sys/vfs"

// Owner describes the replica whose engine keeps a map. With the zero Owner, it keeps none.
type Owner struct {
	FS   vfs.FS
	Path string // of the file

	Member   string // changes when the node joins again
	Start    string // changes when the position of the disk is set without replay
	Unlogged bool   // a resync or emergency mode may have changed the disk at its present position
	Replaced bool   // it is another disk

	// Accepted changes its result when the disk is accepted without a comparison. That invalidates the map only if the
	// disk was closed then. It does not block, and may be nil.
	Accepted func() string
}
