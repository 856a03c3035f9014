package controller

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/controller/poolstore"
	"mars/cluster/model/pool"
	"mars/cluster/model/trust"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// The code in agent*.go has the controllers that manage the disks in the pools of a node, so that a command on any node
// can place a replica by writing links. The agent publishes the pools of its node, creates and enlarges disks, joins
// resources with them, and deletes released disks. On a primary it requests replicas for missing copies, and removes
// members that stay unreachable.
//
// # Guarantees
//
//   - Each step follows from the tree and the disks, so the next marsd finishes what a killed one has begun.
//   - Disks are created only in the configured pools, and never on a backup node.
//   - A disk is deleted only if a link releases it by name, no resource uses it, and the node does not protect its
//     recovery window. A missing link or a lost tree deletes no data. Only the empty disks of a replacement, which this
//     marsd has created and never used, need no such link.
//   - A slow step of one resource does not delay the others, except while an LVM command runs in the same pool.

// Intervals of the agent.
const (
	scanInterval     = 10 * time.Second // between two scans of the pools
	copyScanInterval = time.Second      // likewise, while a new replica fills one
	retryMin         = 10 * time.Millisecond
	retryMax         = 10 * time.Second
)

// errWaiting is the result of a step that needs links of another node first.
var errWaiting = errors.New("waiting for another node")

type agent struct {
	tree    *symlinktree.Tree
	session func(symlinktree.Resource) *control.Session
	node    string
	log     *slog.Logger
	stores  map[string]*poolstore.Store
	started symlinktree.Stamp

	disks *Controller // its keys are resources
	scans *Controller // its keys are pools

	turnMu   sync.Mutex            // held from counting the replacements until a further one has begun
	unjoined sync.Map              // by resource: the schema.PlacedReplica of a replacement with new disks, until it joins
	locks    map[string]*poolLocks // like stores
}

// poolLocks belong to one pool, so that a pool that hangs delays no other.
type poolLocks struct {
	scan    wait.CallTimeout
	publish sync.Mutex
}

// newPoolAgents returns the controllers of the agent. node.Env is the machine with the pools.
func newPoolAgents(node Node, specs []conf.Pool) []*Controller {
	a := newAgent(node, specs)
	replace := &replacer{agent: a, halfSince: time.Now()}
	return []*Controller{a.disks, a.scans, periodic("replace-copies", replaceInterval, replace.round)}
}

func newAgent(node Node, specs []conf.Pool) *agent {
	a := &agent{
		tree:    node.Tree,
		session: func(r symlinktree.Resource) *control.Session { return node.Session("pool", r) },
		node:    node.Tree.Node(),
		log:     node.Log,
		stores:  make(map[string]*poolstore.Store),
		started: node.Tree.Clock().Now(),
		locks:   make(map[string]*poolLocks),
	}
	for _, spec := range specs {
		a.stores[spec.Name] = poolstore.New(node.Env.WithDefaults().FS, spec, a.node, memory{a, spec})
		a.locks[spec.Name] = new(poolLocks)
	}
	a.disks = &Controller{
		Name:    "pool-disks",
		Prepare: a.scanAll,
		Reconcile: func(ctx context.Context, res string) (time.Duration, error) {
			return 0, a.reconcile(ctx, symlinktree.Resource(res))
		},
		Backoff:         wait.Backoff{Min: retryMin, Max: retryMax},
		WakeEndsBackoff: true, // most passes that fail wait for another node
	}
	a.scans = &Controller{
		Name:  "pool-scan",
		Delay: copyScanInterval,
		Reconcile: func(ctx context.Context, name string) (time.Duration, error) {
			a.withdrawFormerPools()
			a.scan(ctx, name)
			return 0, nil
		},
	}
	if len(specs) == 0 {
		return a // it only withdraws the pools of an earlier marsd
	}
	a.disks.Keys = node.Resources
	a.disks.Concerns = concernsDisks
	a.scans.Concerns = a.concernsScans
	a.scans.Poll = a.poolNames
	a.scans.PollInterval = scanInterval
	return a
}

// concernsDisks returns the resource of a link that can request, or permit, a change of its pool disks.
func concernsDisks(at schema.Place) []string {
	switch at.Row {
	case schema.Placed.Row, schema.DiskOrder.Row, schema.PoolReport.Row, schema.Release.Row,
		schema.Size.Row, schema.Disk.Row, schema.Attach.Row, schema.Primary.Row, schema.Protected.Row:
		return []string{string(at.Res)}
	}
	return nil
}

// concernsScans returns all pools if a link tells that their free space is about to change.
func (a *agent) concernsScans(at schema.Place) []string {
	switch at.Row {
	case schema.IsSyncing.Row, schema.CopyStopped.Row, schema.KnownPool.Row:
		if at.Host == a.node {
			return a.poolNames()
		}
	}
	return nil
}

func (a *agent) poolNames() []string { return slices.Sorted(maps.Keys(a.stores)) }

// reconcile takes the steps that are due for a resource. They publish their own errors.
func (a *agent) reconcile(ctx context.Context, r symlinktree.Resource) error {
	if trust.StandingOf(a.tree, a.node) != trust.Member {
		return nil
	}
	s := a.session(r)
	errs := []error{a.deleteUnjoined(ctx, s)}
	if _, placed := schema.Placed.Of(r).Get(a.tree).On(a.node); !placed {
		errs = append(errs, a.reconcileUnplaced(ctx, s))
	}
	for _, order := range pool.Releases(a.tree, r) {
		if order.Host == a.node {
			errs = append(errs, a.release(ctx, s, order))
		}
	}
	t := a.tree.Snapshot()
	if schema.Placed.Of(r).Read(t).Deleted {
		// The links of a deletion arrive in any order: the release can be done before the last one is here.
		errs = append(errs, a.deleteLogs(s))
	}
	for _, placed := range pool.Replicas(t, r) {
		if placed.Host == a.node {
			errs = append(errs, (&replica{a, s, t, placed, a.stores[placed.Pool]}).reconcile(ctx))
		}
	}
	return errors.Join(errs...)
}

// withdraw deletes a link if it exists.
func (a *agent) withdraw(path string) error {
	if _, exists := a.tree.Get(path); !exists {
		return nil
	}
	return a.logged(path, a.tree.Delete(path))
}

func (a *agent) put(path, value string) error { return a.logged(path, a.tree.Set(path, value)) }

func (a *agent) logged(path string, err error) error {
	if err != nil {
		a.log.Error("cannot write link", logkey.Path, path, logkey.Err, err)
	}
	return err
}

// memory keeps the identity of a pool in the tree. It is a poolstore.Memory.
type memory struct {
	*agent
	spec conf.Pool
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
