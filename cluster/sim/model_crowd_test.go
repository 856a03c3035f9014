package sim

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/model/member"
	"mars/cmd/marsadm/cli"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// This file checks that a resync always finishes, and harms no other resource (P28). The step "crowd" uses resources of
// its own, because the rest of the model knows a single one, whose snapshots must not lack space.

const (
	crowdRoot    = 16 << 20 // bytes for the logs and snapshots of each node
	crowdSize    = 12 << 20 // of each resource
	crowdChanged = 5 << 20  // its first bytes, which clients write. The budget of crowdRoot has room for one such part

	crowdWrite = 256 << 10              // between two pauses
	crowdPause = 100 * time.Millisecond // so that clients write 2.5 MiB/s

	crowdRecovery = 3 * time.Minute // in which all members have to become up to date by themselves
)

// crowdMutants has the scenario that detects each mistake, and the rule.
var crowdMutants = map[string]struct{ scenario, rule string }{
	"resync-without-budget": {"crowd-failover", "P28-budget"},
	"failover-drops-bitmap": {"crowd-failover", "P25"},
	"backlog-unlimited":     {"crowd-slow-disk", "P28-others"},
	"resync-writes-switch":  {"crowd-failover", "P28-switches"},
}

// crowd is what the model knows about the resources of a step "crowd".
type crowd struct {
	*model
	holders []*node
	tenants []*tenant
	// switches has the stamps of the administrator's switches after the last command, by path.
	switches map[string]symlinktree.Stamp

	checkResync func() // watches the resync that a trouble has met; nil: there is none
}

// tenant is one of these resources.
type tenant struct {
	name    symlinktree.Resource
	leader  *node
	content []byte // of the first crowdChanged bytes; the rest is zero
}

// playCrowd creates a number of resources on three nodes, and plays acts on them.
func (m *model) playCrowd(count int64, acts []string) {
	x := &crowd{model: m, holders: m.w.nodes[:3]}
	for range count {
		x.create()
	}
	x.recoverWithout("the initial sync")
	x.shrinkRoots()
	for _, act := range acts {
		if !m.w.failed() {
			x.playAct(act)
		}
	}
	m.crowdBase.Store(nil)
	x.switches = nil
	for _, t := range x.tenants {
		x.must(t.leader, t, "delete-resource", "--force")
	}
	m.pass(time.Second)
}

func (x *crowd) create() {
	t := &tenant{name: symlinktree.Resource(x.unique("t")), leader: x.holders[0], content: make([]byte, crowdChanged)}
	x.must(t.leader, t, "create-resource", "--size", strconv.Itoa(crowdSize), "--on", "a,b,c")
	x.must(t.leader, t, "set-auto-resync", "on")
	if !x.await(settleTime, func() bool { return x.served(t) != nil }) && !x.w.failed() {
		x.w.violation("scenario", "%s gets no device on %s", t.name, t.leader.name)
	}
	x.tenants = append(x.tenants, t)
	x.write(t, crowdChanged) // a pre-resync snapshot needs no space for zeroes
}

// shrinkRoots leaves each node crowdRoot for all that it writes from now on. The disks have all their blocks already.
func (x *crowd) shrinkRoots() {
	for _, t := range x.tenants {
		x.must(t.leader, t, "log-rotate")
	}
	x.recoverWithout("a rotation")
	for _, t := range x.tenants {
		x.must(t.leader, t, "log-delete-all")
	}
	x.pass(settleTime)
	base := map[*node]int64{}
	for _, n := range x.holders {
		base[n], _, _ = n.files().FreeSpace(root)
	}
	x.crowdBase.Store(&base)
	x.pass(5 * time.Second)
	x.noteSwitches()
}

// try runs a command on a resource. The table of operations would take it for one on r.
func (x *crowd) try(n *node, t *tenant, verb string, args ...string) (code int, text string) {
	x.checkSwitches()
	code, text = n.marsadm(5*scenarioTimeout, append([]string{verb, string(t.name)}, args...)...)
	x.noteSwitches()
	return code, text
}

