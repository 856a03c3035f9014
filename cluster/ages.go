package cluster

import (
	"path/filepath"

	"mars/cluster/model/elapsed"
	"mars/internal/format/schema"
)

// openLinkAges continues the measurements of link ages that the previous marsd has stored.
func (n *Node) openLinkAges() {
	n.linkAges = elapsed.OpenLinks(elapsed.File{FS: n.cfg.FS,
		Path: filepath.Join(n.cfg.Root, schema.LinkAgesFile.Of(n.cfg.Node).Path), Now: n.cfg.Now})
}
