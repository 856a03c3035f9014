package sim

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/model/remote"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

// This file draws openings and live handovers, and checks that an open device continues unless it has a cause to fail.

// exposure is what has happened since a node has got its opening or its user.
type exposure struct {
	order      schema.Attachment
	rival      bool   // another node can have the right to write
	taker      bool   // a migration without an owner can take that right
	rebootedIn uint64 // the opening that the node had at its last power cut
	restarted  bool   // marsd has lost its copies of unflushed writes
	powerCut   bool   // a primary may have lost unflushed writes
	failover   bool   // a primary can have another history or epoch
	fragile    bool   // a takeover can end it without the loss of a flushed write: it was on the primary, or has grown
	excused    bool   // its requests may fail
}

// attachments returns the openings that any running node knows, with repetitions.
func (m *model) attachments() (list []remote.Attachment) {
	for _, n := range m.w.nodes {
		if t := n.snapshot(); t != nil {
			list = append(list, remote.Attachments(t, res)...)
		}
	}
	return list
}

func (n *node) isDisklessClient() bool {
	t := n.snapshot()
	return t != nil && remote.IsDisklessClient(t, res, n.name)
}

// inUse reports whether commands can be refused because a device is open.
func (m *model) inUse() bool { return len(m.activeUsers()) > 0 || len(m.attachments()) > 0 }

// follows reports whether the role can leave a node without a command.
func (m *model) follows(n *node) bool {
	t := n.snapshot()
	return t != nil && schema.Follow.Of(res).Get(t) && m.inUse()
}

// observeAttachments updates the exposures. A live handover disturbs the running commands.
func (m *model) observeAttachments() {
	for _, n := range m.w.nodes {
		x, t := &m.machines[n].exposure, n.snapshot()
		switch {
		case t == nil && x.order.ID != 0:
		case t == nil || (!n.isDisklessClient() && m.user(n) == nil):
			*x = exposure{}
			continue
		default:
			if o, ok := remote.AttachmentOn(t, res, n.name); ok {
				x.order = o.Attachment
			}
			if remote.Serving(t, res).To != "" || !m.seesPrimaryOf(n) {
				m.disturb()
			}
		}
		m.expose(n, x)
	}
}

func (m *model) expose(n *node, x *exposure) {
	anyNode := func(is func(*node) bool) bool { return slices.ContainsFunc(m.w.nodes, is) }
	d, u := m.export(n), m.user(n)
	x.rival = x.rival || (x.order.ID == 0 && d != nil && d.route.WriterLock.Writer() != 0) ||
		(!x.order.Migrate && anyNode(func(o *node) bool { return o != n && m.user(o) != nil })) ||
		slices.ContainsFunc(m.attachments(), func(o remote.Attachment) bool { return o.Host != n.name && (o.ID > x.order.ID || !x.order.Migrate) })
	x.rival = x.rival || x.order.ReadOnly
	x.taker = x.taker || slices.ContainsFunc(m.attachments(), func(o remote.Attachment) bool {
		return o.Host != n.name && o.Migrate && o.Owner == "" && o.ID > x.order.ID
	})
	x.fragile = x.fragile || (d != nil && d.route.Size() > scenarioSize) || anyNode(func(o *node) bool { return o.get(schema.Primary.Of(res).Path) == n.name })
	x.failover = x.failover || (len(m.heads) > 1 && n.get(schema.Primary.Of(res).Path) != m.latest.name) || m.pending(func(c *command) bool {
		return c.takesOver || (c.args[0] == "rewind" && n.opened().Primary == "") || c.args[0] == "leave-cluster"
	}) != nil
	x.failover = x.failover || (m.hasVoters && n != m.latest && m.device(n) != nil) // it is going to be deposed
	ends := func(c *command) bool {
		return (c.args[0] == "close-device" && c.has("--force") && c.host() == n.name) || (c.args[0] == "remove-volume" && x.order.ID == 0)
	}
	x.excused = x.excused || (x.powerCut && (x.restarted || x.taker)) || m.pending(ends) != nil ||
		(x.failover && (x.rival || x.restarted || x.fragile || !m.keepsFlushed(u))) ||
		anyNode(func(o *node) bool { return m.device(o) != nil && m.lacksData(o) })
}

// keepsFlushed reports whether a user has flushed a write, and each primary has the last one.
func (m *model) keepsFlushed(u *user) bool {
	return u != nil && u.flushed != nil && u.flushed.version != nil && !slices.ContainsFunc(m.w.nodes, func(n *node) bool {
		d := m.device(n)
		return d != nil && (!d.seen || !u.flushed.version.leadsTo(m.heads[n]))
	})
}

// passedOn matches the errors whose cause other rules judge: a wait until the deadline, and a stale source.
var passedOn = regexp.MustCompile(`no primary has answered for|without an answer|right to write in time|source of the migration`)

