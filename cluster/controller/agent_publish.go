package controller

import (
	"context"
	"math/bits"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/controller/poolstore"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// maxText is the length of a text in a link, in bytes.
const maxText = 300

func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxText)], "") }

// scanAll scans each pool, because the work on disks needs to know their state.
func (a *agent) scanAll(ctx context.Context) {
	a.withdrawFormerPools()
	for name := range a.stores {
		a.scan(ctx, name)
	}
}

// withdrawFormerPools deletes the links of the pools that the settings do not have.
func (a *agent) withdrawFormerPools() {
	for at, e := range schema.Pool.Row.In(a.tree.List(schema.HostStatusDir.Of(a.node).Path)) {
		if a.stores[at.Key] == nil {
			_ = a.withdraw(e.Path)
		}
	}
}

// scan reads and publishes a pool. The next scan repeats a write that has failed.
func (a *agent) scan(ctx context.Context, name string) {
	a.locks[name].scan.Do(scanInterval, func() {
		a.stores[name].Scan(ctx)
		a.publish(ctx, name, true)
		a.wakeLost(name)
	})
}

// wakeLost wakes the resources with a disk that has vanished from a pool, or that is in a broken one.
func (a *agent) wakeLost(name string) {
	st := a.stores[name]
	broken := st.State().Problem != ""
	for _, r := range symlinktree.Resources(a.tree) {
		for _, use := range rules.DisksOf(a.tree, r, a.node) {
			if broken || st.Lacks(use.Path) {
				a.disks.Wake(string(r))
			}
		}
	}
}

// publish writes the status of a pool. Without recount it looks for unused disks only if there were some, and
// keeps the figures of the real space that depend on all replicas.
func (a *agent) publish(ctx context.Context, name string, recount bool) {
	link := schema.Pool.Of(a.node, name)
	st := a.stores[name]
	if st == nil || ctx.Err() != nil { // a cancelled scan says nothing about the pool
		return
	}
	a.locks[name].publish.Lock()
	defer a.locks[name].publish.Unlock()
	state := st.State()
	state.Build = schema.Buildtag.Of(a.node).Get(a.tree)
	state.Problem = shorten(state.Problem)
	last := link.Get(a.tree)
	state.Reserve = last.Reserve
	state.Arriving = last.Arriving
	if recount {
		state.Reserve, state.Arriving = a.account(name)
	}
	if recount || last.Unused > 0 {
		if unused := a.unusedDisks(st); len(unused) > 0 {
			state.Unused, state.Example = len(unused), shorten(slices.Min(unused))
		}
	}
	_ = a.put(link.To(state))
}

// account publishes the space that each replica in a pool takes. For the results see schema.PoolState.
func (a *agent) account(name string) (reserve, arriving int64) {
	st := a.stores[name]
	t := a.tree.Snapshot()
	allocated := st.Allocated()
	var newIDs []string
	for _, r := range symlinktree.Resources(t) {
		replica, _ := schema.Placed.Of(r).Get(t).On(a.node)
		bytes, here := allocated[replica.ID]
		switch joined := pool.Joined(t, r, replica); {
		case !here:
		case replica.Added && ((joined && rules.NeedsSync(t, r, a.node)) || rules.AwaitsJoin(t, r, replica)):
			newIDs = append(newIDs, replica.ID)
			arriving += max(0, pool.DataOf(t, r)-bytes)
			if schema.IsSyncing.Of(r, a.node).Get(t) && !schema.CopyStopped.Of(r, a.node).Get(t) {
				a.scans.Wake(name) // the copy fills the pool
			}
		case joined && schema.IsAttached.Of(r, a.node).Get(t):
			shift := max(20, bits.Len64(uint64(bytes))-6) // so that the link seldom changes
			rounded := bytes >> shift << shift
			if link := schema.Allocated.Of(r, a.node); link.Get(t) != rounded {
				_ = a.put(link.To(rounded))
			}
		}
	}
	return st.Reserve(newIDs), arriving
}

// unusedDisks returns the paths of the disks that no resource has, and that no request refers to.
func (a *agent) unusedDisks(st *poolstore.Store) (paths []string) {
	before := a.tree.Snapshot()
	names, _ := st.Disks() // the status has the error
	t := a.tree.Snapshot()
	for _, n := range names {
		if !a.isOrdered(before, n) && !a.isOrdered(t, n) && a.userOf(t, n.Res, st.Path(n)) == "" {
			paths = append(paths, st.Path(n))
		}
	}
	return paths
}

// isOrdered reports whether a disk is about to be used or deleted.
func (a *agent) isOrdered(t *symlinktree.Snapshot, n pool.Name) bool {
	for _, key := range []string{n.ID, n.Key()} {
		if order, released := schema.Release.Of(n.Res, key).Lookup(t); released {
			return order.Problem == ""
		}
	}
	return slices.ContainsFunc(pool.Replicas(t, n.Res), func(p schema.PlacedReplica) bool {
		return p.ID == n.ID && (!pool.Joined(t, n.Res, p) || n.Token == schema.DiskOrder.Of(n.Res).Get(t).Token)
	})
}

// userOf returns the resource that has a disk on this node under any path; "" if there is none. likely is tried first.
func (a *agent) userOf(t *symlinktree.Snapshot, likely symlinktree.Resource, path string) symlinktree.Resource {
	has := func(r symlinktree.Resource) bool {
		return schema.Disk.Of(r, a.node).Exists(t) && slices.ContainsFunc(rules.DisksOf(t, r, a.node), func(u rules.DiskUse) bool {
			return filepath.Base(u.Path) == filepath.Base(path) || control.SameFile(u.Path, path)
		})
	}
	if has(likely) {
		return likely
	}
	for _, r := range symlinktree.Resources(t) {
		if has(r) {
			return r
		}
	}
	return ""
}
