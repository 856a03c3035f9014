package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/crashfs"
	"mars/symlinktree"
)

// model knows the bytes and the layout of the present, of each mark, snapshot and noted time of a scenario. Only the
// goroutine that plays the scenario uses it, except for the fields after mu.
type model struct {
	w          *world
	scenario   *scenario
	rng        *rand.Rand
	misread    func(*state) // of a mutant: changes what a snapshot, a replica or a read of a user shows
	misrestore func(*state) // likewise for a restore
	calm       calmWatch
	happened   happenings

	// misrun replaces marsadm in a mutant. It gets the command line and the real marsadm, and returns the exit code.
	misrun func(line []string, run func(...string) int) int
	// misanswer does the same for each single run, so it comes before the administrator's consent.
	misanswer func(line []string, run func([]string) (int, string)) (int, string)

	resourceState
	renewal    *renewal // nil: the resource exists
	former     predecessors
	away       absence
	sectorsDue bool // a step "heal" was drawn for the next step of drawer.sectorSteps
	app        serviceModel
	latest     *node          // on which a device has appeared last
	rotten     map[int64]bool // addresses of blocks that a disk has corrupted; the past can have them
	machines   map[*node]*machineState
	hint       string      // the command that the last command has advised with its refusal, as a step; "": none
	server     *crashfs.FS // has the targets
	mendServer func()
	declines   bool // the administrator gives no consent in this step
	stored     []storedPointInTime
	spoiled    []string // targets with a lost or damaged object
	mendNet    []func()
	hasVoters  bool      // set-voters has run
	faults     int       // that steps have begun
	counter    int       // makes names and data unique
	services   []service // of the steps "strain"
	succeeded  map[string]int
	demanded   map[string]int // successes that the model has insisted on

	mu           sync.Mutex
	looking      atomic.Bool                          // the model reads a device, so its disks have no fault
	worn         sync.Map                             // has each wornBlock
	crowding     atomic.Pointer[symlinktree.Resource] // its logs have only crowdedRoot; nil: none
	crowdBase    atomic.Pointer[map[*node]int64]      // the free space of each node at which all of crowdRoot is free; nil: no crowd
	devices      map[*node]*modelDevice
	otherDevices []*modelDevice // of further volumes and resources, also the closed ones
	stores       map[*node]*snapshot.Store
	published    map[*node][]schema.RoleRecord // since the last look
}

// resourceState is the part of the model that ends with the deletion of the resource.
type resourceState struct {
	health       health
	auto         autoModel
	claims       claimsModel
	pointsInTime pointInTimeModel
	versions     []*version
	heads        map[*node]*version // of each branch that can continue, by the node that has served it last
	confirmed    *version           // the last one that a member has confirmed in mode sync, while no copy was at risk
	times        map[string]time.Duration
	marks        map[string][]*version
	snapshots    map[snapshotName]*keptSnapshot
	taken        map[string][]*version // what the snapshots of a name had at first
	corruption   *corruption           // that is not repaired yet; nil: none
	assets       map[asset]*assetState
	clients      clientModel
	users        []*user    // also those that have ended
	commands     []*command // that run, or can still have an effect
}

func newResourceState() resourceState {
	return resourceState{heads: map[*node]*version{}, times: map[string]time.Duration{}, marks: map[string][]*version{},
		snapshots: map[snapshotName]*keptSnapshot{}, taken: map[string][]*version{}, assets: map[asset]*assetState{}}
}

// machineState is what the model knows about one node.
type machineState struct {
	stopped, removed bool
	isolated         bool
	diskFault        string     // the step that has begun it; "": none. Guarded by model.mu.
	mendDisk         func()     // guarded by model.mu
	readFault        *readFault // likewise; nil: none
	stalledUntil     time.Duration
	faultAt          time.Duration                 // when it or the network had a fault last; only with voters
	missed           []*renewal                    // while it was off
	retired          map[string][]byte             // content of the disks of ended replicas, by path
	obsolete         []string                      // files that have to vanish
	designated       map[symlinktree.Resource]bool // it has had these roles
	replicaState
}

