package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/fullsync"
	"mars/cluster/internal/daemon/admission/auth"
	"mars/cluster/internal/daemon/admission/secrets"
	"mars/cluster/internal/daemon/admission/signing"
	"mars/cluster/internal/daemon/archiver"
	"mars/cluster/internal/daemon/auto/autorole"
	"mars/cluster/internal/daemon/backlog"
	"mars/cluster/internal/daemon/merge"
	"mars/cluster/internal/daemon/peers"
	"mars/cluster/internal/daemon/pitr/snapshots"
	"mars/cluster/internal/daemon/serve/inherited"
	"mars/cluster/internal/daemon/services"
	"mars/cluster/internal/daemon/verifier"
	"mars/cluster/internal/model/elapsed"
	"mars/cluster/internal/model/treefault"
	"mars/cluster/local"
	"mars/cluster/space"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/stuck"
	"mars/internal/sys/wait"
	"mars/internal/sys/window"
	"mars/symlinktree"
	"mars/transport"
)

// Version names the software in the greeting of a node. It is the same for all releases; Config.Build tells them apart.
const Version = "marsd-userspace-v0.1.x"

// Node is one running marsd: it owns the tree, the sessions with the peers, and a worker for each resource.
type Node struct {
	cfg             Config
	log             *slog.Logger
	tree            *symlinktree.Tree
	openedTree      atomic.Pointer[symlinktree.Tree] // tree, for Tree, which can be called before Run
	lock            *rootLock
	id              *transport.Identity
	server          *transport.Server
	exports         *exports
	defaultExportMu sync.Mutex    // held by chooseDefaultExport
	answerMu        sync.Mutex    // held by answerNudge, so that the link has the time of the last question
	answers         atomic.Uint64 // how many answerNudge has begun
	lastAlive       time.Time     // last heartbeat of the previous marsd
	// handsOver: Run ends for the next marsd, which takes the devices over.
	handsOver atomic.Bool
	handed    Handed                                     // guarded by mu
	leftover  map[symlinktree.Resource]int               // block devices of an earlier marsd; written before workers run
	inherited map[symlinktree.Resource]*inherited.Device // written before workers run
	// rotateSize can be reloaded; the rest of cfg stays as it was at the start.
	rotateSize    atomic.Int64
	ready         chan struct{} // closed when the node serves
	workersRun    chan struct{} // closed when each resource of the start has a worker
	workersEnded  chan struct{} // closed when shutdown has stopped them
	waiting       chan struct{} // closed when the node waits for a cluster
	peers         *peers.Set
	secrets       *secrets.Keeper // nil: there is no file that can change
	merger        *merge.Merger
	signatures    *signing.Keeper
	authenticator *auth.Authenticator
	auto          *autorole.Service
	services      services.Host
	space         *space.Watch
	spaceDue      chan struct{} // see measureSpaceSoon
	pageCache     *pagecache.Budget
	transfers     *window.Budget // memory of resyncs, repairs, rollbacks and moves
	verifiers     verifier.Shared
	slots         fullsync.Slots
	backlogs      backlog.Space
	linkAges      *elapsed.Links
	callTimeouts  callTimeouts

	snapshotRoom *snapshots.Room
	archiveTurns archiver.Turns
	firstImages  archiver.Turns
	finishing    sync.Map // has the resources for which finishEnds waits or works

	filter  local.Filter // for the links of the cluster
	linksMu sync.Mutex   // passes the snapshots to filter in order

	mu      sync.Mutex
	workers map[symlinktree.Resource]*worker
	// stopping: no worker is started any more.
	stopping  bool
	abandoned atomic.Bool
	wg        sync.WaitGroup // shutdown waits for it
	cancel    context.CancelCauseFunc
}