// checkError: a request fails only for a cause.
func (m *model) checkError(n *node, err error) {
	m.w.note("a request on %s fails: %v", n.name, err)
	x := &m.machines[n].exposure
	if m.hasVoters && !x.excused && errors.Is(err, syscall.ESHUTDOWN) { // the guard knows a role record before the tree has it
		time.Sleep(50 * time.Millisecond)
		m.observe()
	}
	x.excused = x.excused || (x.failover && !m.seesPrimaryOf(n)) || passedOn.MatchString(err.Error()) || n.hasDeposedItself()
	if u := m.user(n); u != nil && u.wrote && errors.Is(err, syscall.EPERM) && !x.taker && !x.failover && !x.excused {
		m.w.violation("writer", "the user on %s loses the right to write, although it has not ended (%+v)", n.name, *x)
	}
	if !x.excused && !(x.rival && errors.Is(err, syscall.EPERM)) {
		m.w.violation("continue", "a request on %s fails although nothing is lost (%+v): %v", n.name, *x, err)
	}
}

// losePower ends the user of a machine, and lets its device lose the unflushed writes. img has its files afterwards.
func (m *model) losePower(n *node, img *crashfs.FS) {
	m.release(n)
	m.machines[n].exposure.rebootedIn = n.opened().ID
	clear(m.machines[n].retired) // a killed marsd has not flushed them
	// marsd ignores this file in another boot, but all simulated boots have the same ID.
	_ = img.Remove(fmt.Sprintf("%s/%s/.%s.opening", root, schema.MemberLocalDir.Of(res, n.name).Path, res))
	head := m.heads[n]
	for v := head; v != nil && v.write != nil && !v.write.flushed; v = v.parents[0] {
		head.fallbacks = append(head.fallbacks, v.parents[0])
		for _, x := range m.machines {
			x.exposure.powerCut = true
		}
	}
}

// stage returns what each node knows of the role and of its opening.
func (m *model) stage() (links []string) {
	for _, n := range m.w.nodes {
		for _, link := range []string{schema.Primary.Of(res).Path, schema.LiveOrder.Of(res).Path, schema.IsPrimary.Of(res, n.name).Path,
			schema.Serving.Of(res, n.name).Path, schema.OpenOrder.Of(res, n.name).Path, schema.Opened.Of(res, n.name).Path} {
			links = append(links, n.get(link))
		}
	}
	return links
}

// liveStages is about the number of stages of a live handover.
const liveStages = 12

// breakAt runs a command, and begins a fault after so many stages or at its end. Busy users write in each stage.
func (m *model) breakAt(stages int64, fault string, victim, on *node, args []string) {
	last := m.stage()
	c := m.start(on, 0, args)
	for stages > 0 && !c.ended.Load() && !m.w.failed() {
		synctest.Sleep(3 * time.Millisecond)
		if now := m.stage(); !slices.Equal(now, last) {
			stages, last = stages-1, now
			m.writeOnce()
		}
	}
	m.observe()
	if fault == "cut" {
		m.cutLine(on, victim)
	} else {
		m.breakMachine(fault, victim)
	}
	m.awaitEnd(c)
}

// writeOnce lets the busy users write at this instant.
func (m *model) writeOnce() {
	if len(m.users) > 0 {
		m.allowWrites(1)
		m.pass(0)
	}
}

// closeDevices ends all users and openings. In a healthy cluster each user gets its answers, and no close needs force.
func (m *model) closeDevices() {
	m.allowWrites(0)
	if !m.inUse() {
		return
	}
	healthy := m.await(12*time.Second, func() bool { return m.unhealthy() == "" }) && (len(m.members()) > 1 || !m.flushWaits(m.primary()))
	users := m.activeUsers()
	slices.SortStableFunc(users, func(a, b *user) int { return cmp.Compare(a.attachment, b.attachment) }) // a successor can wait for its source
	for _, u := range users {
		n := u.d.n
		if healthy && !m.machines[n].removed && m.probe(n) == "waits" {
			m.w.violation("continue", "the user on %s waits in a healthy cluster: %+v", n.name, n.opened())
		}
		m.release(n)
	}
	m.pass(2 * time.Second)
	for _, n := range m.w.nodes {
		if !n.isDisklessClient() || m.w.failed() {
			continue
		}
		if c := m.run(n, 0, "close-device", string(res)); c.code != cli.ExitDone && healthy {
			m.w.violation("liveness", "%q fails in a healthy cluster: %s", c, c.text)
		} else if c.code != cli.ExitDone {
			m.run(n, 0, "close-device", string(res), "--force")
		}
	}
}