// replicaState is the part of a machineState that ends with the deletion of the resource.
type replicaState struct {
	sound                 bool          // its replica was consistent, and nothing has discarded it since
	mayLoseRecoveryWindow bool          // a command or a fault may have ended its snapshots
	corrupted             bool          // the step "rot" has changed its disk
	invalidated           *invalidation // nil: it need not keep a state
	promised              *modelDevice  // was in mode sync when a failover began
	succeeded             *modelDevice  // has lost the role record to a newer device
	fencedBy              int64         // the group of voters that has this record
	lostTerm              uint64        // in which it has served
	holdings              holdings
	keeping               keeping
	exposure              exposure
	fetching              fetching
	formerDisks           map[string]string // the content with which it has left the resource, by argument of join-resource
}

func newModel(s *scenario) *model {
	return &model{scenario: s, rng: rand.New(rand.NewPCG(s.seed, 0x6d6f646c)), resourceState: newResourceState(),
		rotten: map[int64]bool{}, machines: map[*node]*machineState{}, succeeded: map[string]int{},
		devices: map[*node]*modelDevice{}, stores: map[*node]*snapshot.Store{}, demanded: map[string]int{},
		published: map[*node][]schema.RoleRecord{}}
}

// play performs the steps of the scenario, and then lets the cluster recover.
func (m *model) play() {
	w := m.w
	defer close(w.hurry)
	m.latest, m.server = w.nodes[0], crashfs.New(m.scenario.seed)
	m.heads[w.nodes[0]] = m.addVersion(state{volume.Plain(scenarioSize), w.base[:scenarioSize]})
	m.await(time.Minute, func() bool { return m.device(w.nodes[0]) != nil })
	m.pass(2 * time.Second)
	for i := 0; !w.failed(); i++ {
		if i == len(m.scenario.steps) && i < m.scenario.length {
			m.scenario.steps = append(m.scenario.steps, m.varyConsent(m.draw())...)
		}
		if i == len(m.scenario.steps) {
			m.end()
			return
		}
		m.perform(m.scenario.steps[i])
	}
}

// end lets the cluster recover, and checks what has remained of ended replicas.
func (m *model) end() {
	for _, stage := range []func(){m.renew, m.recover, m.checkInheritance, m.checkRetiredDisks, m.checkLeftovers, m.checkEvents, m.checkEventClaims} {
		if !m.w.failed() {
			stage()
		}
	}
}

// observeEvery is the interval at which the model looks at the cluster while time passes.
const observeEvery = 200 * time.Millisecond

// await lets time pass until done is true, at most for limit, and returns the last result of done.
func (m *model) await(limit time.Duration, done func() bool) bool {
	for end, pause := m.w.now()+limit, 25*time.Millisecond; ; pause = min(2*pause, observeEvery) {
		m.observe()
		m.runUsers()
		if done() {
			return true
		} else if m.w.now() >= end || m.w.failed() {
			return false
		}
		time.Sleep(pause)
	}
}

func (m *model) pass(d time.Duration) { m.await(d, func() bool { return false }) }

// observe compares the devices with the model, and judges the commands that have ended.
func (m *model) observe() {
	synctest.Wait()
	m.observeFailovers()
	m.observeDesignations()
	m.checkServiceOnce() // before a new device ends its takeover
	for _, n := range m.w.nodes {
		if d := m.device(n); d != nil && !m.w.failed() {
			m.observeDevice(d)
		}
	}
	m.observeOutage()
	m.checkFence()
	m.observeAttachments()
	for _, c := range slices.Clone(m.commands) {
		if c.ended.Load() && !c.judged && !m.w.failed() {
			m.judge(c)
		}
	}
}

