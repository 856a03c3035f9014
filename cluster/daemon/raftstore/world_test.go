package raftstore

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/faultnet"
	"mars/symlinktree"
)

// world is a cluster in a bubble. Only the goroutine of the test changes it.
type world struct {
	*testing.T
	rand   *rand.Rand
	net    *faultnet.Network
	names  []string
	nodes  map[string]*node
	group  schema.VoterGroup
	client func(context.Context, *Store) // runs beside each Store

	mu    sync.Mutex
	calls []*call // all that were sent
	burst burst
}

type node struct {
	*Store
	disk *crashfs.FS
	tree *symlinktree.Tree
	stop func() // nil: it is down
}

func address(name string) string { return "192.0.2." + string('1'+name[0]-'a') }

// inWorld runs a test with some nodes, of which a, b and c have founded a group.
func inWorld(t *testing.T, seed uint64, nodes int, client func(context.Context, *Store), test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, rand: rand.New(rand.NewPCG(seed, 0)), net: faultnet.New(seed), nodes: map[string]*node{}, client: client,
			names: []string{"a", "b", "c", "d", "e", "f"}[:nodes]}
		w.group = schema.VoterGroup{ID: 1, Nodes: w.names[:3], Founders: w.names[:3]}
		for _, name := range w.names {
			w.install(name)
		}
		defer w.stop(w.names...)
		w.start(w.names...)
		w.settle()
		test(w)
	})
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// install gives a node an empty disk, and a tree that has only the voters.
func (w *world) install(name string) {
	tree, err := symlinktree.Open("/mars", symlinktree.Options{FS: crashfs.New(0), Node: name, Create: true})
	w.must(err)
	w.nodes[name] = &node{disk: crashfs.New(w.rand.Uint64()), tree: tree}
	w.must(w.nodes[name].disk.MkdirAll("/mars"))
	w.must(tree.Set(schema.Voters.To(w.group)))
}

func (w *world) start(names ...string) {
	for _, name := range names {
		if n := w.nodes[name]; n.stop == nil {
			w.run(name, n)
		}
	}
}

func (w *world) run(name string, n *node) {
	host := w.net.Host(address(name))
	listener, err := host.Listen("tcp", address(name)+":1")
	w.must(err)
	a := New(Config{Node: name, Group: w.group.ID, Tree: n.tree, FS: n.disk, Log: slog.New(slog.DiscardHandler),
		Timeout: func(e Entry) time.Duration {
			timeout, _ := time.ParseDuration(string(e.Value)) // other values ask for no timeout
			return timeout
		},
		Connect: func(ctx context.Context, to string, _ time.Duration, use func(io.ReadWriteCloser) error) error {
			conn, err := host.Dial(ctx, "tcp", address(to)+":1")
			if err != nil {
				return err
			}
			context.AfterFunc(ctx, func() { conn.Close() })
			return use(recorder{conn, w})
		}})
	ctx, cancel := context.WithCancel(w.Context())
	var wg sync.WaitGroup
	wg.Go(func() { a.Run(ctx) })
	wg.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			wg.Go(func() { a.Serve(w.names[conn.RemoteAddr().String()[len("192.0.2.")]-'1'], conn) })
		}
	})
	if w.client != nil {
		wg.Go(func() { w.client(ctx, a) })
	}
	n.Store, n.stop = a, func() {
		cancel()
		host.Down()
		wg.Wait()
	}
}

// recorder keeps the calls on a connection.
type recorder struct {
	io.ReadWriteCloser
	w *world
}

func (r recorder) Write(p []byte) (int, error) {
	r.w.checkBurst()
	if bytes.Contains(p, []byte(`"Call"`)) {
		f, _, _ := readFrame(bytes.NewReader(p))
		r.w.mu.Lock()
		r.w.calls = append(r.w.calls, f.Call)
		r.w.mu.Unlock()
	}
	return r.ReadWriteCloser.Write(p)
}

// burst counts the frames of one instant.
type burst struct {
	at     time.Time
	frames int
}