func (x *crowd) must(n *node, t *tenant, verb string, args ...string) {
	if x.w.failed() {
		return
	}
	if code, text := x.try(n, t, verb, args...); code != cli.ExitDone {
		x.w.violation("P28-command", "%s %s %q ends with %d on %s: %s", verb, t.name, args, code, n.name, text)
	}
}

func (x *crowd) served(t *tenant) *modelDevice { return x.otherDevice(t.name, t.leader.name) }

// write gives the first bytes of a resource new content, at the pace of a client.
func (x *crowd) write(t *tenant, length int64) {
	for off := int64(0); off < length && !x.w.failed(); off += crowdWrite {
		data := blocksOf(x.unique("write "), crowdWrite/blockSize)
		if d := x.served(t); d == nil || d.write(off, data) != nil {
			x.w.violation("P28-others", "%s takes no write on %s", t.name, t.leader.name)
			return
		}
		copy(t.content[off:], data)
		x.watch(crowdPause)
	}
	if d := x.served(t); d != nil {
		d.flush()
	}
}

// watch lets time pass, and checks what has to hold at each moment.
func (x *crowd) watch(d time.Duration) { x.watchUntil(d, func() bool { return false }) }

func (x *crowd) watchUntil(limit time.Duration, done func() bool) bool {
	return x.await(limit, func() bool {
		x.checkLogging()
		x.checkBudget()
		if x.checkResync != nil {
			x.checkResync()
		}
		return done()
	})
}

// checkLogging: no primary is in emergency mode.
func (x *crowd) checkLogging() {
	for _, t := range x.tenants {
		d := x.served(t)
		if d != nil && d.replica.Engine() != nil && d.replica.Engine().Status().Mode == device.Bypassing && !x.w.failed() {
			x.w.violation("P28-others", "%s is in emergency mode on %s: %s", t.name, t.leader.name, x.explain(t))
		}
	}
}

// checkBudget: the largest pre-resync snapshot of a node stays below half of /mars, and all others below a quarter.
func (x *crowd) checkBudget() {
	for _, n := range x.running() {
		var sizes []int64
		var largest, all int64
		for _, t := range x.tenants {
			held := schema.KeptState.Of(t.name, n.name).Get(n.snapshot()).Bytes
			sizes = append(sizes, held)
			largest = max(largest, held)
			all += held
		}
		if (largest >= crowdRoot/2 || all-largest >= crowdRoot/4) && !x.w.failed() {
			x.w.violation("P28-budget", "the pre-resync snapshots on %s take %v of %d bytes", n.name, sizes, crowdRoot)
		}
	}
}

// readSwitches returns the stamps of the switches that each running member has for itself.
func (x *crowd) readSwitches() map[string]symlinktree.Stamp {
	stamps := map[string]symlinktree.Stamp{}
	for _, n := range x.running() {
		for _, t := range x.tenants {
			for _, flag := range []schema.Flag{schema.Attach, schema.Connect, schema.AllowSync, schema.AllowReplay} {
				link := flag.Of(t.name, n.name)
				stamps[link.Path] = link.Read(n.snapshot()).Stamp
			}
		}
	}
	return stamps
}

func (x *crowd) noteSwitches() {
	if x.crowdBase.Load() == nil { // the pools still create the replicas
		return
	}
	x.pass(200 * time.Millisecond) // until marsd has read what a command has written
	if x.switches == nil {
		x.switches = map[string]symlinktree.Stamp{}
	}
	maps.Copy(x.switches, x.readSwitches())
}

// checkSwitches: only commands write the switches.
func (x *crowd) checkSwitches() {
	for path, stamp := range x.readSwitches() {
		if before, known := x.switches[path]; known && stamp != before && !x.w.failed() {
			x.w.violation("P28-switches", "%s was written without a command", path)
		}
	}
}

func (x *crowd) running() []*node {
	return lists.Filter(x.holders, func(n *node) bool { return n.snapshot() != nil })
}

