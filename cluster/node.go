package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"

	"mars/cluster/daemon"
	"mars/cluster/daemon/admission"
	"mars/cluster/daemon/autorole"
	"mars/cluster/daemon/events"
	"mars/cluster/daemon/export"
	"mars/cluster/daemon/logs"
	"mars/cluster/daemon/notifier"
	"mars/cluster/daemon/peers"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/services"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/daemon/worker"
	"mars/cluster/model/elapsed"
	"mars/cluster/model/message"
	"mars/cluster/model/space"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/logkey"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/wait"
	"mars/symlinktree"
	"mars/transport"
)

// Version names the software in the greeting of a node. It is the same for all releases; Config.Build tells them apart.
const Version = "marsd-userspace-v0.1.x"

// Node is one running marsd: it owns the tree, the sessions with the peers, and a worker for each resource.
type Node struct {
	cfg        Config // it stays as it was at the start; Reload passes new settings on to the parts
	log        *slog.Logger
	tree       *symlinktree.Tree
	openedTree atomic.Pointer[symlinktree.Tree] // tree, for Tree, which can be called before Run
	id         *transport.Identity
	server     *transport.Server
	nbdTLS     atomic.Pointer[tls.Config] // of the NBD port

	ready        chan struct{} // closed when the node serves
	stopping     chan struct{}
	workersRun   chan struct{} // closed when each resource of the start has a worker
	workersEnded chan struct{} // closed when shutdown has stopped them
	waiting      chan struct{} // closed when the node waits for a cluster

	// The parts. None of them knows the Node; parts.go gives them what they need.
	workers       *worker.Set
	peers         *peers.Set
	root          *daemon.RootWatch
	status        *daemon.StatusPublisher
	notifier      *notifier.Notifier
	events        *events.Keeper
	eventQueue    *eventlog.Queue
	exports       *export.Server
	leftovers     *export.Leftovers
	secrets       *admission.Secrets // nil: there is no file that can change
	merger        *peers.Merger
	signatures    *admission.Keys
	authenticator *admission.Authenticator
	auto          *autorole.Service
	services      services.Host
	triggers      *services.TriggerWriter
	space         *space.Watch
	spaceMonitor  *daemon.SpaceMonitor
	snapshotRoom  *snapshots.Room
	logSaver      *logs.Saver
	pageCache     *pagecache.Budget
	linkAges      *elapsed.Links

	filter  replica.Filter // for the links of the cluster
	linksMu sync.Mutex     // passes the snapshots to filter in order

	abandoned atomic.Bool
	wg        sync.WaitGroup // shutdown waits for it
	cancel    context.CancelCauseFunc
}

// NewNode checks the configuration. Nothing is opened before Run.
func NewNode(cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configuration of node %s: %w", cfg.Node, err)
	}
	eventQueue := eventlog.NewQueue(cfg.Now)
	n := &Node{
		cfg: cfg, log: eventlog.WithActions(cfg.Log, cfg.Node, eventQueue.Record).With(logkey.Node, cfg.Node), eventQueue: eventQueue,
		ready: make(chan struct{}), stopping: make(chan struct{}),
		workersRun:   make(chan struct{}),
		workersEnded: make(chan struct{}),
		waiting:      make(chan struct{}),
		space:        space.NewWatch(cfg.Reserves, cfg.Emergency),
	}
	n.filter.Log = n.log
	n.filter.KeepIn(cfg.FS, cfg.Root, schema.HostLastValidFile.Of(cfg.Node).Path)
	n.workers = worker.NewSet(n.workerConfig())
	n.leftovers = export.NewLeftovers(export.LeftoversConfig{Node: cfg.Node, Log: n.log, BlockDevices: cfg.BlockDevices, FuseDevices: cfg.FuseDevices})
	n.peers = peers.New(n.peersConfig())
	n.notifier = notifier.New(cfg.notifySettings())
	n.pageCache = cfg.CacheBudget
	if n.pageCache == nil {
		n.pageCache = pagecache.New(cfg.PageCache)
	}
	n.snapshotRoom = &snapshots.Room{
		FS: cfg.roomFS(), Root: cfg.Root, Dir: cfg.SnapshotDir, Reserve: n.space.SnapshotReserve, Users: n.workers.SpaceUsers,
	}
	n.logSaver = &logs.Saver{FS: cfg.FS, Root: cfg.Root, Now: cfg.Now, Log: n.log, CheckRoom: n.snapshotRoom.Check}
	n.workers.SetRotateSize(cfg.LogRotateSize)
	n.workers.SetVerifyRate(cfg.VerifyRate)
	return n, nil
}

