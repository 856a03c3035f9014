package cluster

import (
	"strings"

	"mars/symlinktree"
)

// links returns the links of the cluster. Broken ones have their last readable value, or are missing.
func (n *Node) links() *symlinktree.Snapshot {
	s := n.tree.Snapshot()
	dirs := []string{"", "ips", "todo-global", "defaults"}
	for _, d := range s.Dirs("") {
		if strings.HasPrefix(d, "defaults-") {
			dirs = append(dirs, d)
		}
	}
	return n.filter.Clean(s, dirs)
}

// reportBrokenLinks publishes which links of the cluster are broken.
func (n *Node) reportBrokenLinks() {
	n.links()
	n.messages().Set(msgBroken, n.filter.Message())
}