// observeDevice checks that only commands and users have changed a device, or that a new device continues a branch.
func (m *model) observeDevice(d *modelDevice) {
	now, err := d.read()
	if err != nil {
		return
	}
	m.inheritFence(d)
	if !d.seen {
		d.seen = true
		old, head := m.latest, m.heads[m.latest]
		m.notePromotion(old, d.n)
		failover := m.pending(func(c *command) bool { return c.takesOver })
		m.adopt(d.n, now)
		m.noteTruth(failover, d.n, old, head)
		m.noteSuccession(d.n, old, head)
		m.checkClients(d, now)
		return
	}
	head := m.absorb(m.heads[d.n], now)
	m.heads[d.n] = head
	if wrong := m.unexplained(head.state, now, false); wrong != "" {
		m.w.violation("present", "the device on %s has changed: %s", d.n.name, wrong)
	} else if !now.layout.Same(head.layout) {
		m.heads[d.n] = m.addVersion(now, head)
	}
}

// adopt finds the versions that a new device continues. That is the head of a branch, except after a takeover.
func (m *model) adopt(n *node, now state) {
	failover := m.pending(func(c *command) bool { return c.takesOver })
	var parents []*version
	wrong := "no branch exists"
	for _, v := range m.versions {
		if failover == nil && !m.isHead(v) {
			continue
		}
		if w := m.unexplainedAfterRewind(v.state, now, failover != nil); w == "" {
			parents = append(parents, v)
		} else {
			wrong = w
		}
	}
	continued := parents
	for _, v := range slices.Backward(m.versions) { // waiting requests reach a new primary before the model looks at it
		if parents != nil || (failover == nil && !m.isHead(v)) {
			continue
		}
		if _, with := m.arrivals(v.state, now); m.unexplained(with, now, failover != nil) == "" {
			continued, parents = []*version{v}, []*version{m.absorb(v, now)}
		}
	}
	switch {
	case parents == nil:
		m.w.violation("present", "the new device on %s continues no version; compared with the last one, %s", n.name, wrong)
	case failover != nil && failover.keeps != nil && !slices.ContainsFunc(parents, failover.keeps.leadsTo):
		m.w.violation("sync-mode", "after %q the device lacks %v, which was confirmed in mode sync", failover, failover.keeps)
	}
	if failover == nil { // the branch moves
		for x, head := range m.heads {
			if slices.ContainsFunc(continued, head.mayBe) && m.device(x) == nil && (x == m.latest || len(parents) == 1) {
				delete(m.heads, x)
			}
		}
	} else if failover.on == n || (failover.failsOverNodes() && !slices.Contains(failover.nodes, n)) {
		failover.takesOver, m.confirmed = false, nil
	}
	if len(parents) == 1 && parents[0].layout.Size() < now.layout.Size() && m.difference(parents[0].state, now) != "" {
		was := parents[0].layout // a rewind has ended, and then the device has grown
		parents = append(parents, m.addVersion(state{was, now.data[:was.Size()]}, parents[0]))
		parents[1].otherOrder = &version{state: now.rewoundTo(parents[0].state), id: parents[1].id, from: m.w.now()}
	}
	m.heads[n], m.latest = m.addVersion(now, parents...), n
}

func (m *model) isHead(v *version) bool {
	return slices.ContainsFunc(m.w.nodes, func(n *node) bool { return m.heads[n] != nil && m.heads[n].mayBe(v) })
}

// mayBe reports whether a branch with the head v can continue from another version.
func (v *version) mayBe(other *version) bool {
	return v == other || slices.Contains(v.fallbacks, other)
}

// pending returns the last command that can still have an effect, and that match accepts; nil if there is none.
func (m *model) pending(match func(*command) bool) *command {
	for _, c := range slices.Backward(m.commands) {
		if match(c) {
			return c
		}
	}
	return nil
}

// unexplainedAfterRewind is unexplained for a new device, which can be the result of a rewind.
func (m *model) unexplainedAfterRewind(was, now state, failover bool) string {
	wrong := m.unexplained(was, now, failover)
	for _, c := range m.commands {
		for _, target := range c.rewindsTo() {
			if wrong != "" && m.unexplained(was.rewoundTo(target.state), now, failover) == "" {
				return ""
			}
		}
	}
	return wrong
}

