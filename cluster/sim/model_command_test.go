package sim

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// scenarioTimeout is the timeout of a command of a scenario.
const scenarioTimeout = 12 * time.Second

// command is one run of marsadm in a scenario.
type command struct {
	on     *node
	args   []string // as the scenario has them
	killed bool     // it is killed at one of its links, if it has so many

	// What the model knew at its start.
	first       int      // index of the first version that is newer
	head        *version // of the primary
	primary     *node
	began       time.Duration
	valid       bool       // it has to succeed unless it is disturbed
	leaves      condition  // ... and has to leave the cluster so
	common      int        // health.common
	alone       bool       // no other command has run beside it
	undisturbed bool       // ... and no fault has existed
	copies      int        // see func copies
	hadDevice   bool       // the primary had a device
	targets     []*version // what its moment can mean
	faults      int        // model.faults
	handover    *command   // of a rewind: a handover that has begun while it was writing
	takesOver   bool       // a device can lose writes by it, and has not appeared yet
	keeps       *version   // the takeover must not lose it
	scope
	stakes

	ended atomic.Bool // answer and changed are set
	answer
	changed map[string]string // the former values of the links that it has written
	judged  bool
	truth   *trueFailover // of a failover whose device has appeared
}

func (c *command) String() string { return c.on.name + ": " + strings.Join(c.args, " ") }

// hasWorked reports whether the command has had its effect. A rollback also has if it has left out lost ranges, and a
// backup if it has copied corrupted blocks.
func (c *command) hasWorked() bool {
	isComplete := c.args[0] == "rewind" || (c.args[0] == "backup" && !strings.Contains(c.text, "--salvage"))
	return c.code == cli.ExitDone || (c.code == cli.ExitSalvaged && isComplete)
}

// declined reports whether the command has asked for consent, and has got none.
func (c *command) declined() bool { return c.request != "" && !c.consented }

func (c *command) has(word string) bool { return slices.Contains(c.args, word) }

// pointInTime returns the value of --at or --to.
func (c *command) pointInTime() string {
	if i := slices.IndexFunc(c.args, func(a string) bool { return a == "--at" || a == "--to" }); i >= 0 {
		return c.args[i+1]
	}
	return ""
}

// volume returns the volume that add-volume, remove-volume or resize is about.
func (c *command) volume() string {
	if c.args[0] != "resize" {
		return c.args[2]
	}
	_, name, _ := volume.SplitDeviceName(c.args[1])
	return name
}

// host returns the value of --host, or else the node of the command.
func (c *command) host() string {
	for _, arg := range c.args {
		if name, ok := strings.CutPrefix(arg, "--host="); ok {
			return name
		}
	}
	return c.on.name
}

func (c *command) rewindsTo() []*version {
	if c.args[0] != "rewind" {
		return nil
	}
	return c.targets
}

// seen returns the versions that have existed while a command ran.
func (m *model) seen(c *command) []*version {
	list := slices.Clone(m.versions[c.first:])
	for _, head := range []*version{c.head, m.heads[c.on]} {
		if head != nil {
			list = append(list, head)
		}
	}
	return list
}

// running returns the number of commands that have not ended.
func (m *model) running() (count int) {
	for _, c := range m.commands {
		if !c.ended.Load() {
			count++
		}
	}
	return count
}

// start starts a command, which is killed before its killAt-th change; 0: it is not. It returns nil if the command
// names a time that the scenario has not noted.
func (m *model) start(n *node, killAt int, args []string) *command {
	p := m.primary()
	c := &command{on: n, args: args, killed: killAt > 0, first: len(m.versions), head: m.heads[p], alone: m.running() == 0,
		hadDevice: m.device(p) != nil, began: m.w.now(), faults: m.faults, changed: map[string]string{}}
	if t := n.snapshot(); t != nil {
		c.copies = copies(t)
	}
	c.undisturbed = c.alone && !m.anyFault() && !m.anyDiskFailure() && !m.sabotaged()
	c.primary = p
	line := slices.Clone(args)
	if pointInTime := c.pointInTime(); pointInTime != "" {
		if at, noted := m.times[pointInTime]; noted {
			line[slices.Index(line, pointInTime)] = m.w.begin.Add(at).Format(time.RFC3339Nano)
		} else if strings.HasPrefix(pointInTime, "@") {
			return nil
		}
		c.targets = m.versionsOf(pointInTime, n)
	}
	n.provideDisks(args)
	m.noteStakes(c)
	m.noteValid(c)
	m.disturb()
	for _, other := range m.commands {
		other.alone = other.alone && other.ended.Load()
	}
	if begin := operations[args[0]].begin; begin != nil {
		begin(m, c)
	}
	m.commands = append(m.commands, c)
	m.clients.begin(c)
	m.notePromises(c)
	m.noteOverruling(c)
	m.pointsInTime.begin(c)
	declines := m.declines
	n.doomed.Store(int64(killAt))
	m.w.work.Go(func() {
		defer c.ended.Store(true)
		var watching sync.Mutex // a command can work on several resources at a time
		watch := func(link, _ string) {
			watching.Lock()
			defer watching.Unlock()
			if _, known := c.changed[link]; !known {
				c.changed[link], _ = n.storedLink(link)
			}
		}
		run := func(line ...string) int {
			c.answer = invocation{on: n, timeout: scenarioTimeout, watch: watch, declines: declines}.administer(line)
			return c.code
		}
		if m.misrun != nil {
			c.code = m.misrun(line, run)
		} else {
			c.code = run(line...)
		}
	})
	m.observe()
	n.doomed.Store(0)
	return c
}

// disturb notes that the running commands meet another command or a fault.
func (m *model) disturb() {
	for _, c := range m.commands {
		c.undisturbed = c.undisturbed && c.ended.Load()
	}
}

