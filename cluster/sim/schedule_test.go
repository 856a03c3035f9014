package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"mars/internal/format/volume"
	"mars/internal/testkit/crashfs"
)

// schedule has everything that a seed determines: the cluster, and the events with their times. It is complete before
// the run, so that shrink can try shorter ones.
type schedule struct {
	seed     uint64
	nodes    int
	members  int // of the resource; the others may join
	gossip   bool
	rotate   int64
	zeroes   bool  // the device grows by zeroes; otherwise resize keeps the content of the primary's disk
	disk     int64 // size of every disk: larger than the device at first if that grows
	syncRate int   // KiB/s that each node sends to full syncs, 0 for any: slow ones are interrupted more often
	metadata crashfs.Metadata
	clocks   []time.Duration // initial errors of the clocks
	length   time.Duration   // of each round, without its repair
	rounds   bool            // the events belong to several rounds
	events   []event

	volumes  volume.Layout // all segments that the disks can hold, of disk bytes; nil: one volume
	segments int           // the resource begins with so many of them
}

// kind is the kind of an event.
type kind int

const (
	cut        kind = iota // nothing passes between two nodes
	isolate                // ... between one node and all others
	oneWay                 // nothing from one node reaches another
	halfOpen               // everything is accepted and nothing arrives, in both directions
	slow                   // low bandwidth with delay and jitter
	lossy                  // datagrams are lost and reordered, connections are refused
	flips                  // bits are inverted
	resets                 // connections break repeatedly
	powerCut               // of one node, during one of its next operations
	kill                   // of one marsd, which loses no data
	restart                // of one marsd, cleanly
	site                   // all nodes lose power at once
	clockJump              // the clock is set to another time
	clockRate              // the clock runs at another speed
	full                   // no space for logs
	diskError              // writes to the disk fail
	handover               // the application moves along
	byFailover             // forced
	giveUpRole             // marsadm secondary
	pauseFetch             // this one and the following are resumed later
	pauseReplay
	pauseSync
	down
	invalidate
	leaveJoin // leave, and join again with the content of the disk; or only join
	rotate
	deleteLogs
	burst // the application writes a lot
	syncMode
	replayDelay
	grow      // marsadm resize while the device is in use
	syncError // copies of logs cannot be synced
	rebuilt   // a secondary is installed again, and has other data on its disk
	restored  // machine and disk of a secondary return to a snapshot
	primaryRebuilt
	primaryRestored
	cloned          // a copy of the machine is switched on as well
	exchanged       // another disk, or an older state of the same one, while marsd is stopped
	overwritten     // another program writes most of the disk while marsd is stopped
	oldTree         // a node that was down returns a membership that has ended, of a disk that is in other use
	bootClock       // the machine starts again with a wrong clock
	wrongFailover   // primary --force on a wrong node while the primary keeps its client, and mostly its reversal
	laggingHandover // a handover while another member pauses fetch or replay
	failoverCommand // marsadm failover, whatever state the primary is in
	outage          // the primary fails for long, and a member runs marsadm failover
	reload          // marsd is replaced by its successor, which takes the application over
	clockSlip       // the clock is wrong for a while
	addVolume       // the next one of the plan, on the primary
	giveDisks       // a member gets the disks that it lacks
	removeVolume
	kinds
)

var kindNames = [kinds]string{"cut", "isolate", "one-way", "half-open", "slow", "lossy", "flips", "resets", "power-cut", "kill", "restart", "site-power-cut",
	"clock-jump", "clock-rate", "full", "disk-error", "handover", "failover", "secondary", "pause-fetch", "pause-replay", "pause-sync", "down",
	"invalidate", "leave-join", "log-rotate", "log-delete", "burst", "sync-mode", "replay-delay", "resize", "sync-error", "rebuilt", "restored",
	"primary-rebuilt", "primary-restored", "cloned", "exchanged", "overwritten", "old-tree", "boot-clock", "takeover", "lagging-handover",
	"failover-command", "outage", "reload", "clock-slip", "add-volume", "give-disks", "remove-volume"}

func (k kind) String() string { return kindNames[k] }

// weights of the kinds, in the order of their declaration. The last kinds are drawn separately; see newSchedule.
var weights = [kinds]int{8, 6, 5, 4, 4, 4, 3, 4, 12, 5, 4, 2, 4, 2, 4, 3, 14, 7, 2, 4, 5, 2, 4, 4, 4, 8, 5, 4}

// event is one event of the schedule.
type event struct {
	round     int
	at, lasts time.Duration // at counts from the beginning of the round
	kind      kind
	node, to  int
	arg       uint64
}

func (e event) String() string {
	s := fmt.Sprintf("%6.3fs %s %s", e.at.Seconds(), e.kind, names[e.node])
	switch e.kind {
	case cut, oneWay, halfOpen, slow, lossy, flips, resets, laggingHandover, outage:
		s += "-" + names[e.to]
	}
	return fmt.Sprintf("%s for %.3fs (%d)", s, e.lasts.Seconds(), e.arg%1000)
}

