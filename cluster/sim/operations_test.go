package sim

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/pool"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// operation describes a command of marsadm for scenarios.
type operation struct {
	weight int
	// draw returns the command with its node, and can add further steps; "" if the command makes no sense now.
	draw func(d drawer) string
	// begin notes what the command may do. done checks that it has done what it says, after exit code 0. Both can be nil.
	begin, done func(m *model, c *command)
	// inSteps: the command has several steps, of which the first ones stay if a later one is refused.
	inSteps bool
}

// operations has the commands that scenarios draw, by name.
var operations map[string]operation

func init() { // the functions refer to the table
	onMember := func(weight int, line string) operation {
		return operation{weight: weight, draw: func(d drawer) string { return d.member() + line }}
	}
	operations = map[string]operation{
		"up":   {weight: 6, draw: func(d drawer) string { return d.paused() + ": up r" }, inSteps: true},
		"down": onMember(1, ": down r"), "attach": onMember(1, ": attach r"), "detach": onMember(1, ": detach r"),
		"pause-fetch": onMember(3, ": pause-fetch r"), "resume-fetch": onMember(1, ": resume-fetch r"),
		"pause-sync": onMember(1, ": pause-sync r"), "resume-sync": onMember(1, ": resume-sync r"),
		"resume-replay": onMember(1, ": resume-replay r"),
		"pause-replay":  {weight: 3, draw: func(d drawer) string { return d.secondary() + ": pause-replay r" }, done: pausedAtVersion},

		"primary":   {weight: 6, draw: drawPrimary, begin: beginFailover, done: hasDevice},
		"failover":  {weight: 4, draw: drawFailover, begin: beginFailover, done: hasDevice},
		"secondary": {weight: 1, draw: func(d drawer) string { return d.primary().name + ": secondary r" }},

		// drawer.remote draws these, and primary --live.
		"open-device": {done: openedDevice, inSteps: true}, "close-device": {done: closedDevice, inSteps: true}, "set-follow": {},

		// drawer.autoSteps draws these.
		"set-voters": {}, "set-auto-failover": {inSteps: true},

		// drawer.clusterSteps draws these, and failover --from.
		"drain": {begin: beginForNodes, done: leftNodes, inSteps: true}, "failback": {begin: beginFailback, done: failedBack, inSteps: true},
		"apply": {begin: beginApply, inSteps: true}, "set-target": {begin: provideSecretDir},
		"set-retention-wish": {}, "set-archive-wish": {inSteps: true},

		// drawer.serviceOpening and serviceSteps draw these.
		"set-mount": {inSteps: true}, "set-units": {inSteps: true}, "set-address": {inSteps: true}, "set-health-check": {inSteps: true},

		// drawer.departure draws this.
		"set-auto-resync": {},
		"set-checksums":   {}, // the step "rot" runs it

		// drawer.renewalSteps draws these.
		"create-resource": {inSteps: true}, "delete-resource": {},

		"invalidate":     {weight: 4, draw: func(d drawer) string { return d.secondary() + ": invalidate r" + d.pick("", " --full") }, begin: beginInvalidate, done: invalidated, inSteps: true},
		"leave-resource": {weight: 1, draw: drawLeave, begin: leaves, inSteps: true},
		"join-resource":  {weight: 2, draw: drawJoin, begin: leaves, done: joined, inSteps: true},
		"leave-cluster":  {weight: 3, draw: drawRemoveNode, begin: removesNode, inSteps: true},
		"move":           {weight: 6, draw: drawMove, begin: moves, done: moved, inSteps: true},
		"set-copies":     {weight: 5, draw: drawSetCopies, done: orderedCopies},
		"evacuate":       {weight: 1, draw: drawEvacuate, begin: moves, done: moved, inSteps: true},

		"resize":        {weight: 4, draw: drawResize, begin: beginResize, done: resized},
		"add-volume":    {weight: 7, draw: drawAddVolume, done: hasVolume(true)},
		"remove-volume": {weight: 4, draw: drawRemoveVolume, done: hasVolume(false)},

		"verify":      {weight: 2, draw: func(d drawer) string { return d.member() + ": verify r" + d.pick("", " --repair") }, inSteps: true},
		"verify-stop": onMember(1, ": verify-stop r"),

		"snapshot":        {weight: 8, draw: drawSnapshot, done: (*model).tookSnapshot},
		"snapshot-delete": {weight: 1, draw: drawSnapshotDelete, begin: func(m *model, c *command) { delete(m.snapshots, snapshotName{c.on, c.args[2]}) }},
		"set-rehearse": {weight: 3, draw: func(d drawer) string {
			return d.member() + ": set-rehearse r " + d.pick("3s --check app", "3s --check app", "7d --check app", "off")
		}},
		"set-retention":  {weight: 4, draw: drawSetRetention},
		"set-protection": {weight: 1, draw: func(d drawer) string { return d.secondary() + ": set-protection r " + d.pick("on", "on", "off") }},
		"mark":           {weight: 8, draw: drawMark, done: marked},
		"rewind":         {weight: 8, draw: drawRewind, done: rewound},
		"clone":          {weight: 4, draw: drawClone}, // judge checks it after each exit code

		"set-archive": {weight: 8, draw: drawSetArchive, inSteps: true},
		"backup":      {weight: 5, draw: drawBackup, done: noteStored},
		"archive":     {weight: 4, draw: drawPrune, begin: beginPrune, done: noteStored}, // drawSetArchive draws archive wait

		"set-sync-mode": {weight: 2, draw: func(d drawer) string {
			return d.primary().name + ": set-sync-mode r " + d.pick("sync 1", "sync 1", "near 1 200", "async")
		}},
		"set-sync-durable": {weight: 1, draw: func(d drawer) string {
			return d.primary().name + ": set-sync-durable r " + d.pick("on", "on", "off")
		}},
		"set-replay-delay": {weight: 3, draw: func(d drawer) string {
			return d.secondary() + ": set-replay-delay r " + d.pick("3", "3600", "3600", "0")
		}},
		"set-resource-traffic-limit": {weight: 2, draw: func(d drawer) string {
			return d.primary().name + ": set-resource-traffic-limit r " + d.pick("log", "sync") + " 16"
		}},
		"set-connect-pref-list": {weight: 1, draw: func(d drawer) string { return d.member() + ": set-connect-pref-list r " + d.member() }},
		"admit-clients":         onMember(1, ": admit-clients r"),
		"clear-disk-error":      onMember(1, ": clear-disk-error r"),

		"cron": onMember(2, ": cron"), "log-rotate": onMember(1, ": log-rotate r"),
		"log-delete-all": onMember(1, ": log-delete-all r"), "log-purge-all": onMember(1, ": log-purge-all r"),
	}
}

