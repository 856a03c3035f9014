package sim

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster"
	"mars/cluster/daemon/export"
	"mars/cluster/model/space"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/oracle"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

const (
	root     = "/mars"
	diskPath = "/dev/lv"
	res      = symlinktree.Resource("r")
	size     = 64 << 10 // of the device at first
	growth   = 16 << 10 // largest growth of the device
	granule  = 4 << 10  // of a full sync
	uuid     = "sim_1.000000000"
)

var names = []string{"a", "b", "c", "d", "e"}

// world is one run: the cluster, its events, and the results of the checks.
type world struct {
	s     *schedule
	log   io.Writer // logs of the nodes; nil: discarded
	net   *faultnet.Network
	begin time.Time
	nodes []*node
	base  []byte // initial content of all disks
	// wrap adds the file layer of a mutant to a node; nil: none.
	wrap      func(n *node, fs *crashfs.FS) vfs.FS
	mutated   func(w *world, n *node) // replaces a handover
	hasty     bool                    // nodes do not wait for others before they become primary
	spoil     func(w *world)          // changes the nodes before both sides of a split brain are checked
	misadvise func(s step) step       // changes each command that marsadm why recommends
	// snapshots has the content of each snapshot that a check has seen, by node and token.
	snapshots map[string][]byte
	// model replaces the applications and their journals in a scenario; nil in all other runs.
	model *model
	// misfailover replaces marsadm failover.
	misfailover func(f *failoverRun) bool
	// configure changes the settings of each marsd; nil: none.
	configure func(inc *incarnation, c *cluster.Config)

	mu        sync.Mutex
	trace     []string
	found     []finding
	history   []*writeHistory
	sessions  []*session
	roundTrip time.Duration // between all nodes, without faults
	rate      int64         // of each connection without faults, in bytes a second; 0: unlimited
	faults    []*fault      // of the network, while they last
	allFaults []*fault      // of the network and of disks, also past ones
	round                   // the current one
	burst     bool
	released  map[string]bool // volumes that the application does not use any more
	confirmed int             // FLUSHes that have waited for all members
	twins     []*node         // clones of nodes
	links     *links
	budgets   []*pagecache.Budget // of each run of marsd with a small cache
	tally     stats
	work      sync.WaitGroup
	running   atomic.Int32  // events whose commands have not ended
	outages   atomic.Int32  // events that keep the round from ending
	ended     chan struct{} // closed when everything has to end
}

// finding is a violation of a rule.
type finding struct {
	rule, text string
	at         time.Duration
}

func (f finding) String() string { return fmt.Sprintf("%s at %v: %s", f.rule, f.at, f.text) }

// result is the result of a run.
type result struct {
	found []finding
	trace []string
	stats stats

	directLog int64 // see world.directLog
}

type stats struct {
	snapshots                                                int
	writes, acked, checks, crashes, commands, refused, dials int
	confirmed, shown, forced, splits, grown, emergency       int
	verified, repaired                                       int // by the last check
	added, removed                                           int // volumes
	rounds, reversed, judged                                 int
	failovers, wrongFailovers, compared, followed            int            // of marsadm failover
	succeeded, demanded                                      map[string]int // commands of scenarios, by name; those that had to succeed
	took                                                     time.Duration  // in fake time
}

// has reports whether the run has violated a rule.
func (r *result) has(rule string) bool {
	for _, f := range r.found {
		if f.rule == rule {
			return true
		}
	}
	return false
}

// options are the options of a run beside its schedule.
type options struct {
	handover  func(w *world, n *node)   // of a mutant
	spoil     func(w *world)            // of a mutant
	hasty     bool                      // of a mutant: nodes do not wait for others before they become primary
	misadvise func(s step) step         // of a mutant
	failover  func(f *failoverRun) bool // of a mutant
	script    func(w *world)            // replaces the events
	model     *model                    // replaces the events and all checks
	configure func(inc *incarnation, c *cluster.Config)
	log       io.Writer
	wrap      func(n *node, fs *crashfs.FS) vfs.FS
}

