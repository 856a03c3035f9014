// Package notifier sends the notifications of a node. See docs/internals/design/notifier.md.
package notifier

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"mars/cluster/status"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// Settings can change while a Notifier runs.
type Settings struct {
	Destinations []conf.Destination
	Delay        time.Duration // how long a problem has to last
	Proxy        *url.URL      // nil: that of the environment
}

// The times that follow from the delay.
func (s Settings) tick() time.Duration         { return min(time.Second, s.lookInterval()) }
func (s Settings) lookInterval() time.Duration { return min(s.Delay, conf.DefaultNotifyDelay) / 12 }
func (s Settings) pingInterval() time.Duration { return min(s.Delay, conf.DefaultNotifyDelay) }
func (s Settings) backoff() wait.Backoff {
	return wait.Backoff{Min: s.lookInterval() / 2, Max: s.pingInterval()}
}

// startGrace is how long a starting node only listens, so that it learns who sends, and what has been sent.
func (s Settings) startGrace() time.Duration {
	return max(3*s.lookInterval(), status.FreshAge+time.Second)
}

// Config has what a Notifier needs of its node.
type Config struct {
	Node   string
	FS     vfs.FS
	Tree   *symlinktree.Tree
	Log    *slog.Logger
	Now    func() time.Time       // the wall clock
	Status func() *status.Context // the present state as this node sees it

	Transport http.RoundTripper // replaces the network in a simulation; nil otherwise
}

// Notifier watches the cluster, and delivers messages while its node is the sender.
type Notifier struct {
	pending atomic.Pointer[Settings] // not applied yet
	changed chan struct{}

	// The rest belongs to the goroutine of Run.
	Config
	Settings
	started     time.Time
	outboxes    map[string]*outbox // by ID
	results     chan result
	electedAt   time.Time
	observer    *observer // nil while this node only listens
	restarts    restartWatch
	testToken   string // of the last notify-test
	testedAt    time.Time
	cannotWrite bool
}

// New returns a Notifier with its first settings.
func New(s Settings) *Notifier {
	n := &Notifier{changed: make(chan struct{}, 1), outboxes: make(map[string]*outbox), results: make(chan result),
		restarts: make(restartWatch)}
	n.Configure(s)
	return n
}

// Configure changes the settings. It never blocks.
func (n *Notifier) Configure(s Settings) {
	n.pending.Store(&s)
	wait.TrySend(n.changed)
}

// Run works until ctx ends. Without destinations it only waits for new settings.
func (n *Notifier) Run(ctx context.Context, cfg Config) {
	n.Config = cfg
	n.started = time.Now()
	var tick <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.changed:
			n.apply(*n.pending.Load())
		case r := <-n.results:
			n.finish(r)
		case <-tick:
		}
		tick = nil
		if len(n.outboxes) > 0 {
			n.step(ctx)
			tick = time.After(n.tick())
		}
	}
}

func (n *Notifier) step(ctx context.Context) {
	n.expireAnswers()
	n.answerTest(ctx)
	n.recordRestarts()
	if time.Since(n.started) >= n.startGrace() {
		n.decide()
		n.store() // before the first attempt
		n.startAttempts(ctx)
	}
	n.store()
}

// apply keeps the outboxes of the destinations that stay.
func (n *Notifier) apply(s Settings) {
	if s.Delay != n.Delay {
		n.observer = nil
	}
	n.Settings = s
	n.electedAt = time.Time{}
	maps.DeleteFunc(n.outboxes, func(id string, _ *outbox) bool {
		return !slices.ContainsFunc(s.Destinations, func(d conf.Destination) bool { return d.ID == id })
	})
	for _, to := range s.Destinations {
		if n.outboxes[to.ID] == nil {
			o := &outbox{to: to, file: slotFile{fs: n.FS, path: n.outboxPath(to.ID)}, added: time.Now()}
			o.load()
			n.outboxes[to.ID] = o
		}
		n.outboxes[to.ID].backoff = s.backoff()
	}
	if len(n.outboxes) == 0 {
		n.observer = nil
	}
	n.report(n.removeFormer())
}

func (n *Notifier) outboxPath(id string) string {
	return filepath.Join(n.Tree.Root(), schema.OutboxFile.Of(n.Node, id).Path)
}

// removeFormer deletes what is left of destinations that the settings no longer have.
func (n *Notifier) removeFormer() error {
	for at, e := range schema.Notifier.Row.In(n.Tree.List(schema.HostStatusDir.Of(n.Node).Path)) {
		if n.outboxes[at.Key] != nil {
			continue
		}
		if err := vfs.RemoveDurably(n.FS, n.outboxPath(at.Key)); err != nil {
			return err
		}
		if err := n.Tree.Delete(e.Path); err != nil {
			return err
		}
	}
	return nil
}

// store saves and publishes what has changed. A failure stops no delivery, and the next step tries again.
func (n *Notifier) store() {
	var failure error
	for _, o := range n.outboxes {
		if o.unsaved {
			err := o.save()
			o.unsaved = err != nil
			failure = cmp.Or(failure, err)
		}
		if path, text := o.link(n.Node, n.warmup()); !n.isPublished(path, text) {
			failure = cmp.Or(failure, n.Tree.Set(path, text))
		}
	}
	n.report(failure)
}

func (n *Notifier) isPublished(path, text string) bool {
	published, _ := n.Tree.Get(path)
	return published == text
}

// report logs the first of a series of failures to write.
func (n *Notifier) report(err error) {
	if err != nil && !n.cannotWrite {
		n.Log.Warn("cannot store the state of notifications, so some can be sent twice", logkey.Err, err)
	}
	n.cannotWrite = err != nil
}