// NewNode checks the configuration. Nothing is opened before Run.
func NewNode(cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configuration of node %s: %w", cfg.Node, err)
	}
	n := &Node{
		cfg: cfg, log: cfg.Log.With(logkey.Node, cfg.Node),
		ready:        make(chan struct{}),
		workersRun:   make(chan struct{}),
		workersEnded: make(chan struct{}),
		waiting:      make(chan struct{}),
		workers:      make(map[symlinktree.Resource]*worker),
		space:        space.NewWatch(cfg.Reserves, cfg.Emergency),
		spaceDue:     make(chan struct{}, 1),
	}
	n.filter.Log = n.log
	n.filter.KeepIn(cfg.FS, cfg.Root, schema.HostLastValidFile.Of(cfg.Node).Path)
	n.peers = peers.New(n.peersConfig())
	n.pageCache = cfg.CacheBudget
	if n.pageCache == nil {
		n.pageCache = pagecache.New(cfg.PageCache)
	}
	n.transfers = window.NewBudget(window.NodeBytes)
	n.archiveTurns, n.firstImages = archiver.NewTurns(), archiver.NewFirstImages()
	n.snapshotRoom = &snapshots.Room{FS: cfg.roomFS(), Root: cfg.Root, Reserve: n.space.SnapshotReserve}
	n.rotateSize.Store(cfg.LogRotateSize)
	n.verifiers.SetRate(cfg.VerifyRate)
	return n, nil
}

// Ready is closed as soon as the node listens and its workers run.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Waiting is closed when there is no cluster in the root yet. The node runs, and marsadm can create or join a cluster.
func (n *Node) Waiting() <-chan struct{} { return n.waiting }

// Tree is the node's tree; nil before Run has opened it.
func (n *Node) Tree() *symlinktree.Tree { return n.openedTree.Load() }

// Run serves until ctx ends, then stops cleanly: devices released, checkpoints
// written, alive=0 published (not after HandOver). It returns the first fatal error, or nil.
func (n *Node) Run(ctx context.Context) error {
	lock, err := lockRoot(n.cfg.FS, n.cfg.Root)
	if err != nil {
		return err
	}
	defer n.callTimeouts.links.Do(heartbeatLimit, lock.close)
	n.lock = lock
	if err := n.openTree(); err != nil {
		return err
	}
	if err := n.cfg.disownSnapshots(n.tree.Snapshot()); err != nil {
		return err
	}
	n.forgetHeld()
	n.inherit()
	defer n.releaseInherited()
	caller, stop := ctx, ctx.Done()
	ctx, n.cancel = context.WithCancelCause(context.WithoutCancel(caller))
	defer n.cancel(nil)
	defer context.AfterFunc(caller, func() {
		if !n.abandoned.Load() {
			shutsDown := n.auto.BeginStop(n.HandsOver())
			n.handOverRoles(shutsDown) // while the node still receives from its peers
			n.announceStop()
		}
		n.cancel(context.Cause(caller))
	})()
	if err := n.awaitCluster(ctx); err != nil || ctx.Err() != nil || caller.Err() != nil {
		n.cancel(err)
		n.wg.Wait()
		return err
	}
	if err := n.openIdentity(); err != nil {
		return err
	}
	listener, err := n.listen()
	if err != nil {
		return err
	}
	if err := n.openExports(); err != nil {
		listener.Close()
		return err
	}
	// Only a node that has all its ports writes status links: a second daemon or a wrong address has failed before.
	n.server = n.peers.NewServer(n.id, &handler{n.peers, n})
	n.merger.Start()
	n.resetStaleStatus()
	n.allowPresentUnits()
	n.openServices(ctx)
	n.inheritLevel()
	n.lookAtSpace()
	n.publishInodes()
	n.publishNodeStatus() // alive=1 before the first heartbeat: marsadm checks both
	n.publishHeard()
	n.publishAnswerSupport()
	n.publishHeartbeat()
	seq := n.tree.Seq() // before the first change that dispatch has to see
	n.wg.Go(func() { n.watch(ctx) })
	n.wg.Go(func() {
		if err := n.server.Serve(listener); err != nil && ctx.Err() == nil {
			n.cancel(fmt.Errorf("serve %s: %w", listener.Addr(), err))
		}
	})
	n.wg.Go(func() { n.runHeartbeats(ctx) })
	n.wg.Go(func() { n.watchTreeFault(ctx) })
	if lock.boot != "" {
		n.wg.Go(func() { n.probeRoot(ctx) })
	}
	n.wg.Go(func() { n.signatures.Run(ctx) })
	if n.secrets != nil {
		n.wg.Go(func() { n.secrets.Watch(ctx, n.useSecrets) })
	}
	n.wg.Go(func() { n.runAutoService(ctx) })
	n.wg.Go(func() { n.runResyncs(ctx) })
	n.wg.Go(func() { n.publishLostTimes(ctx) })
	n.wg.Go(func() { n.watchSpace(ctx) })
	n.wg.Go(func() { n.watchPeers(ctx) })
	if n.cfg.Gossip {
		n.wg.Go(func() { n.peers.RunGossip(ctx) })
	}
	n.wg.Go(func() { n.dispatch(ctx, seq) })
	close(n.ready)
	n.log.Info("node runs", logkey.Root, n.cfg.Root, logkey.Addr, listener.Addr().String())

	<-ctx.Done()
	limit := 2 * (shutdownTimeout + 5*shutdownGrace)
	if n.callTimeouts.rootHangs() {
		limit = heartbeatLimit
	}
	if !new(stuck.CallTimeout).Do(limit, n.shutdown) {
		return fmt.Errorf("no clean stop in %s: %w", n.cfg.Root, treefault.ErrHangs)
	}
	if err := context.Cause(ctx); err != nil && !errors.Is(err, context.Canceled) {
		if errors.Is(err, transport.ErrDuplicate) { // the service manager restarts it, and each greeting interrupts the machine that stays
			wait.AtMost(n.cfg.AliveWindow, stop)
		}
		return err
	}
	return nil
}