// run plays a schedule in its own synctest bubble.
func run(t *testing.T, s *schedule, opt options) (r *result) {
	t.Helper()
	if runtime.GOMAXPROCS(0) == 1 { // the run must be repeatable, which the garbage collector would prevent
		runtime.GC()
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
	}
	synctest.Test(t, func(t *testing.T) {
		w := &world{s: s, log: opt.log, wrap: opt.wrap, mutated: opt.handover, hasty: opt.hasty, spoil: opt.spoil, misadvise: opt.misadvise, misfailover: opt.failover, net: faultnet.New(s.seed), begin: time.Now(), ended: make(chan struct{})}
		w.configure = opt.configure
		if w.model = opt.model; w.model != nil {
			w.model.w, w.wrap = w, w.model.wrap
		}
		r = w.play(opt.script)
	})
	return r
}

func (w *world) play(script func(w *world)) *result {
	w.links, w.snapshots = newLinks(w), make(map[string][]byte)
	w.released = make(map[string]bool)
	w.build()
	w.round = round{hurry: make(chan struct{})}
	for _, n := range w.nodes {
		w.start(n)
	}
	switch {
	case w.model != nil:
		w.model.play()
	case script != nil:
		script(w)
		w.finish()
	default:
		w.playRounds()
		w.verifyAtEnd()
	}
	close(w.ended)
	for _, n := range slices.Concat(w.nodes, w.twins) {
		w.stop(n)
	}
	w.work.Wait()
	time.Sleep(time.Minute) // in fake time: the probes of memberlist time out
	w.checkBuffersFreed()
	return &result{found: w.found, trace: w.trace, stats: w.count(), directLog: w.directLog()}
}

func (w *world) now() time.Duration { return time.Since(w.begin) }

// note adds a line to the trace.
func (w *world) note(format string, args ...any) {
	line := fmt.Sprintf("%9.3f ", w.now().Seconds()) + fmt.Sprintf(format, args...)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trace = append(w.trace, line)
	if w.log != nil {
		fmt.Fprintln(w.log, "SIM "+line)
	}
}

// maxFindings limits the findings of one run: the first ones matter.
const maxFindings = 8

func (w *world) violation(rule, format string, args ...any) {
	if slices.Contains(strings.Split(*ignoreFlag, ","), rule) {
		return
	}
	f := finding{rule, fmt.Sprintf(format, args...), w.now()}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.found) < maxFindings {
		w.found = append(w.found, f)
		if w.log != nil {
			fmt.Fprintln(w.log, "SIM FINDING "+f.String())
		}
	}
}

func (w *world) failed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.found) > 0
}

func (w *world) rng(what uint64) *rand.Rand { return rand.New(rand.NewPCG(w.s.seed, what)) }

// node is a machine with its disks, its clock, and marsd, which can be down.
type node struct {
	mu       sync.Mutex // guards fs and inc
	w        *world
	i        int
	name     string
	ip       string
	fs       *crashfs.FS
	clock    *clock
	inc      *incarnation // nil: marsd is down
	lives    int
	noApp    int  // > 0: the application is stopped
	unused   bool // no application uses its device in this round
	silent   bool // the application keeps its device open, but sends no requests
	full     bool // little space for logs, now or recently
	force    bool // a forced failover to this node was ordered, and its device has not appeared yet
	forcedAt time.Duration
	stale    string        // why its replica may need a new sync; "" if it must not
	gaveUp   bool          // its replica was discarded since its device last appeared
	lostAt   time.Duration // when it last lost confirmed data: with its replica, or by a power cut without sync-durable
	admin    chan struct{} // one command at a time, except in a scenario
	doomed   atomic.Int64  // the next command is killed at this step; 0: it is not killed
	kills    atomic.Int64  // of commands
	events   linkEvents
	// leaseClock measures leases and promises. Unlike clock it can drift in a scenario, whose moments are times.
	leaseClock *clock
	// idle is the machine while it runs commands without marsd.
	idle atomic.Pointer[incarnation]
	// startedAt is the time of the last start of marsd, and commandAt that of the end of the last command.
	startedAt, commandAt atomic.Int64
	// repaired is closed when the machine may start again after an outage. Guarded by mu.
	repaired chan struct{}
	// left has the copies of logs after the last power cut, with their lengths. Guarded by mu.
	left map[logfile.Name]int

	shutsDown atomic.Bool  // marsd stops because its machine does
	system    system       // runs the service
	installed atomic.Bool  // the machine was installed again, with other data on its disk
	twinOf    *node        // this node is a clone of that one
	unseen    atomic.Bool  // it has another disk, which marsd has not opened yet
	foreign   atomic.Bool  // it has another disk, which was not synced yet
	exchanged atomic.Bool  // it has had another disk at any time, which marsd has to refuse instead of healing it
	touched   atomic.Bool  // something other than marsd has written its disk in another way, at any time
	rewound   atomic.Int64 // its logs up to this number are lost, or older than the copies of others
	otherUse  []byte       // content of a disk that is in other use. Guarded by mu of the world.
	joining   atomic.Int64 // number of running commands join-resource

	inherited atomic.Pointer[export.Handed] // during a reload

	answered []promise // the last FLUSHes. Guarded by mu of the world.
}