// Ready is closed as soon as the node listens and its workers run.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Stopping returns a channel that is closed when a node that was ready begins to stop, also if it does so by itself.
func (n *Node) Stopping() <-chan struct{} { return n.stopping }

// Waiting is closed when there is no cluster in the root yet. The node runs, and marsadm can create or join a cluster.
func (n *Node) Waiting() <-chan struct{} { return n.waiting }

// Tree is the node's tree; nil before Run has opened it.
func (n *Node) Tree() *symlinktree.Tree { return n.openedTree.Load() }

// Run serves until ctx ends, then stops cleanly: devices released, checkpoints
// written, alive=0 published (not after HandOver). It returns the first fatal error, or nil.
func (n *Node) Run(ctx context.Context) error {
	root, err := daemon.OpenRootWatch(n.rootConfig())
	if err != nil {
		return err
	}
	defer root.Close()
	n.root = root
	if err := n.openTree(); err != nil {
		return err
	}
	if err := n.workers.ForgetOlderRun(n.tree); err != nil {
		return err
	}
	isReload := n.cfg.Inherited != nil
	n.leftovers.Inherit(n.tree, n.cfg.Inherited)
	n.cfg.Inherited = nil
	defer n.leftovers.ReleaseInherited()
	caller, stop := ctx, ctx.Done()
	ctx, n.cancel = context.WithCancelCause(context.WithoutCancel(caller))
	defer n.cancel(nil)
	defer context.AfterFunc(caller, func() {
		if !n.abandoned.Load() {
			shutsDown := n.auto.BeginStop(n.HandsOver())
			if !n.HandsOver() { // a reload moves nothing
				n.workers.HandOverRoles(shutsDown) // while the node still receives from its peers
			}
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
	n.events = events.New(n.eventsConfig())
	n.server = n.peers.NewServer(n.id, n.newHandler())
	n.merger.Start()
	if !isReload {
		n.status.RenewAlive()
	}
	n.status.ResetStaleStatus(n.leftovers)
	n.triggers.AllowPresentUnits()
	n.openServices(ctx)
	n.workers.Attach(n.sharedParts())
	n.spaceMonitor.InheritLevel()
	n.spaceMonitor.Measure()
	n.status.PublishFirst()
	seq := n.tree.Seq() // before the first change that dispatch has to see
	n.wg.Go(func() { n.watch(ctx) })
	n.wg.Go(func() {
		if err := n.server.Serve(listener); err != nil && ctx.Err() == nil {
			n.cancel(fmt.Errorf("serve %s: %w", listener.Addr(), err))
		}
	})
	n.wg.Go(func() { n.status.Run(ctx) })
	n.wg.Go(func() { n.root.FenceDuringFaults(ctx, n.tree) })
	n.wg.Go(func() { n.root.Probe(ctx) })
	n.wg.Go(func() { n.signatures.Run(ctx) })
	if n.secrets != nil {
		n.wg.Go(func() { n.secrets.Watch(ctx, n.useSecrets) })
	}
	n.wg.Go(func() { n.runAutoService(ctx) })
	n.wg.Go(func() { n.runControllers(ctx) })
	n.wg.Go(func() { n.events.Run(ctx) })
	n.wg.Go(func() { n.runNotifier(ctx) })
	n.wg.Go(func() { n.spaceMonitor.Run(ctx) })
	n.wg.Go(func() { n.watchPeers(ctx) })
	if n.cfg.Gossip {
		n.wg.Go(func() { n.peers.RunGossip(ctx) })
	}
	n.wg.Go(func() { n.dispatch(ctx, seq) })
	close(n.ready)
	n.log.Info("node runs", logkey.Root, n.cfg.Root, logkey.Addr, listener.Addr().String())

	<-ctx.Done()
	close(n.stopping)
	limit := 2 * (worker.StopTimeout + 5*worker.StopGrace)
	if n.root.Hangs() {
		limit = daemon.RootWriteLimit
	}
	if !new(wait.CallTimeout).Do(limit, n.shutdown) {
		return fmt.Errorf("no clean stop in %s: %w", n.cfg.Root, message.ErrTreeHangs)
	}
	if err := context.Cause(ctx); err != nil && !errors.Is(err, context.Canceled) {
		if errors.Is(err, transport.ErrDuplicate) { // the service manager restarts it, and each greeting interrupts the machine that stays
			wait.AtMost(n.cfg.AliveWindow, stop)
		}
		return err
	}
	return nil
}

// Abandon makes Run end like a killed process when its context ends: nothing is written back, released or published.
// Call it before the context is cancelled. A simulated power cut uses it, and a node that has to stop because another
// machine runs under its name.
func (n *Node) Abandon() { n.abandoned.Store(true) }

// AwaitRecovery waits until Ready is closed and each resource has attached its disk and read its logs, and a primary
// that need not wait for other members serves its device. It does not wait for a resource that has failed, or has made
// no progress for Config.DiskGracePeriod. It returns the cause of ctx if that ends before.
func (n *Node) AwaitRecovery(ctx context.Context) error {
	if err := wait.For(ctx, n.workersRun); err != nil {
		return err
	}
	n.workers.AwaitRecovery(ctx)
	return context.Cause(ctx)
}

// shutdown stops the workers first, because peers still have to receive their last links, and then the rest.
func (n *Node) shutdown() {
	n.workers.Stop()
	n.announceStop()
	close(n.workersEnded)
	if !n.abandoned.Load() {
		n.publishEnd()
		n.peers.DrainFeed()
	}
	n.exports.NBD.Close()
	n.server.Close()
	n.wg.Wait()
	n.closeEvents()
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
		n.status.PublishHeartbeat()
		return
	}
	n.put(schema.Alive.Of(n.cfg.Node).To(false))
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
	n.signatures = admission.OpenKeys(admission.KeysConfig{Node: n.cfg.Node, FS: n.cfg.FS, Log: n.log, Tree: tree})
	n.authenticator = &admission.Authenticator{Node: n.cfg.Node, Tree: tree, Now: n.cfg.Now, Log: n.log, Secrets: n.cfg.secrets}
	n.merger = peers.NewMerger(n.mergeConfig())
	n.peers.Attach(tree, n.merger, n.signatures, n.authenticator)
	n.auto = n.newAutoService()
	n.status = daemon.NewStatusPublisher(n.statusConfig())
	n.spaceMonitor = daemon.NewSpaceMonitor(n.spaceConfig())
	n.triggers = services.NewTriggerWriter(services.TriggerConfig{Node: n.cfg.Node, Root: n.cfg.Root, Tree: tree, Log: n.log, Repeat: n.cfg.RetryMax})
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
			n.log.Info("no cluster here yet: waiting for marsadm setup, create-cluster or join-cluster", logkey.Root, n.cfg.Root)
		}
		n.status.PublishHeartbeat() // marsadm join-cluster waits for a sign that marsd runs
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
func (n *Node) put(path, value string) { replica.Put(n.tree, n.log, path, value) }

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