func (s *schedule) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %d nodes, %d members, gossip %v, rotation at %d, disks of %d, growth by zeroes %v, syncs at %d KiB/s, metadata %v, clocks %v\n", s.seed, s.nodes, s.members, s.gossip, s.rotate, s.disk, s.zeroes, s.syncRate, s.metadata, s.clocks)
	if s.volumes != nil {
		fmt.Fprintf(&b, "  %v, at first %d segments\n", s.volumes, s.segments)
	}
	for i, e := range s.events {
		if s.rounds && (i == 0 || e.round != s.events[i-1].round) {
			fmt.Fprintf(&b, "  round %d\n", e.round+1)
		}
		fmt.Fprintf(&b, "  %2d  %v\n", i, e)
	}
	return b.String()
}

// with returns the same cluster with other events.
func (s *schedule) with(events []event) *schedule {
	c := *s
	c.events = events
	return &c
}

// withoutIdentityEvent has seeds that found their fault without a lost primary, clone, other disk, old tree or wrong
// clock at boot. They get no such event, because keepQuiet would remove other events for it.
var withoutIdentityEvent = []uint64{16, 178, 291, 426, 639, 950, 1306, 1367, 1404, 1563, 1573, 1654, 101249}

// newSchedule draws a schedule.
func newSchedule(seed uint64) *schedule {
	if s, ok := storyOf(seed); ok {
		return s
	}
	if s, ok := roundsOf(seed); ok {
		return s
	}
	r := rand.New(rand.NewPCG(seed, 0x73636865))
	s := &schedule{seed: seed, length: time.Duration(2000+r.IntN(3500)) * time.Millisecond}
	s.nodes = []int{2, 2, 2, 2, 3, 3, 3, 3, 4}[r.IntN(9)]
	if hasVolumes(seed) {
		s.nodes = 3
	}
	s.members = s.nodes
	if s.nodes > 2 && r.IntN(4) == 0 {
		s.members--
	}
	s.gossip = r.IntN(4) == 0
	s.metadata = []crashfs.Metadata{crashfs.Unordered, crashfs.Journaled}[r.IntN(2)]
	s.rotate = []int64{0, 0, 16 << 10, 64 << 10}[r.IntN(4)]
	for range s.nodes {
		off := time.Duration(0)
		if r.IntN(3) == 0 {
			off = jump(r.Uint64())
		}
		s.clocks = append(s.clocks, off)
	}
	for range 2 + r.IntN(7) {
		s.events = append(s.events, s.draw(r))
	}
	// Later additions have their own random numbers, so that older seeds keep their schedules.
	if later := rand.New(rand.NewPCG(seed, 0x6d6f6465)); later.IntN(3) == 0 {
		for _, k := range []kind{syncMode, syncMode, replayDelay}[:1+later.IntN(3)] {
			e := s.draw(later)
			e.kind = k
			s.events = append(s.events, e)
		}
		s.events[len(s.events)-1].at /= 2
		if later.IntN(2) == 0 { // the purpose of sync modes
			e := s.draw(later)
			e.kind = byFailover
			s.events = append(s.events, e)
		}
	}
	s.disk = size
	if later := rand.New(rand.NewPCG(seed, 0x67726f77)); later.IntN(4) == 0 {
		s.disk += growth
		s.zeroes = growsByZeroes(seed)
		for range 1 + later.IntN(2) {
			e := s.draw(later)
			e.kind = grow
			e.at = min(e.at, s.length*2/3) // before the end, so that the new part is used
			s.events = append(s.events, e)
		}
	}
	s.syncRate = []int{0, 0, 16, 64}[rand.New(rand.NewPCG(seed, 0x73796e63)).IntN(4)]
	if later := rand.New(rand.NewPCG(seed, 0x6469736b)); later.IntN(3) == 0 {
		e := s.draw(later)
		e.kind = syncError
		s.events = append(s.events, e)
	}
	if later := rand.New(rand.NewPCG(seed, 0x64697265)); later.IntN(8) == 0 { // a crash in emergency mode, and another one soon after
		ms := func(from, n int) time.Duration { return time.Duration(from+later.IntN(n)) * time.Millisecond }
		e := s.draw(later)
		e.at, e.kind, e.node, e.arg = e.at/2, full, 0, e.arg%reserve
		dies := event{at: e.at + ms(500, 1500), lasts: ms(50, 500), kind: []kind{powerCut, kill}[later.IntN(2)], arg: later.Uint64()}
		e.lasts = dies.at - e.at + ms(0, 1000)
		again := event{at: dies.at + dies.lasts + ms(0, 400), lasts: ms(50, 500), kind: powerCut, arg: later.Uint64()}
		s.events = append(s.events, e, dies, again)
	}
	if later := rand.New(rand.NewPCG(seed, 0x6d616368)); later.IntN(6) == 0 {
		e := s.draw(later)
		e.at, e.kind = e.at/2, []kind{rebuilt, restored}[later.IntN(2)]
		s.events = append(s.events, e)
	}
	if later := rand.New(rand.NewPCG(seed, 0x6964656e)); later.IntN(4) == 0 && !slices.Contains(withoutIdentityEvent, seed) {
		e := s.draw(later)
		e.at, e.kind = s.length/4+e.at/2, drawIdentityKind(later)
		s.events = append(s.events, e)
		s.keepQuiet(e)
	}
	if seed > fixedSeeds && !slices.Contains(oldFaulty, seed) {
		s.addFailovers(0)
		s.addReloads()
		s.addClockSlip()
	}
	if hasVolumes(seed) {
		s.addVolumes()
	}
	slices.SortStableFunc(s.events, func(a, b event) int { return int(a.at - b.at) })
	return s
}