// incarnation is one run of marsd, and of the machine under it.
type incarnation struct {
	n      *node
	fs     *crashfs.FS
	host   *faultnet.Host
	node   *cluster.Node
	cancel context.CancelFunc
	ended  chan struct{}
	dead   chan struct{} // closed when it crashes
	once   sync.Once
	locks  sync.Map // the directories that commands have locked
	taken  atomic.Bool
	// stopping is set when a clean stop begins.
	stopping atomic.Bool
	client   atomic.Pointer[os.File] // the application's end of the connection that it has handed over
}

// claim reports whether the caller may begin the next incarnation. Only the first call returns true.
func (inc *incarnation) claim() bool { return !inc.taken.Swap(true) }

func (inc *incarnation) isDead() bool {
	select {
	case <-inc.dead:
		return true
	default:
		return false
	}
}

// build creates the machines, with a cluster that has a new resource: all disks are equal, node 0 is primary, and the
// members are up to date.
func (w *world) build() {
	base := &memory{}
	if err := oracle.StampInitial(base, w.s.seed, w.s.initialBytes()/oracle.SectorSize); err != nil {
		panic(err)
	}
	w.base = append(base.b, make([]byte, w.s.disk-w.s.initialBytes())...)
	w.addHistory(nil, nil)
	for i := range w.s.nodes {
		n := &node{w: w, i: i, name: names[i], ip: fmt.Sprintf("10.0.0.%d", i+1), clock: newClock(w.s.clocks[i]), admin: make(chan struct{}, 1)}
		if w.model != nil {
			n.admin, n.leaseClock = make(chan struct{}, maxCommands), newClock(0)
		}
		n.fs = w.machine(n, w.firstDisk(n))
		if err := n.fs.Mkdir(root+"/"+res.Dir(), 0o700); err != nil {
			panic(err)
		}
		if err := n.fs.AddFile(root+"/"+schema.Log.Of(res, 1, names[0]).Path, 0, nil); err != nil && i == 0 {
			panic(err)
		}
		w.nodes = append(w.nodes, n)
	}
	for _, n := range w.nodes {
		w.plant(n)
		n.fs.SyncAll()
	}
}

// machine returns the files of a new machine with an empty root and a disk.
func (w *world) machine(n *node, disk []byte) *crashfs.FS {
	f := crashfs.New(w.s.seed + uint64(n.i))
	f.SetMetadata(w.s.metadata)
	f.SetClock(n.clock.now) // a link whose stamp is lost in a power cut has the time of its machine
	if err := f.Mkdir(root, 0o700); err != nil {
		panic(err)
	}
	w.addDisks(f, disk)
	return f
}

