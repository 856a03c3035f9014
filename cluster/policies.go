package cluster

import (
	"path/filepath"

	"mars/cluster/internal/model/policy"
	"mars/cluster/internal/storage/archive"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// publishTargets tells the other nodes which named backup targets this one has.
func (n *Node) publishTargets() {
	targets := archive.Targets{FS: n.cfg.FS, Dir: filepath.Dir(n.cfg.SecretFile), Node: n.cfg.Node}
	names := targets.Names()
	for at := range schema.Target.Row.In(n.tree.List(schema.HostStatusDir.Of(n.cfg.Node).Path)) {
		names = append(names, at.Key)
	}
	for _, name := range names {
		link := schema.Target.Of(n.cfg.Node, name)
		if target, err := targets.Read(name); err == nil {
			n.put(link.To(target.State()))
		} else if link.Exists(n.tree) {
			n.put(link.Path, symlinktree.Deleted)
		}
	}
}

// wakePolicies wakes the resources that have a retention or backup policy, or an archive, after a change of a node.
func (n *Node) wakePolicies() {
	for _, w := range n.allWorkers() {
		if policy.Concerns(n.tree, w.Res) || schema.Archived.Of(w.Res, w.Node).Exists(n.tree) {
			w.Wake()
		}
	}
}
