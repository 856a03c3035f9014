package cluster

import (
	"cmp"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// links returns the links of the cluster. Broken ones have their last readable value, or are missing.
func (n *Node) links() *symlinktree.Snapshot {
	n.linksMu.Lock()
	defer n.linksMu.Unlock()
	s := n.tree.Snapshot()
	dirs := []string{"", schema.AddressDir.Path, schema.OrdersDir.Path, schema.DefaultsDir.Path}
	for _, d := range s.Dirs("") {
		if schema.HostDefaultsDir.Row.Matches(d) {
			dirs = append(dirs, d)
		}
	}
	return n.filter.Clean(s, dirs)
}

// reportBrokenLinks publishes which links of the cluster are broken.
func (n *Node) reportBrokenLinks() {
	n.links()
	n.messages().Set(message.KeyBroken, n.filter.Message())
}

// defaultMaxLinks is the default of Config.MaxLinks.
const defaultMaxLinks = 1_000_000

func (c *Config) maxLinks() int { return cmp.Or(c.MaxLinks, defaultMaxLinks) }
