package cluster

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"mars/cluster/internal/model/message"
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
	n.messages().Set(msgBroken, n.filter.Message())
}

// defaultMaxLinks is the default of Config.MaxLinks.
const defaultMaxLinks = 1_000_000

func (c *Config) maxLinks() int { return cmp.Or(c.MaxLinks, defaultMaxLinks) }

// warnOfManyLinks publishes a warning from a fifth of the limit on, which by default is the supported size of a tree.
func (n *Node) warnOfManyLinks() {
	s := n.tree.Snapshot()
	limit := n.cfg.maxLinks()
	text := ""
	if count, step := s.Total(), max(1, limit/100); count > limit/5 {
		fullest := slices.MaxFunc(s.AllDirs(), func(a, b string) int { return s.Len(a) - s.Len(b) })
		text = fmt.Sprintf("the tree of %s has about %d links, most of them in %s",
			n.cfg.Node, count/step*step, filepath.Join(n.cfg.Root, fullest))
		if count > limit-step {
			text += ", and takes no more from other nodes"
		}
	}
	n.messages().Say(message.KeyManyLinks, text)
}