// checkClosed: after closeDevices no opening stays, and the primary gets the right to write back.
func (m *model) checkClosed() {
	closed := func() bool {
		d := m.device(m.primary())
		return d != nil && d.route.WriterLock.Writer() == 0 && !slices.ContainsFunc(m.w.nodes, (*node).isDisklessClient)
	}
	if !m.await(answerTime, closed) {
		m.w.violation("liveness", "the device of the primary cannot write, or an opening stays: %q", m.stage())
	}
}

func openedDevice(m *model, c *command) {
	if c.undisturbed && m.export(c.on) == nil {
		m.w.violation("done", "%q has succeeded, and %s has no device", c, c.on.name)
	}
}

func closedDevice(m *model, c *command) {
	n := m.w.named(c.host())
	if c.undisturbed && !c.has("--force") && m.export(n) != m.device(n) {
		m.w.violation("done", "%q has succeeded, and %s still has its device", c, n.name)
	}
}

// remote draws a step about openings.
func (d drawer) remote() string {
	switch x := d.rng.IntN(14); {
	case x >= 10:
		return d.guest()
	case x < 2 || (x < 6 && !d.inUse()):
		return drawOpen(d)
	case x < 4:
		return drawClose(d)
	case x == 4:
		return d.pick("crash ", "power-cut ", "restart ", "stop ", "isolate ") + d.involved()
	case x == 5:
		return d.vary(d.member() + ": set-follow r " + d.pick("on", "on", "off"))
	case x == 6:
		return d.pick("load ", "use ", "release ") + d.involved()
	}
	return d.pick("", "load "+d.involved()+"\n") + d.interrupt(d.secondary()+": primary r --live", liveStages)
}

// involved returns an opener or the primary.
func (d drawer) involved() string {
	p := d.primary().name
	disklessClient := cmp.Or(d.nodeWith((*node).isDisklessClient), p)
	return d.pick(disklessClient, disklessClient, p)
}

// interrupt often adds a fault at one of the stages of a command.
func (d drawer) interrupt(line string, stages int) string {
	if d.rng.IntN(3) > 0 {
		return d.vary(line)
	}
	return fmt.Sprintf("break-at %d %s %s %s", 1+d.rng.IntN(stages), d.pick("crash", "power-cut", "stop", "isolate"),
		d.pick(line[:1], d.primary().name, d.involved()), line) + d.pick("", "\nmend")
}

func drawOpen(d drawer) string {
	n, option := d.nodeWith(func(n *node) bool { return !n.isDisklessClient() }), ""
	if n == "" {
		return ""
	} else if usual := d.rng.IntN(6) > 0; usual == d.inUse() {
		option = " --migrate"
	}
	return d.interrupt(n+": open-device r"+option, 5) + d.pick("\nload ", "\nload ", "\nuse ") + n
}

// drawClose prefers the source of a migration.
func drawClose(d drawer) string {
	n := d.involved()
	if list := d.attachments(); len(list) > 0 && d.rng.IntN(4) > 0 {
		n = list[0].Host
	}
	if d.faulty(d.w.named(n)) || d.rng.IntN(4) == 0 {
		return d.interrupt(d.member()+": close-device r --force --host="+n, 3) + d.pick("", "\nrelease "+n)
	}
	release := "release " + n + "\n"
	return d.pick("", release, release, release) + d.interrupt(n+": close-device r", 4)
}

// TestLiveHandoverFaults: a writer survives a fault in each stage of a live handover from a to b. It runs on the old
// primary, or on a node without a replica. Only the tier soak tries each fault in each stage.
func TestLiveHandoverFaults(t *testing.T) {
	every := testutil.ByTier(1000, 5, 1)
	for i, c := range []struct{ writer, fault string }{
		{"a", "crash b"}, {"a", "power-cut b"}, {"a", "isolate b"}, {"c", "crash a"}, {"c", "power-cut a"}, {"c", "isolate a"},
		{"c", "crash b"}, {"c", "power-cut b"}, {"c", "isolate b"}, {"c", "crash c"}, {"c", "isolate c"},
	} {
		for stage := 1; stage <= liveStages; stage++ {
			if (i*liveStages+stage-4)%every != 0 {
				continue
			}
			name := fmt.Sprintf("writer-%s-%s-%d", c.writer, strings.ReplaceAll(c.fault, " ", "-"), stage)
			t.Run(name, func(t *testing.T) {
				once(t)
				t.Parallel()
				s, log := &scenario{seed: 1, nodes: 3, members: 2}, &record{}
				if c.writer == "c" {
					s.steps = []string{"must c: open-device r"}
				}
				writes := "expect " + c.writer + " writes"
				s.steps = append(s.steps, "load "+c.writer, fmt.Sprintf("break-at %d %s b: primary r --live", stage, c.fault),
					"mend", "sleep 5s", writes, "must b: primary r --live", writes)
				if r := s.play(t, options{log: log}); len(r.found) > 0 {
					t.Errorf("%v%.1200v\nwhat happened: %s", s, r.found[0], log.save(name))
				}
			})
		}
	}
}