// plant writes the links of node n, including those of the others.
func (w *world) plant(n *node) {
	t, err := symlinktree.Open(root, symlinktree.Options{FS: n.fs, Node: n.name, Clock: symlinktree.NewClock(time.Now)})
	if err != nil {
		panic(err)
	}
	stamp := symlinktree.Stamp(w.begin.UnixNano() - int64(time.Minute))
	set := func(path, value string) {
		stamp++
		if err := t.SetAt(path, value, stamp); err != nil {
			panic(fmt.Sprintf("plant %s: %v", path, err))
		}
	}
	first := names[0]
	v0 := symlinktree.Version{Digest: symlinktree.ZeroDigest, Origin: first}
	v1 := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: 1, Origin: first, Prev: v0.Head()}
	set(schema.UUID.Path, uuid)
	set(schema.Size.Of(res).Path, w.s.firstLayout().String())
	set(schema.Primary.Of(res).Path, first)
	set(schema.LastPrimary.Of(res).Path, first)
	set(schema.MaxNr.Of(res).Path, "1")
	if w.model == nil { // without a model, the oracles know only the invalidations of the administrator
		set(schema.AutoResync.Of(res).Path, "0")
	}
	for _, m := range w.nodes {
		set(schema.Address.Of(m.name).Path, m.ip+":7777")
		if w.s.syncRate > 0 {
			set(schema.HostDefaultsDir.Of(m.name).Path+"/traffic-limit-"+"sync", fmt.Sprint(w.s.syncRate))
		}
		if m.i >= w.s.members {
			continue
		}
		set(schema.Disk.Of(res, m.name).Path, diskPath)
		set(schema.Device.Of(res, m.name).Path, string(res))
		for _, sw := range []string{"attach", "connect", "sync", "allow-replay"} {
			set(schema.TodoDir.Of(res, m.name).Path+"/"+sw, "1")
		}
		w.plantVolumes(m, set)
		set(schema.SyncStatus.Of(res, m.name).Path, fmt.Sprint(w.s.firstLayout().Size()))
		set(schema.Replay.Of(res, m.name).Path, symlinktree.Replay{Seq: 1, Origin: first}.String())
		if m.i == 0 {
			set(schema.Version.Of(res, 0, m.name).Path, v0.String())
		}
		set(schema.Version.Of(res, 1, m.name).Path, v1.String())
	}
}

// memory is an io.WriterAt in memory.
type memory struct{ b []byte }

func (m *memory) WriteAt(p []byte, off int64) (int, error) {
	if n := int(off) + len(p); n > len(m.b) {
		m.b = append(m.b, make([]byte, n-len(m.b))...)
	}
	return copy(m.b[off:], p), nil
}

// start starts the machine and its marsd.
func (w *world) start(n *node) {
	n.awaitRepair()
	if n.life() != nil {
		return
	}
	n.lives++
	n.startedAt.Store(int64(w.now()))
	inc := &incarnation{n: n, fs: n.files(), host: w.net.Host(n.ip), ended: make(chan struct{}), dead: make(chan struct{})}
	var fs vfs.FS = n.files()
	if w.wrap != nil {
		fs = w.wrap(n, n.files())
	}
	cfg := w.config(n, inc, fs)
	if w.configure != nil {
		w.configure(inc, &cfg)
	}
	node, err := cluster.NewNode(cfg)
	if err != nil {
		w.violation("start", "node %s: %v", n.name, err)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	inc.node, inc.cancel = node, cancel
	n.live(inc, nil)
	select {
	case <-w.ended: // all nodes may have been stopped just before
		cancel()
	default:
	}
	w.work.Go(func() {
		err := node.Run(ctx)
		cancel() // a marsd that ends by itself takes its controllers along
		if err != nil && !inc.isDead() && !n.mayEnd(err) {
			w.violation("start", "marsd on %s ended: %v", n.name, err)
		}
		close(inc.ended)
	})
	w.work.Go(func() { inc.maintain(ctx, cfg.AliveWindow) })
	w.note("%s starts", n.name)
}

func (w *world) logger(n *node) *slog.Logger {
	if w.log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(w.log, &slog.HandlerOptions{Level: slog.LevelDebug})).With("life", n.lives)
}