// resetStaleStatus resets the status links that a killed marsd has left, before the first heartbeat makes them
// credible: there is no device, and no disk is open. is-primary stays until the real end of this node's log is known.
func (n *Node) resetStaleStatus() {
	node := n.cfg.Node
	for _, r := range symlinktree.Resources(n.tree.Snapshot()) {
		var stale []string
		if left, _ := n.leftDevices(r); len(left) == 0 { // else a process may have a device open, and wait for this marsd
			stale = []string{schema.DeviceOn.Of(r, node).Path, schema.OpenCount.Of(r, node).Path}
		}
		for _, flag := range []schema.Flag{schema.IsAttached, schema.IsReplaying, schema.IsCopying, schema.IsSyncing} {
			stale = append(stale, flag.Of(r, node).Path)
		}
		for _, path := range stale {
			if _, ok := n.tree.Get(path); ok {
				n.put(path, "0")
			}
		}
	}
}

// shutdownTimeout bounds a clean stop: once for the resources without, and once for those with block devices. Later
// workers are stopped without write-back, which the log makes safe. Both and handOverRoles take less than TimeoutStopSec of
// marsd.service.
const shutdownTimeout = 50 * time.Second

// shutdownGrace is how long workers may then take to close everything.
const shutdownGrace = time.Second

// shutdown stops the workers first, because peers still have to receive their last links, and then the rest.
func (n *Node) shutdown() {
	n.mu.Lock()
	n.stopping = true
	// The workers whose devices stay are stopped last, because the users of these devices wait from then on.
	var idle, serving []*worker
	for _, w := range n.workers {
		if w.device.Outlives() {
			serving = append(serving, w)
		} else {
			idle = append(idle, w)
		}
	}
	n.mu.Unlock()
	n.stopWorkers(idle)
	n.stopWorkers(serving)
	n.announceStop()
	close(n.workersEnded)
	if !n.abandoned.Load() {
		n.publishEnd()
		n.peers.DrainFeed()
	}
	n.exports.server.Close()
	n.server.Close()
	n.wg.Wait()
	if !n.abandoned.Load() {
		if err := n.signatures.Close(); err != nil {
			n.log.Warn("cannot store the signatures of links", logkey.Err, err)
		}
	}
}

// publishEnd publishes that marsd has stopped, unless a successor follows: peers and cluster managers fail over from a
// stopped primary. With a successor, a last heartbeat covers the short time in which no process holds the lock of the
// root.
func (n *Node) publishEnd() {
	if n.HandsOver() {
		n.publishHeartbeat()
		return
	}
	n.put(schema.Alive.Of(n.cfg.Node).To(false))
}

func (n *Node) stopWorkers(workers []*worker) {
	for _, w := range workers {
		if n.abandoned.Load() {
			w.cancel()
		} else {
			w.Closing.Store(true)
			w.Wake()
		}
	}
	late, stop := context.WithTimeout(context.Background(), shutdownTimeout)
	defer stop()
	if !awaitStopped(late, workers) {
		for _, w := range workers {
			if !wait.TryReceive(w.done) {
				n.log.Error("a resource does not stop; what is missing on its disk is in its log", logkey.Resource, string(w.Res))
				w.cancel()
			}
		}
		grace, stop := context.WithTimeout(context.Background(), shutdownGrace)
		defer stop()
		if n.abandoned.Load() {
			grace = context.Background()
		}
		awaitStopped(grace, workers) // a worker whose disk does not answer is abandoned
	}
}