// unexplained describes a difference between two states of a device that no command explains; "" if there is none.
func (m *model) unexplained(was, now state, failover bool) string {
	ordered := func(verb, name string) bool {
		return m.pending(func(c *command) bool {
			return (c.args[0] == verb && c.volume() == name) || (verb == "resize" && name == volume.First && c.applies("size"))
		}) != nil
	}
	for _, v := range was.layout.Volumes() {
		if !now.has(v) && !failover && !ordered("remove-volume", v.Name) {
			return fmt.Sprintf("the volume %s has vanished", v.Name)
		}
	}
	for _, v := range now.layout.Volumes() {
		switch old := was.layout.SizeOf(v.Name); {
		case !was.has(v) && !ordered("add-volume", v.Name) && !failover:
			return fmt.Sprintf("the volume %s has appeared", v.Name)
		case !was.has(v):
		case v.Size < old || (v.Size > old && !ordered("resize", v.Name) && !failover):
			return fmt.Sprintf("%s has %d bytes instead of %d", volume.DeviceName(res, v.Name), v.Size, old)
		case !now.zeroFrom(v, old) && m.pending(func(c *command) bool { return c.args[0] == "resize" && c.has("--keep-content") }) == nil:
			return fmt.Sprintf("the new part of %s is not zeroed", volume.DeviceName(res, v.Name))
		}
	}
	return m.difference(was, now)
}

// difference describes the first block that differs in the volumes that both states have; "" if there is none.
func (m *model) difference(want, have state) string {
	for _, addr := range commonBlocks(want, have) {
		if !have.sameBlock(want, addr) && !m.rotten[addr] {
			return fmt.Sprintf("the block at %d has %s instead of %s", addr, describeBlock(have.block(addr)), describeBlock(want.block(addr)))
		}
	}
	return ""
}

// mismatch describes how a snapshot or a replica differs from the closest of some versions; "" if it shows one of them.
// It can lack removed volumes, but it has to have the size of the version.
func (m *model) mismatch(have state, candidates []*version) string {
	wrong, otherLayout := "no version is allowed", ""
	for _, v := range candidates {
		if v.otherOrder != nil && m.mismatch(have, []*version{v.otherOrder}) == "" {
			return ""
		}
		switch d := m.difference(v.state, have); {
		case d != "" && len(candidates) > 3:
			wrong = "it has the content of no version"
		case d != "":
			wrong = fmt.Sprintf("compared with %v, %s", v, d)
		case have.layout.Size() != v.layout.Size():
			otherLayout = fmt.Sprintf("it has the layout %v, and %v has %v", have.layout, v, v.layout)
		default:
			return ""
		}
	}
	return cmp.Or(otherLayout, wrong)
}

// versionsOf returns the versions that a moment of a scenario can mean on a node: a mark, a snapshot, or a noted time.
func (m *model) versionsOf(pointInTime string, n *node) (list []*version) {
	at, isTime := m.times[pointInTime]
	if !isTime {
		return slices.Concat(m.marks[pointInTime], m.taken[pointInTime])
	}
	// A time means the branch of the primary that the node knows.
	if p := m.w.named(n.get(schema.Primary.Of(res).Path)); p != nil && p == m.latest && m.heads[p] != nil {
		return m.heads[p].at(at)
	}
	for _, v := range m.versions {
		list = append(list, v.at(at)...)
	}
	return list
}

// primary returns the node with the newest device, or else the one that had it.
func (m *model) primary() *node {
	for _, n := range m.w.nodes {
		if m.device(m.latest) == nil && m.device(n) != nil {
			return n
		}
	}
	return m.latest
}

// quiet returns the number of devices; 0 if a command can be changing one of them.
func (m *model) quiet() (devices int) {
	for _, n := range m.w.nodes {
		if d := m.device(n); d == nil {
			continue
		} else if !d.seen || m.running() > 0 || !m.heads[n].layout.Same(schema.Layout.Of(res).Get(n.snapshot())) {
			return 0
		}
		devices++
	}
	return devices
}

// steady reports whether one device exists, and no command can be changing it.
func (m *model) steady() bool { return m.quiet() == 1 }

// unique returns a name that the scenario has not used.
func (m *model) unique(prefix string) string {
	m.counter++
	return fmt.Sprint(prefix, m.counter)
}
