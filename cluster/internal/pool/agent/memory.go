package agent

import (
	"slices"

	"mars/cluster/internal/pool"
	"mars/internal/format/poolspec"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// memory keeps the identity of a pool in the tree. It is a store.Memory.
type memory struct {
	*agent
	spec poolspec.Spec
}

func (m memory) Load() schema.PoolIdentity {
	if known, ok := schema.KnownPool.Of(m.node, m.spec.Name).Lookup(m.tree); ok {
		return known
	}
	// Version 0.3 has recorded no identity, but the links of the disks tell that the pool was in use.
	return schema.PoolIdentity{Place: m.spec.Place, Used: slices.ContainsFunc(symlinktree.Resources(m.tree), func(r symlinktree.Resource) bool {
		path := schema.Disk.Of(r, m.node).Get(m.tree)
		name, pooled := pool.NameOf(path)
		return pooled && m.stores[m.spec.Name].Path(name) == path
	})}
}

func (m memory) Save(id schema.PoolIdentity) error {
	return m.tree.SetDurable(schema.KnownPool.Of(m.node, m.spec.Name).To(id))
}
