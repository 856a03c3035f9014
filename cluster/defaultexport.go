package cluster

import (
	"cmp"
	"errors"
	"fmt"

	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// defaultExporter answers clients of the NBD port that name no export.
type defaultExporter struct{ n *Node }

func (d defaultExporter) DefaultExport() (string, error) { return d.n.chooseDefaultExport() }

// chooseDefaultExport returns the resource for a client of the NBD port that names no export. The choice must never
// change by itself, because such a client writes to whatever it gets when it connects again. So the first client that
// asks while the cluster has exactly one resource fixes it permanently.
func (n *Node) chooseDefaultExport() (string, error) {
	n.defaultExportMu.Lock()
	defer n.defaultExportMu.Unlock()
	s := n.links()
	name, chosen := n.defaultExport(s)
	if name == symlinktree.NoHost {
		if chosen {
			return "", errors.New("the NBD port has no default export")
		}
		name = onlyResource(s)
		if name == "" {
			return "", errors.New("the NBD port has no default export, and this cluster has no resource or several")
		}
	}
	if n.cfg.NBDDefaultExport != "" {
		return name, nil
	}
	link, local := schema.DefaultExport, schema.LocalDefaultExport.Of(n.cfg.Node)
	if link.Exists(s) {
		return name, nil
	}
	if !canBeClusterDefault(s, name) {
		link = local
	}
	if link.Get(s) != name {
		if err := n.tree.SetAllDurable(symlinktree.Entry{Path: link.Path, Value: name}); err != nil {
			return "", fmt.Errorf("cannot store the default export: %w", err)
		}
		n.log.Info("default export of the NBD port chosen", logkey.Resource, name, logkey.Path, link.Path)
		if link.Path != local.Path {
			if err := n.tree.Unlink(local.Path); err != nil {
				n.log.Warn("cannot remove link", logkey.Path, local.Path, logkey.Err, err)
			}
		}
	}
	return name, nil
}

// defaultExport returns the present default export, or symlinktree.NoHost: that of the flag, of the link of the
// cluster, or of this node alone, which has chosen it while other nodes could not read that link.
func (n *Node) defaultExport(s *symlinktree.Snapshot) (name string, chosen bool) {
	if n.cfg.NBDDefaultExport != "" {
		return n.cfg.NBDDefaultExport, true
	}
	name = cmp.Or(schema.DefaultExport.Get(s), schema.LocalDefaultExport.Of(n.cfg.Node).Get(s))
	return cmp.Or(name, symlinktree.NoHost), name != ""
}

// canBeClusterDefault reports whether name can be the default export of the cluster: every node has published its own one, and
// none has another. Nodes of the first release publish none, and take the link of the cluster for a broken one. Beside
// them each node chooses for itself. The upgrade of the last old node must not move clients from that choice to another
// resource.
func canBeClusterDefault(s *symlinktree.Snapshot, name string) bool {
	for _, h := range symlinktree.Hosts(s) {
		if used := schema.DefaultExportInUse.Of(h).Read(s); used.State != schema.Empty && used.V != name {
			return false
		}
	}
	return true
}

// onlyResource returns the resource of a cluster that has exactly one; else "".
func onlyResource(s *symlinktree.Snapshot) (name string) {
	for _, r := range symlinktree.Resources(s) {
		if !schema.Size.Of(r).Exists(s) {
			continue // deleted
		}
		if name != "" {
			return ""
		}
		name = string(r)
	}
	return name
}