// notDrawn has the other commands that can change something, as patterns, with the reason.
var notDrawn = map[string]string{
	`(dis)?connect(-.*)?|(pause|resume)-.*-(local|global)|log-delete(-one|-all-replayed)?|(err|link)-purge-all`: "another name or a part of a command that is drawn",
	`create-(cluster|uuid)|(join|merge)-cluster.*|split-cluster|lowlevel-.*`:                                    "a scenario has one cluster",
	`invite|set-(key|backup|admission)|rotate-secret`:                                                           "all simulated nodes have fixed keys",
	`fake-sync|set-replay|set-link|delete-file`:                                                                 "an expert overrules the checks, so no result is promised",
	`consistent|rehearse|bisect|set-activation|set-systemd-.*|systemd-.*|(at|de)tach-fuse`:                      "it needs other programs or the kernel",
	`set-filesystem`: "a simulated volume has no file system",
	`start-service`:  "no drawn step holds a service back; TestServiceAdvice runs it",
	`reset-pool`:     "a simulated node keeps its storage",
	`timeline|wait-.*|update-cluster|notify-test`: "it only asks marsd for a fresh answer",
	`(set-)?emergency-limit`:                      "writes of emergency mode have no order; the seeds of TestSim cover that mode",
	`set-disk|(de)?activate-guest|set-(global-.*|sync-limit-value|.*digests|block-size|check-limits|rpo|rto|traffic-limit|verify-interval)`: "it changes neither the content nor the order of events",
}

// TestAllCommandsAreDrawn: each command that can change something is drawn, or has a reason why it is not.
func TestAllCommandsAreDrawn(t *testing.T) {
	once(t)
	commands, unused := cli.ChangingCommands(), maps.Clone(notDrawn)
	for _, name := range commands {
		_, listed := operations[name]
		for pattern := range notDrawn {
			if regexp.MustCompile("^(" + pattern + ")$").MatchString(name) {
				listed = true
				delete(unused, pattern)
			}
		}
		if !listed {
			t.Errorf("%s is neither in operations nor in notDrawn", name)
		}
	}
	for name, op := range operations {
		if op.weight > 0 && name != "archive" && !slices.Contains(commands, name) {
			t.Errorf("marsadm has no command %s that changes something", name)
		}
	}
	for pattern := range unused {
		t.Errorf("no command matches %s", pattern)
	}
}

func beginFailover(m *model, c *command) {
	if c.takesOver = c.args[0] == "failover" || c.has("--force"); !c.takesOver {
		if t := m.primary().snapshot(); t != nil && m.running() == 1 && !m.anyFault() && schema.Rewinding.Of(res, m.primary().name).Exists(t) {
			if x := m.pending(func(x *command) bool { return x.args[0] == "rewind" && !x.ended.Load() }); x != nil {
				x.handover = c
			}
		}
		return
	}
	if c.failsOverNodes() {
		beginForNodes(m, c)
	}
	others := slices.DeleteFunc(slices.Clone(m.w.nodes), func(n *node) bool { return n == m.primary() })
	old := m.machines[m.primary()]
	if c.args[0] == "failover" && !c.has("--force") && (old.stopped || old.isolated) && !slices.ContainsFunc(others, m.faulty) {
		c.keeps = m.confirmed
	}
	for _, n := range m.w.nodes { // they can end in a split brain
		m.machines[n].sound = m.machines[n].sound && n == c.on && !c.failsOverNodes()
	}
}