// run runs a command to its end.
func (m *model) run(n *node, killAt int, args ...string) *command {
	return m.awaitEnd(m.start(n, killAt, args))
}

func (m *model) awaitEnd(c *command) *command {
	if c != nil && !m.await(10*scenarioTimeout, func() bool { return c.judged }) && !m.w.failed() {
		m.w.violation("P12", "%q does not end", c)
	}
	return c
}

// judge checks a command that has ended.
func (m *model) judge(c *command) {
	c.judged = true
	op, clean := operations[c.args[0]], c.undisturbed && !c.killed
	m.hint = ""
	if c.code == cli.ExitFailed && clean && c.args[0] != "open-device" && !m.inUse() {
		m.hint = hintOf(c)
	}
	if !c.declined() && strings.Contains(c.text, "deletes the recovery window and the snapshots on "+c.on.name) { // it has named the loss
		m.machines[c.on].mayLoseRecoveryWindow = true
	}
	m.noteNamedLosses(c)
	m.checkConsent(c)
	m.checkCommandClaims(c)
	if !c.declined() && namesLostBlocks.MatchString(c.text) {
		m.corruption = nil
	}
	if c.args[0] == "clone" {
		m.checkClone(c)
	} else if c.has("prune") {
		m.notePruned(c)
	} else if c.args[0] == "restore" && !c.has("--all") {
		m.checkRestore(c)
	} else if c.failsOverNodes() {
		op.inSteps, c.takesOver = true, c.takesOver && len(c.changesOf(res)) > 0
	}
	m.checkSpared(c)
	m.checkLostWrites(c)
	m.checkKeeping()
	switch {
	case c.code == cli.ExitSalvaged && len(m.rotten) == 0 && !m.lostBlocks():
		m.w.violation("done", "%q reports lost or wrong blocks, and no disk has had any: %s", c, c.text)
	case c.hasWorked():
		m.succeeded[c.args[0]]++
		m.checkServiceMoved(c)
		if op.done != nil {
			op.done(m, c)
		}
	case c.handover != nil && m.faults == c.faults && strings.Contains(c.text, "undone") && m.pending(func(x *command) bool { return x.takesOver }) == nil:
		m.w.violation("done", "%q has aborted %q: %s", c.handover, c, c.text)
	case c.code == cli.ExitUsage:
		m.w.violation("scenario", "%q is wrong: %s", c, c.text)
	case c.code == cli.ExitFailed && clean && !op.inSteps:
		m.checkUnchanged(c)
	}
	m.checkValid(c)
	// After a fault, a timeout or a kill, marsd can carry out an order later.
	if (clean && !c.takesOver && c.code != cli.ExitTimeout && !c.has("--keep-content")) || (c.code == cli.ExitFailed && len(c.changed) == 0) {
		m.commands = slices.DeleteFunc(m.commands, func(x *command) bool { return x == c })
	}
	if c.args[0] == "mark" && c.code != cli.ExitDone && !c.has("--delete") {
		m.marks[c.args[2]] = append(m.marks[c.args[2]], m.versions...) // it can exist nevertheless
	}
}

// isIntent reports whether a link that a command has written declares a state of a resource.
func isIntent(link, resource string) bool {
	at := schema.Find(link)
	return string(at.Res) == resource && at.Row != schema.DiskSize.Row && at.Row != schema.WakeRequest.Row && !strings.Contains(link, "/local-")
}

// changedIntent returns the value of a link, and reports whether that is an intent which differs from was.
func (n *node) changedIntent(link, resource, was string) (now string, changed bool) {
	value := func(text string) string { return strings.TrimPrefix(text, ".deleted") }
	now, _ = n.storedLink(link)
	withdrawn := schema.Find(link).Row == schema.LiveOrder.Row && value(now) == "" // a refusal can withdraw the order of a killed command
	return now, value(now) != value(was) && isIntent(link, resource) && !withdrawn
}

// checkUnchanged: a refusal has changed no intent.
func (m *model) checkUnchanged(c *command) {
	for link, was := range c.changed {
		if now, changed := c.on.changedIntent(link, string(res), was); changed {
			m.w.violation("refusal", "%q was refused, and has changed %s from %q to %q: %s", c, link, was, now, c.text)
		}
	}
}

// hintForm matches a hint that begins with a complete command. The rest of the hint can name alternatives.
var hintForm = regexp.MustCompile(`HINT: (?:on ([a-e]): )?marsadm ([a-z-]+ r(?: (?:[a-e]|wal|index|[0-9]+h?|off|sync|--[a-z]+)\b)*)(?:$|[;,]| [a-z(])`)

// placeholder matches the words of a hint that the administrator has to replace.
var placeholder = regexp.MustCompile(`DISK|NODE`)

// hintOf returns the command that a refusal advises first, as a step; "" if it advises none that scenarios draw.
func hintOf(c *command) string {
	found := hintForm.FindStringSubmatch(c.text)
	if found == nil || placeholder.MatchString(c.text) || operations[strings.Fields(found[2])[0]].draw == nil {
		return ""
	}
	return cmp.Or(found[1], c.on.name) + ": " + found[2]
}

// followHint runs the command that the last refusal has advised. That has to be accepted, or has to advise a further one.
func (m *model) followHint() {
	for seen := []string{}; m.hint != "" && !m.w.failed(); {
		line := m.hint
		f := strings.Fields(line)
		c := m.run(m.w.named(line[:1]), 0, f[1:]...)
		if c.code == cli.ExitFailed && c.undisturbed && (m.hint == "" || slices.Contains(seen, line)) {
			m.w.violation("advice", "a hint advises %q, which is refused: %s", c, c.text)
		}
		seen = append(seen, line)
	}
}
