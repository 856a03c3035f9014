// Package resyncops is the part of marsd that resyncs replicas of its node without a command: an outdated copy, and a
// replica that an automatic failover has left on another branch. It also carries out the rejoins of a failback.
//
// # Guarantees
//
//   - It undoes an invalidation that would lose data. The writes that a failover has lost are saved first.
//   - The next marsd completes what a killed one has begun, or undoes it.
//   - A switch that an administrator has turned off stays off.
//   - The resync of an outdated copy pauses before it would lose its pre-resync snapshot.
package resyncops

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/rules/poolrules"
	"mars/cluster/internal/model/pool"
	"mars/cluster/internal/model/rejoin"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

const (
	scanInterval   = 3 * time.Second        // between two rounds over all resources
	rejoinInterval = 500 * time.Millisecond // between two rounds over the changed ones, if there are voters or requests
	pollInterval   = 100 * time.Millisecond // of an invalidation that waits
	warnInterval   = 30 * time.Minute       // between two equal warnings
	maxSteps       = 32                     // at the same time
)

// Config is what Run gets of the node.
type Config struct {
	Tree *symlinktree.Tree
	FS   vfs.FS
	Now  func() time.Time
	Log  *slog.Logger
	// Save copies a log durably from an offset on, and returns the name of the copy. It is idempotent.
	Save func(ctx context.Context, r symlinktree.Resource, log logfile.Info, from int64) (file string, err error)
}

// resyncer belongs to one resource. While busy is set, only the goroutine of its step uses it.
type resyncer struct {
	*Config
	res  symlinktree.Resource
	node string
	busy atomic.Bool

	refused    string // the poolrules.ResyncBasis of an attempt that would have lost data
	refusedAt  time.Time
	standstill standstill
	forked     time.Time // since when a rejoin is due; zero: it is not
	retry      retry
	warning    string // the last one
	warned     time.Time
}

// step can take long.
type step func(context.Context) error

type runner struct {
	Config
	resyncers map[symlinktree.Resource]*resyncer
	changed   map[symlinktree.Resource]bool // since their last round
	ordered   time.Time                     // when a round has last found the request of a failback
	steps     sync.WaitGroup
	turns     chan struct{}
}

// Run works until ctx ends.
func Run(ctx context.Context, cfg Config) {
	n := &runner{Config: cfg, resyncers: map[symlinktree.Resource]*resyncer{}, changed: map[symlinktree.Resource]bool{},
		turns: make(chan struct{}, maxSteps)}
	defer n.steps.Wait()
	var scanned time.Time
	seq := cfg.Tree.Seq()
	pause := rejoinInterval
	for wait.Sleep(ctx, pause) == nil {
		pause = scanInterval
		if schema.Voters.Exists(cfg.Tree) || time.Since(n.ordered) < rejoin.OrderLife {
			pause = rejoinInterval
			seq = n.noteChanges(seq)
		}
		scans := time.Since(scanned) >= scanInterval
		if scans {
			scanned = time.Now()
		}
		if scans || len(n.changed) > 0 {
			n.round(ctx, scans)
		}
	}
}

func (n *runner) noteChanges(seq uint64) (next uint64) {
	list, next, complete := n.Tree.Since(seq)
	for _, e := range list {
		if r := schema.Find(e.Path).Res; n.resyncers[r] != nil {
			n.changed[r] = true
		}
	}
	if !complete {
		for r := range n.resyncers {
			n.changed[r] = true
		}
	}
	return next
}

// round starts the steps that are due: for the changed resources, or with scans for all.
func (n *runner) round(ctx context.Context, scans bool) {
	c := n.session("").Status()
	all := symlinktree.Resources(c.Tree)
	maps.DeleteFunc(n.resyncers, func(r symlinktree.Resource, x *resyncer) bool { return !x.busy.Load() && !slices.Contains(all, r) })
	maps.DeleteFunc(n.changed, func(r symlinktree.Resource, _ bool) bool { return n.resyncers[r] == nil })
	running := len(lists.Filter(all, func(r symlinktree.Resource) bool {
		return schema.IsSyncing.Of(r, c.Node).Get(c.Tree) || (n.resyncers[r] != nil && n.resyncers[r].busy.Load())
	}))
	for _, r := range all {
		if n.resyncers[r] == nil {
			n.resyncers[r] = &resyncer{Config: &n.Config, res: r, node: c.Node}
			n.changed[r] = true
		}
		x := n.resyncers[r]
		one := *c
		if x.busy.Load() {
			continue
		}
		one.Res = string(r)
		one.Tree = n.Tree.Snapshot()
		if _, ordered := rejoin.Ordered(one.Tree, r, c.Node, c.Age); ordered {
			n.ordered = time.Now()
			n.changed[r] = true
		}
		var do step
		if scans {
			do = x.scan(&one, running < poolrules.MaxReplacements)
		}
		if do == nil && (n.changed[r] || (scans && !x.forked.IsZero())) {
			delete(n.changed, r)
			do = x.rejoinStep(&one)
		}
		if do != nil {
			running++
			n.start(ctx, x, do)
		}
	}
}

func (n *runner) start(ctx context.Context, x *resyncer, do step) {
	x.busy.Store(true)
	n.steps.Go(func() {
		defer x.busy.Store(false)
		n.turns <- struct{}{}
		defer func() { <-n.turns }()
		if ctx.Err() != nil {
			return
		}
		if err := do(ctx); err != nil && ctx.Err() == nil {
			x.warn(err)
		}
	})
}

// warn logs why a step has failed. An obstacle that lasts is repeated only after warnInterval.
func (x *resyncer) warn(err error) {
	if err.Error() == x.warning && time.Since(x.warned) < warnInterval {
		return
	}
	x.warning = err.Error()
	x.warned = time.Now()
	x.Log.Warn("not resyncing an outdated copy; see marsadm why", logkey.Resource, string(x.res), logkey.Err, err)
}

// scan returns the step that an earlier invalidation or an outdated copy needs; nil if there is none.
func (x *resyncer) scan(c *status.Context, maySync bool) step {
	x.expireRejoin()
	last := x.standstill
	x.standstill = standstill{}
	unchanged := func(_, position string) time.Duration {
		x.standstill = last
		if last.since.IsZero() || last.position != position {
			x.standstill = standstill{position, time.Now()}
		}
		return time.Since(x.standstill.since)
	}
	switch {
	case pool.ResyncRefused(c.Tree, x.res, x.node):
		if poolrules.RetriesResync(c, x.refused, time.Since(x.refusedAt)) || schema.IsPrimary.Of(x.res, x.node).Get(c.Tree) {
			x.refused = ""
			return func(context.Context) error { return x.finish(nil) }
		}
	case schema.Resyncing.Of(x.res, x.node).Exists(c.Tree):
		return x.resume
	case poolrules.ResyncDue(c, unchanged) && maySync:
		x.standstill = standstill{}
		return x.resync
	}
	return nil
}

// standstill tells since when an outdated copy has had a position.
type standstill struct {
	position string
	since    time.Time
}

func (c *Config) session(r symlinktree.Resource) *control.Session {
	opened := func(string) bool { return true } // replicarules.CheckUnattended demands an open disk
	env := control.Env{FS: c.FS, Now: c.Now, Poll: pollInterval, DiskPresent: opened}
	return control.InDaemon("invalidate", c.Tree, env, c.Log).For(string(r))
}
