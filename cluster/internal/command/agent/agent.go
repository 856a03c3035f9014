// Package agent is the part of marsd that manages the disks in its pools, so that a command on any node can place a
// replica by writing links. It publishes the pools of its node, creates and enlarges disks, joins resources with them,
// and deletes released disks. On a primary it requests replicas for missing copies, and removes members that stay
// unreachable.
//
// # Guarantees
//
//   - Each step follows from the tree and the disks, so the next marsd finishes what a killed one has begun.
//   - Disks are created only in the configured pools, and never on a backup node.
//   - A disk is deleted only if a link releases it by name, no resource uses it, and the node does not protect its
//     recovery window. A missing link or a lost tree deletes no data. Only the empty disks of a replacement, which this
//     marsd has created and never used, need no such link.
//   - A slow step of one resource does not delay the others, except while an LVM command runs in the same pool.
package agent

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/model/pool"
	"mars/cluster/internal/model/trust"
	"mars/cluster/internal/storage/poolstore"
	"mars/internal/format/poolspec"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/stuck"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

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
	env     control.Env
	node    string
	log     *slog.Logger
	stores  map[string]*poolstore.Store
	started symlinktree.Stamp

	scanSoon atomic.Bool           // the next scan is due after copyScanInterval
	turnMu   sync.Mutex            // held from counting the replacements until a further one has begun
	unjoined sync.Map              // by resource: the schema.PlacedReplica of a replacement with new disks, until it joins
	locks    map[string]*poolLocks // like stores
	wg       sync.WaitGroup
	mu       sync.Mutex
	running  map[symlinktree.Resource]chan struct{} // wakes the goroutine of a resource with unfinished requests
}

// poolLocks belong to one pool, so that a pool that hangs delays no other.
type poolLocks struct {
	scan    stuck.CallTimeout
	publish sync.Mutex
}

// Run manages the pools of this node until ctx ends. It withdraws the pools that only an earlier marsd had. env is the
// machine with the pools.
func Run(ctx context.Context, tree *symlinktree.Tree, env control.Env, specs []poolspec.Spec, log *slog.Logger) {
	a := &agent{
		tree: tree, env: env, node: tree.Node(), log: log, started: tree.Clock().Now(),
		stores: make(map[string]*poolstore.Store), running: make(map[symlinktree.Resource]chan struct{}),
		locks: make(map[string]*poolLocks),
	}
	for _, spec := range specs {
		a.stores[spec.Name] = poolstore.New(env.WithDefaults().FS, spec, a.node, memory{a, spec})
		a.locks[spec.Name] = new(poolLocks)
	}
	defer a.wg.Wait()
	a.wg.Go(func() { (&replacer{agent: a}).run(ctx) })
	a.scan(ctx)
	if len(specs) == 0 {
		return
	}
	a.wg.Go(func() {
		for last := time.Now(); wait.Sleep(ctx, copyScanInterval) == nil; {
			if a.scanSoon.Swap(false) || time.Since(last) >= scanInterval {
				a.scan(ctx)
				last = time.Now()
			}
		}
	})
	a.dispatch(ctx)
}

// dispatch wakes the resources whose links change.
func (a *agent) dispatch(ctx context.Context) {
	changed, stop := a.tree.Subscribe()
	defer stop()
	var list []symlinktree.Entry
	for seq, complete := a.tree.Seq(), false; ; list, seq, complete = a.tree.Since(seq) {
		if !complete {
			for _, r := range symlinktree.Resources(a.tree) {
				a.wake(ctx, r)
			}
		}
		for _, e := range list {
			switch at := schema.Find(e.Path); at.Row {
			case schema.Placed.Row, schema.DiskOrder.Row, schema.PoolReport.Row, schema.Release.Row,
				schema.Size.Row, schema.Disk.Row, schema.Attach.Row, schema.Primary.Row, schema.Protected.Row:
				a.wake(ctx, at.Res)
			case schema.IsSyncing.Row, schema.CopyStopped.Row, schema.KnownPool.Row:
				if at.Host == a.node {
					a.scanSoon.Store(true)
				}
			}
		}
		if wait.For(ctx, changed) != nil {
			return
		}
	}
}

func (a *agent) wake(ctx context.Context, r symlinktree.Resource) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if again, runs := a.running[r]; runs {
		if len(again) == 0 {
			again <- struct{}{}
		}
		return
	}
	again := make(chan struct{}, 1)
	a.running[r] = again
	a.wg.Go(func() { a.work(ctx, r, again) })
}

// work reconciles a resource until nothing is left to do.
func (a *agent) work(ctx context.Context, r symlinktree.Resource, again chan struct{}) {
	for pause := retryMin; ; pause = min(pause*3/2, retryMax) {
		if a.reconcile(ctx, r) == nil && a.retire(r) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-again:
		case <-time.After(pause):
		}
	}
}

// retire stops the work on a resource unless its links have changed again.
func (a *agent) retire(r symlinktree.Resource) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.running[r]) > 0 {
		return false
	}
	delete(a.running, r)
	return true
}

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

func (a *agent) session(r symlinktree.Resource) *control.Session {
	return control.InDaemon("pool", a.tree, a.env, a.log).For(string(r))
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