func (w *world) config(n *node, inc *incarnation, fs vfs.FS) cluster.Config {
	c := cluster.DefaultConfig(root, n.name)
	c.Bind = n.ip + ":7777"
	c.Identity, c.Secret = identities[n.name], strings.Repeat("00", transport.SecretSize)
	c.FS, c.Now, c.Log = fs, n.clock.now, w.logger(n)
	c.Network.Listen, c.Network.ListenPacket, c.Network.Dial = inc.listen, inc.host.ListenPacket, inc.host.Dial
	c.OpenExport, c.Inherited = inc.openExport, n.takeInherited()
	if w.model != nil {
		c.OpenExport = inc.openModelDevice
	}
	c.Gossip = w.s.gossip
	if hasSmallCache(w.s.seed) {
		c.CacheBudget = w.newSmallCache()
	}
	c.TreePoll = 5 * time.Second
	c.Heartbeat, c.AliveWindow, c.FirstContact = time.Second, 6*time.Second, 3*time.Second
	if w.hasty {
		c.FirstContact = 0
	}
	c.AntiEntropy, c.RetryMax = 15*time.Second, 2*time.Second
	c.SyncInterval, c.WritebackAge, c.DiskGracePeriod = 50*time.Millisecond, 500*time.Millisecond, 2*time.Second
	if w.model != nil {
		c.DiskDeadline = diskDeadline
	}
	if w.model != nil && w.model.scenario.drawsStrains() {
		c.DiskGracePeriod = 2 * slowSync
	}
	if w.drawsLife() {
		c.WritebackAge = 5 * time.Second // the writes of a user are only in the log when the next steps begin
	}
	c.SpaceInterval, c.EmergencyHold = 250*time.Millisecond, 2*time.Second
	c.SyncSizes = device.SyncSizes{Fine: granule, Chunk: 2 * granule, Window: 2 * granule, Step: granule, Region: granule}
	switch {
	case w.model != nil && w.model.scenario.drawsAbsence():
		c.SyncSizes.Region = 64 * granule // so the record has one bit for each block, and regions cannot stand in for it
	case w.model != nil && w.model.scenario.drawsCrowd(): // its devices are a hundred times as large
		c.SyncSizes = device.SyncSizes{Fine: granule, Chunk: 32 * granule, Window: 64 * granule, Step: 64 * granule, Region: 256 * granule}
	default:
		c.LogRotateSize = w.s.rotate
	}
	c.Transport.RequestTimeout, c.Transport.WriteTimeout, c.Transport.HandshakeTimeout, c.Transport.DialTimeout = 6*time.Second, 6*time.Second, 4*time.Second, 3*time.Second
	if w.model != nil && w.model.scenario.drawsCrowd() {
		return c // with the default reserves
	}
	for i := range c.Reserves {
		c.Reserves[i] = space.Amount{Bytes: reserve}
	}
	return c
}

// reserve is the reserve of each level of low space.
const reserve = 16 << 10

// stop stops marsd cleanly.
func (w *world) stop(n *node) {
	inc := n.life()
	if inc == nil {
		return
	}
	inc.cancel()
	select {
	case <-inc.ended:
	case <-time.After(2 * time.Minute):
		w.violation("P12", "marsd on %s does not stop", n.name)
		<-inc.ended
	}
	inc.host.Down()
	n.live(nil, nil)
}

func (n *node) life() *incarnation {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.inc
}

// live sets the incarnation of the node, nil for none, and the content of its disks if fs is not nil.
func (n *node) live(inc *incarnation, fs *crashfs.FS) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.inc = inc
	if fs != nil {
		n.fs = fs
	}
}

// files returns the file system of the machine.
func (n *node) files() *crashfs.FS {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.fs
}

// storedLink reads a link of the tree from the files of the node, also while its marsd is down.
func (n *node) storedLink(path string) (string, error) { return n.files().Readlink(root + "/" + path) }

// snapshot returns the tree of a running node; nil if it is down.
func (n *node) snapshot() *symlinktree.Snapshot {
	inc := n.life()
	if inc == nil {
		return nil
	}
	t := inc.node.Tree()
	if t == nil {
		return nil
	}
	return t.Snapshot()
}

func (n *node) get(path string) string {
	if s := n.snapshot(); s != nil {
		v, _ := s.Get(path)
		return v
	}
	return ""
}