// checkBurst fails the test if the nodes answer each other without end. The time of the bubble would never advance then.
func (w *world) checkBurst() {
	const mostFrames = 10_000
	w.mu.Lock()
	if now := time.Now(); !now.Equal(w.burst.at) {
		w.burst = burst{at: now}
	}
	w.burst.frames++
	isEndless := w.burst.frames > mostFrames
	w.mu.Unlock()
	if isEndless {
		w.Errorf("the nodes have sent more than %d frames without a pause", mostFrames)
		time.Sleep(time.Second)
	}
}

// repeatCalls lets a voter receive the last calls again.
func (w *world) repeatCalls(to string, count int) {
	w.mu.Lock()
	calls := w.calls[max(0, len(w.calls)-count):]
	w.mu.Unlock()
	for _, c := range calls {
		w.nodes[to].deliver(delivery{frame: frame{Call: c}})
		synctest.Wait()
	}
}

func (w *world) stop(names ...string) {
	for _, name := range names {
		if n := w.nodes[name]; n.stop != nil {
			n.stop()
			n.stop = nil
		}
	}
}

// pass lets time go by, in which each node gets the links after a random delay.
func (w *world) pass(d time.Duration) {
	for ; d > 0; d -= tick {
		_ = wait.Sleep(w.Context(), tick)
		name := w.pick(w.names)
		tree := w.nodes[name].tree
		w.must(tree.Set(schema.Voters.To(w.group)))
		for _, from := range w.others(name) {
			if text, ok := schema.Voter.Of(from).Lookup(w.nodes[from].tree); ok {
				w.must(tree.Set(schema.Voter.Of(from).To(text)))
			}
		}
	}
}

func (w *world) pick(names []string) string { return names[w.rand.IntN(len(names))] }

func (w *world) others(name string) []string {
	return slices.DeleteFunc(slices.Clone(w.names), func(other string) bool { return other == name })
}

// Get reads each link on the node that writes it.
func (w *world) Get(path string) (string, bool) {
	if at, ok := schema.Voter.Row.Match(path); ok {
		return w.nodes[at.Host].tree.Get(path)
	}
	_, text := schema.Voters.To(w.group)
	return text, true
}

func (w *world) Entry(path string) (symlinktree.Entry, bool) {
	text, ok := w.Get(path)
	return symlinktree.Entry{Path: path, Value: text}, ok
}

func (w *world) quorum() failover.Quorum {
	return failover.QuorumOf(w, func(name string) bool { return w.nodes[name].stop == nil })
}

func (w *world) await(what string, cond func() bool) {
	w.Helper()
	synctest.Wait()
	for began := time.Now(); !cond(); w.pass(tick) {
		if time.Since(began) > time.Minute {
			for _, name := range w.names {
				w.Logf("%s: %+v", name, failover.VoterOf(w, name))
			}
			w.Fatalf("waited in vain until %s; the link has %v", what, w.group.Nodes)
		}
	}
}

func (w *world) settle() {
	w.Helper()
	w.await("the voters are settled", func() bool { return w.quorum().Settled })
}

func (w *world) try(name string, limit time.Duration, changes ...Entry) ([]Entry, error) {
	ctx, cancel := context.WithTimeout(w.Context(), limit)
	defer cancel()
	return w.nodes[name].Swap(ctx, changes)
}

func (w *world) swap(name string, limit time.Duration, changes ...Entry) []Entry {
	w.Helper()
	got, err := w.try(name, limit, changes...)
	w.must(err)
	return got
}

func (w *world) isolate(name string) {
	for _, other := range w.others(name) {
		w.net.SetBoth(address(name), address(other), faultnet.Link{Hold: true})
	}
}

func (w *world) hasStore(name string) bool {
	kept, err := removeStores(w.nodes[name].cfg, 0)
	return kept != 0 || err != nil
}

// delay returns a crashfs.Fault.Delay that also ends with the test.
func (w *world) delay(d time.Duration) func(crashfs.Op) {
	return func(crashfs.Op) { _ = wait.Sleep(w.Context(), d) }
}

// slowDown delays each sync of a node.
func (w *world) slowDown(name string, d time.Duration) (repair func()) {
	return w.nodes[name].disk.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Delay: w.delay(d)})
}