func (x *crowd) state(t *tenant, n *node) member.State {
	return member.Read(n.snapshot(), t.name, n.name)
}

// upToDate reports whether the disk of a member has all writes of the device.
func (x *crowd) upToDate(t *tenant, n *node) bool {
	d := x.served(t)
	if d == nil || d.replica.Engine() == nil || n.snapshot() == nil || !x.state(t, n).Flawless(member.Copy) {
		return false
	}
	at := x.state(t, n).Progress().Position.V
	end := d.replica.Engine().Status().IngestEnd
	return at.Seq == end.Log.Seq && at.Origin == end.Log.Host && at.Min == end.Offset
}

// lagging returns the resources that are not up to date on one of some nodes.
func (x *crowd) lagging(nodes ...*node) []*tenant {
	return lists.Filter(x.tenants, func(t *tenant) bool {
		return slices.ContainsFunc(nodes, func(n *node) bool { return !x.upToDate(t, n) })
	})
}

// expectUpToDate: some members catch up without a command.
func (x *crowd) expectUpToDate(after string, nodes ...*node) {
	if !x.watchUntil(crowdRecovery, func() bool { return x.lagging(nodes...) == nil }) && !x.w.failed() {
		t := x.lagging(nodes...)[0]
		x.w.violation("P28-return", "after %s, %s does not become up to date by itself: %s", after, t.name, x.explain(t))
	}
}

// recoverWithout ends the faults. Then each member has to get the content of each device without a command.
func (x *crowd) recoverWithout(after string) {
	x.mend()
	x.expectUpToDate(after, x.holders...)
	x.checkContent()
}

// recoverByAdvice is recoverWithout after a split brain, which needs the commands that marsadm why names.
func (x *crowd) recoverByAdvice() {
	x.mend()
	for round := 0; !x.w.failed(); round++ {
		if x.watchUntil(30*time.Second, func() bool { return x.lagging(x.holders...) == nil }) {
			break
		}
		if round == maxAdvice {
			t := x.lagging(x.holders...)[0]
			x.w.violation("liveness", "the advice does not make %s up to date: %s", t.name, x.explain(t))
		}
		// A typed invalidate starts at once, so the administrator repairs one resource after the other.
		x.followAdvice(x.lagging(x.holders...)[0])
	}
	x.checkContent()
}

// followAdvice runs the first changing commands that marsadm why names on a member. Each has to be accepted.
func (x *crowd) followAdvice(t *tenant) {
	changes := func(s step) bool { return slices.Contains(cli.ChangingCommands(), s.verb()) }
	for _, n := range x.holders {
		for _, reason := range n.whyOf(t.name).Reasons {
			steps := n.parseSteps(reason.Next)
			if len(steps) == 0 || len(lists.Filter(steps, changes)) < len(steps) {
				continue
			}
			for _, s := range steps {
				x.checkSwitches()
				if code, text := s.on.marsadm(5*scenarioTimeout, s.args...); code == cli.ExitFailed {
					x.w.violation("advice", "%s: %s. It advises %q, which is refused: %s", n.name, reason.Text, s, text)
				}
				x.noteSwitches()
			}
			return
		}
	}
}

// checkContent: each disk has what the clients have written.
func (x *crowd) checkContent() {
	x.checkSwitches()
	for _, t := range x.tenants {
		want := append(slices.Clone(t.content), make([]byte, crowdSize-crowdChanged)...)
		for _, n := range x.holders {
			have, err := n.readReplicaOf(t.name)
			if !x.w.failed() && (err != nil || !bytes.Equal(have.data, want)) {
				x.w.violation("P28-content", "%s is up to date on %s, but its disk differs from the device (%v)", t.name, n.name, err)
			}
		}
	}
}

// explain returns the output of marsadm why on the running members.
func (x *crowd) explain(t *tenant) string {
	return strings.Join(lists.Map(x.running(), func(n *node) string {
		_, why := n.marsadm(time.Second, "why", string(t.name))
		return fmt.Sprintf("\non %s: %s", n.name, why)
	}), "")
}