// addFailovers lets half of all rounds use marsadm failover: for some of their changes of the role, and mostly after an
// outage of the primary, in any sync mode.
func (s *schedule) addFailovers(round int) {
	r := rand.New(rand.NewPCG(s.seed, 0x6661696c+uint64(round)))
	// keepQuiet tells why some events allow no outage.
	needsQuiet := func(e event) bool { return e.round == round && (e.kind == cloned || e.kind == primaryRestored) }
	if r.IntN(2) == 0 || slices.ContainsFunc(s.events, needsQuiet) {
		return
	}
	for i, e := range s.events {
		if e.round == round && (e.kind == byFailover || e.kind == handover) && r.IntN(2) == 0 {
			s.events[i].kind = failoverCommand
		}
	}
	e, mode := s.draw(r), s.draw(r)
	e.round, e.kind = round, []kind{outage, outage, outage, failoverCommand}[r.IntN(4)]
	if e.kind == outage && r.IntN(3) > 0 {
		e.at += s.length // after the other events, which mostly leave no member that can take over
	}
	s.events = append(s.events, e)
	if r.IntN(2) == 0 {
		mode.round, mode.kind, mode.at = round, syncMode, e.at/3
		mode.arg += 1 + r.Uint64N(2) - mode.arg%5 // sync or near
		s.events = append(s.events, mode)
	}
}

// drawIdentityKind draws a kind from primaryRebuilt to bootClock.
func drawIdentityKind(r *rand.Rand) kind {
	return primaryRebuilt + kind(r.IntN(int(bootClock-primaryRebuilt)+1))
}

// keepQuiet removes faults after which e cannot be detected: the other members detect two machines of one name, or an
// old state of the primary.
func (s *schedule) keepQuiet(e event) {
	if e.kind != cloned && e.kind != primaryRestored {
		return
	}
	s.events = slices.DeleteFunc(s.events, func(x event) bool {
		return x.round == e.round && (x.kind <= site || x.kind == rebuilt || x.kind == restored) && x.at+x.lasts+settling > e.at
	})
}

// settling is the time after a fault until the nodes are connected again.
const settling = 3 * time.Second

// syncMode returns arguments of marsadm set-sync-mode.
func (s *schedule) syncMode(arg uint64) []string {
	k := fmt.Sprint(1 + int(arg>>8)%(s.nodes-1))
	switch arg % 5 {
	case 0:
		return []string{"async"}
	case 1:
		return []string{"sync", k}
	}
	return []string{"near", k, fmt.Sprint(50 << (arg >> 16 % 5))}
}

// jump returns the error of a clock: milliseconds to days, in both directions.
func jump(arg uint64) time.Duration {
	d := time.Millisecond << (arg % 30) // up to 6 days
	if arg>>32&1 == 0 {
		return -d
	}
	return d
}

// bootJump returns the error of a clock after a start without a battery: as jump, or 20 years slow.
func bootJump(arg uint64) time.Duration {
	if arg>>40%4 == 0 {
		return -20 * 365 * 24 * time.Hour
	}
	return jump(arg)
}

func (s *schedule) draw(r *rand.Rand) event {
	sum := 0
	for _, w := range weights {
		sum += w
	}
	e := event{arg: r.Uint64()}
	for x := r.IntN(sum); x >= weights[e.kind]; e.kind++ {
		x -= weights[e.kind]
	}
	e.at = time.Duration(200+r.Int64N(s.length.Milliseconds()-200)) * time.Millisecond
	e.lasts = time.Duration(100+r.IntN(100<<r.IntN(7))) * time.Millisecond
	e.node = r.IntN(s.nodes)
	e.to = (e.node + 1 + r.IntN(s.nodes-1)) % s.nodes
	return e
}
