package events

import (
	"context"
	"errors"
	"sync"
	"time"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// maxPauseRounds is the longest pause after a copy that has failed or was incomplete, in rounds of the Keeper.
const maxPauseRounds = 60

// copier copies the entries of the other nodes.
type copier struct {
	cfg     Config
	running sync.WaitGroup

	mu      sync.Mutex
	origins map[string]*origin
}

// origin is the state of the copy of one node's entries.
type origin struct {
	// copied is the number up to which this marsd has all entries. It begins with 0, because a restart can have
	// interrupted a copy between two classes.
	copied  int64
	busy    bool
	alive   bool
	backoff wait.Backoff
	retryAt time.Time
}

func newCopier(cfg Config) *copier { return &copier{cfg: cfg, origins: make(map[string]*origin)} }

func (c *copier) wait() { c.running.Wait() }

// start begins a copy from each node that has announced new entries. It does not wait for the network.
func (c *copier) start(ctx context.Context, w *eventlog.Writer) {
	alive := c.cfg.Peers.Alive()
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, wanted := range announcedEntries(c.cfg.Tree) {
		o := c.origins[name]
		if o == nil {
			o = &origin{backoff: wait.Backoff{Min: c.cfg.Interval, Max: maxPauseRounds * c.cfg.Interval}}
			c.origins[name] = o
		}
		if o.alive != alive[name] {
			o.alive, o.retryAt = alive[name], time.Time{}
			o.backoff.Reset()
		}
		if name == c.cfg.Node || o.busy || wanted <= o.copied || time.Now().Before(o.retryAt) {
			continue
		}
		o.busy = true
		c.running.Go(func() { c.finish(o, wanted, c.copy(ctx, w, name, wanted, alive)) })
	}
}

// anyEntry stands for the newest entry of a node that has left the cluster. One complete answer is all that can be had.
const anyEntry = 1

// announcedEntries returns the number of the newest entry of each node, also of those that have left.
func announcedEntries(t *symlinktree.Tree) map[string]int64 {
	newest := make(map[string]int64)
	for at := range schema.Key.Row.In(t.List(schema.OrdersDir.Path)) {
		if trust.StandingOf(t, at.Host) == trust.Removed {
			newest[at.Host] = anyEntry
		}
	}
	for _, name := range symlinktree.Hosts(t) {
		newest[name] = max(newest[name], int64(schema.NewestEvent.Of(name).Get(t)))
	}
	return newest
}

func (c *copier) finish(o *origin, wanted, copied int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o.busy = false
	o.copied = max(o.copied, copied)
	if o.copied >= wanted {
		o.backoff.Reset()
	} else {
		o.retryAt = time.Now().Add(o.backoff.Next())
	}
}

// copy asks the origin, and then the other full nodes. It returns the number up to which this node has all entries.
func (c *copier) copy(ctx context.Context, w *eventlog.Writer, name string, wanted int64, alive map[string]bool) (copied int64) {
	for _, source := range c.sources(name, alive) {
		client := c.cfg.Peers.Client(source)
		if client == nil {
			continue
		}
		r := &receiver{writer: w, tree: c.cfg.Tree, origin: name, isRelayed: source != name, oldest: oldestSeq(c.cfg)}
		end, err := r.fetch(ctx, client)
		if err != nil && !errors.Is(err, context.Canceled) {
			c.cfg.Log.Debug("cannot copy events", logkey.Peer, source, "origin", name, logkey.Err, err)
		}
		if err == nil {
			end = max(end, anyEntry)
		}
		if copied = max(copied, end); copied >= wanted {
			break
		}
	}
	return copied
}

// sources returns the reachable nodes that can have the entries of an origin, that one first.
func (c *copier) sources(name string, alive map[string]bool) (sources []string) {
	tree := c.cfg.Tree
	if alive[name] && trust.StandingOf(tree, name) != trust.Removed {
		sources = append(sources, name)
	}
	if trust.IsBackup(tree, c.cfg.Node) {
		return sources
	}
	return append(sources, lists.Filter(symlinktree.Hosts(tree), func(h string) bool {
		return h != name && h != c.cfg.Node && alive[h] && trust.StandingOf(tree, h) == trust.Member && schema.NewestEvent.Of(h).Exists(tree)
	})...)
}