func hasDevice(m *model, c *command) {
	if c.failsOverNodes() {
		leftNodes(m, c)
	} else if c.alone && !m.faulty(c.on) && m.latest != c.on && m.device(c.on) == nil && !m.follows(c.on) {
		m.w.violation("done", "%q has succeeded, and %s has no device", c, c.on.name)
	}
}

// pausedAtVersion: a paused replica that calls itself consistent has a version.
func pausedAtVersion(m *model, c *command) {
	if !c.undisturbed || m.device(c.on) != nil {
		return
	}
	_, answer := c.on.marsadm(time.Second, "view-is-consistent", string(res))
	have, err := c.on.readReplica()
	if m.misread != nil {
		m.misread(&have)
	}
	if answer == "1" && err == nil && m.mismatch(have, m.versions) != "" {
		m.w.violation("P4", "after %q the replica is called consistent, but %s", c, m.mismatch(have, m.versions))
	}
}

func leaves(m *model, c *command) {
	m.discard(c.on)
	m.machines[c.on].mayLoseRecoveryWindow = true
}

func removesNode(m *model, c *command) {
	n := m.w.named(c.host())
	m.discard(n)
	m.machines[n].removed = m.machines[n].stopped
}

// movedFrom returns the node whose replica move or evacuate removes.
func movedFrom(m *model, c *command) *node {
	return m.w.named(c.args[map[string]int{"evacuate": 1, "move": 2}[c.args[0]]])
}

func moves(m *model, c *command) {
	if c.has("--lift") {
		return
	}
	from := movedFrom(m, c)
	m.discard(from)
	m.machines[from].mayLoseRecoveryWindow = true
}

// copies returns the number of members, without those that are to replace another one.
func copies(t *symlinktree.Snapshot) (count int) {
	for _, host := range symlinktree.Members(t, res) {
		if r, _ := schema.Placed.Of(res).Get(t).On(host); !schema.Disk.Of(res, r.Replaces).Exists(t) {
			count++
		}
	}
	return count
}

// moved: the node has no replica any more, and the resource has as many as before, or as were asked for.
func moved(m *model, c *command) {
	if !c.undisturbed || c.has("--no-wait") || c.has("--lift") {
		return
	}
	t := c.on.snapshot()
	least := min(c.copies, cmp.Or(pool.PolicyOf(t, res).Copies, c.copies))
	if schema.Disk.Of(res, movedFrom(m, c).name).Exists(t) || copies(t) < least {
		m.w.violation("done", "%q has succeeded with %d copies, and the members are %v", c, c.copies, symlinktree.Members(t, res))
	}
}

func beginResize(m *model, c *command) {
	if c.has("--keep-content") { // the secondaries have to copy the new part
		m.discard(m.w.nodes...)
	}
}

func resized(m *model, c *command) {
	want, _ := strconv.ParseInt(c.args[2], 10, 64)
	grown := func(v *version) bool { return v.layout.SizeOf(c.volume()) >= want }
	if c.undisturbed && c.hadDevice && !slices.ContainsFunc(m.seen(c), grown) {
		m.w.violation("done", "%q has succeeded, and the device has the layout %v", c, m.heads[m.primary()].layout)
	}
}

func hasVolume(want bool) func(*model, *command) {
	return func(m *model, c *command) {
		right := func(v *version) bool { return (v.layout.SizeOf(c.volume()) > 0) == want }
		if c.undisturbed && m.device(c.on) != nil && !slices.ContainsFunc(m.seen(c), right) {
			m.w.violation("done", "%q has succeeded, and the device has the layout %v", c, m.heads[c.on].layout)
		}
	}
}

// marked: a mark has the present of the primary. Otherwise the command warns, which it may only do if it cannot ask the
// primary.
func marked(m *model, c *command) {
	name, local := c.args[2], strings.Contains(c.text, "the position of "+c.on.name)
	switch {
	case c.has("--delete"):
	case local && c.undisturbed && c.hadDevice && len(m.heads) == 1 && m.machines[c.on].sound:
		m.w.violation("done", "%q has not asked the primary: %s", c, c.text)
	case local || (len(m.heads) > 1 && !c.undisturbed):
		m.marks[name] = append(m.marks[name], m.versions...)
	default:
		m.marks[name] = append(m.marks[name], m.seen(c)...)
	}
}

// rewound: the device has had the content of the moment. In mode sync that counts as confirmed.
func rewound(m *model, c *command) {
	m.noteUndo(c)
	overtaken := m.pending(func(x *command) bool { return x != c && x.args[0] == "rewind" && !c.alone }) != nil
	if c.pointInTime() == "" || m.device(c.on) == nil || overtaken {
		return
	}
	wrong := "the model knows no such moment"
	for _, v := range m.seen(c) {
		for _, target := range c.targets {
			if wrong = m.difference(target.state, v.state); wrong == "" {
				if c.undisturbed && m.flushWaits(c.on) {
					m.confirmed = m.heads[c.on]
				}
				return
			}
		}
	}
	m.w.violation("done", "%q has succeeded, but %s", c, wrong)
}