// awaitStopped waits until all workers have ended. It returns false if ctx ends before.
func awaitStopped(ctx context.Context, workers []*worker) bool {
	for _, w := range workers {
		if wait.For(ctx, w.done) != nil {
			return false
		}
	}
	return true
}

func (n *Node) openTree() error {
	n.openLinkAges()
	clock := symlinktree.NewClock(n.cfg.Now)
	tree, err := symlinktree.Open(n.cfg.Root,
		symlinktree.Options{FS: n.cfg.FS, Node: n.cfg.Node, Clock: clock, Log: n.log, PollInterval: n.cfg.TreePoll})
	if err != nil {
		return fmt.Errorf("open tree %s: %w", n.cfg.Root, err)
	}
	n.tree = tree
	n.signatures = signing.Open(signing.Config{Node: n.cfg.Node, FS: n.cfg.FS, Log: n.log, Tree: tree})
	n.authenticator = &auth.Authenticator{Node: n.cfg.Node, Tree: tree, Now: n.cfg.Now, Log: n.log, Secrets: n.cfg.secrets}
	n.merger = merge.New(n.mergeConfig())
	n.peers.Attach(tree, n.merger, n.signatures, n.authenticator)
	n.auto = n.newAutoService()
	n.openedTree.Store(tree)
	return nil
}

// awaitCluster waits until there is a cluster in the root: marsd may be started
// before marsadm create-cluster or join-cluster.
func (n *Node) awaitCluster(ctx context.Context) error {
	problem := ""
	for waiting := false; ; waiting = true {
		problem = n.watchSecret(problem)
		if schema.UUID.Exists(n.tree) {
			if schema.Address.Of(n.cfg.Node).Exists(n.tree) {
				return nil
			}
			if hosts := symlinktree.Hosts(n.tree.Snapshot()); len(hosts) > 0 {
				return fmt.Errorf("%s belongs to a cluster of %s, which does not know a node %q: "+
					"is --node right? (marsadm join-cluster adds a node)",
					n.cfg.Root, strings.Join(hosts, ", "), n.cfg.Node)
			}
		}
		if !waiting {
			alive := schema.Alive.Of(n.cfg.Node)
			n.put(alive.To(true)) // an earlier marsd has set it to 0
			defer func() {
				if ctx.Err() != nil {
					n.put(alive.To(false))
				}
			}()
			close(n.waiting)
			n.log.Info("no cluster here yet: waiting for marsadm create-cluster or join-cluster", logkey.Root, n.cfg.Root)
		}
		n.publishHeartbeat() // marsadm join-cluster waits for a sign that marsd runs
		if wait.Sleep(ctx, n.cfg.Scan) != nil {
			return nil
		}
		if _, err := n.tree.Rescan("", schema.AddressDir.Path, schema.LocalDir.Of(n.cfg.Node).Path); err != nil {
			return fmt.Errorf("read tree %s: %w", n.cfg.Root, err)
		}
		if request, ok := schema.RedeemRequest.Of(n.cfg.Node).Lookup(n.tree); ok {
			n.removeRequest(schema.RedeemRequest.Of(n.cfg.Node).Path)
			n.wg.Go(func() { n.redeem(ctx, request) })
		}
	}
}

func (n *Node) listen() (net.Listener, error) {
	addr, err := peers.DataAddr(n.cfg.Bind)
	if err != nil {
		return nil, err
	}
	listen := n.cfg.Network.Listen
	if listen == nil {
		listen = net.Listen
	}
	l, err := listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("data port: %w (another marsd? choose one with --bind)", err)
	}
	return l, nil
}

// put writes a status link of this node; a failure is logged, and the next round tries again.
func (n *Node) put(path, value string) { local.Put(n.tree, n.log, path, value) }

func (n *Node) watch(ctx context.Context) {
	if err := n.tree.Watch(ctx); err != nil && ctx.Err() == nil {
		n.cancel(fmt.Errorf("watch %s: %w", n.cfg.Root, err))
	}
}

// stopAsDuplicate stops this node because another machine runs under its name. The links of the node belong to that
// machine now, so this one publishes nothing more.
func (n *Node) stopAsDuplicate(err error) {
	n.log.Error("this machine stops: another one runs under its node name", logkey.Err, err)
	n.Abandon()
	n.cancel(err)
}
