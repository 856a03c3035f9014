package sim

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"mars/cluster/daemon/fencing"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/failover"
	"mars/cluster/status"
	"mars/device"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file checks P27 at each look of the model: at most one node answers, and a takeover loses no more than was allowed.

// autoMutants has the scenario and the rule that notice each mistake of mutants.Product about automatic failover.
var autoMutants = map[string]struct{ scenario, rule string }{
	"lease-too-long":        {"auto-partition", "P27-fence"},        // invariant 1
	"loss-unbounded":        {"auto-partition", "P27-loss"},         // 2
	"flush-unconfirmed":     {"auto-partition-sync", "P27-loss"},    // 2
	"drop-without-voters":   {"auto-partition", "P27-fence"},        // 3
	"any-member-claims":     {"auto-dropped-standby", "P27-loss"},   // 4
	"standby-outlasts-boot": {"auto-standby-reboots", "P27-loss"},   // 5
	"start-without-voters":  {"auto-old-primary-starts", "present"}, // 6
	"bypass-keeps-standbys": {"auto-emergency", "rejoin"},           // 7
	"tail-not-saved":        {"auto-partition", "tail"},             // 8

	"lag-drops-standby":       {"auto-burst-sync", "P29-sync"},
	"frames-hide-progress":    {"auto-burst-sync", "P29-sync"},
	"restart-ends-sync":       {"auto-burst-restart", "P29-sync"},
	"mark-unconfirmed":        {"auto-burst-marks", "P29-mark"},
	"lag-delays-enrolment":    {"auto-bursts-async", "P29-standby"},
	"waits-without-witness":   {"auto-witness-off", "P29-pause"},
	"failed-disk-stays-alone": {"auto-witness-off-disk-fails", "must"},
	"shutdown-ignored":        {"auto-reboot-sends-log", "P29-loss"},
	"stop-keeps-log":          {"auto-reboot-sends-log", "must"},
	"reboot-not-awaited":      {"auto-reboot-is-awaited", "must"},
	"election-ignores-syncs":  {"auto-slow-voters", "must"},
}

// autoModel is what the model knows about the automatic failover of the resource.
type autoModel struct {
	armed      bool              // all members have known the role record, and no command has overruled it since
	manual     bool              // a command has taken over since then, so a split brain can need an administrator
	unattended bool              // no command has run since the step "unattended" has found the cluster healthy
	maxLoss    time.Duration     // the highest limit that was set since then
	last       symlinktree.Stamp // of the newest takeover
	failover   *schema.Takeover  // whose device has not appeared yet
	group      int64             // the voters that have agreed to it
	tail       tail
}

// tail has the writes that the last takeover has lost, the newest one first.
type tail struct {
	of      *node
	writes  []*version
	maxLoss time.Duration // 0: none of them may be flushed
}

// readOn returns the value of a link on a node; zero if marsd does not run.
func readOn[T any](n *node, get func(schema.Reader) T) (value T) {
	if t := n.snapshot(); t != nil {
		value = get(t)
	}
	return value
}

func (n *node) roleRecord() schema.RoleRecord { return readOn(n, schema.Role.Of(res, n.name).Get) }
func (n *node) voters() schema.VoterGroup     { return readOn(n, schema.Voters.Get) }
func (n *node) failoverSettings() schema.FailoverSettings {
	return readOn(n, schema.AutoFailover.Of(res).Get)
}

func (n *node) inModeSync() bool {
	return strings.HasPrefix(n.get(schema.SyncMode.Of(res).Path), "sync")
}

// lacksQuorum reports whether a node needs voters, of which no majority is free of faults.
func (m *model) lacksQuorum(n *node) bool {
	voters := n.voters().Nodes
	left := slices.DeleteFunc(slices.Clone(voters), func(name string) bool {
		v := m.w.named(name)
		return v.snapshot() == nil || m.machines[v].isolated || m.stalled(v)
	})
	return len(voters) > 0 && (n.failoverSettings().Enabled() || n.roleRecord().Active()) && 2*len(left) <= len(voters)
}

// overrules reports whether a command ends the fence, or passes over it.
func overrules(c *command) bool {
	switch c.args[0] {
	case "set-auto-failover":
		return c.has("off")
	case "set-voters", "leave-cluster":
		return c.has("--force")
	}
	return c.takesOver && c.has("--force")
}

// noteOverruling notes at the start of a command which checks it suspends.
func (m *model) noteOverruling(c *command) {
	m.hasVoters, m.auto.unattended = m.hasVoters || c.args[0] == "set-voters", false
	m.auto.armed, m.auto.manual = m.auto.armed && !overrules(c), m.auto.manual || c.takesOver
}

// arm puts all checks in force if the members agree on the role record and its settings.
func (m *model) arm() {
	if !m.hasVoters || m.anyFault() || !m.steady() || m.pending(func(c *command) bool { return c.takesOver }) != nil {
		return
	}
	p := m.primary()
	settings := schema.AutoFailover.Of(res).Read(p.snapshot())
	for _, n := range m.members() {
		t, r := n.snapshot(), n.roleRecord()
		if !r.HeldBy(p.name) || r.Group != n.voters().ID || r.Group != p.voters().ID || r.Settings != settings.Stamp ||
			schema.AutoFailover.Of(res).Read(t).Stamp != settings.Stamp || n.get(schema.Primary.Of(res).Path) != p.name || status.DetectSplit(t, string(res)).Found {
			return
		}
	}
	m.auto.armed, m.auto.manual, m.auto.maxLoss = true, false, settings.V.MaxLoss
}

// notePublished keeps a role record for the next look of the model, before which the end of the voters can delete it.
func (m *model) notePublished(n *node, r schema.RoleRecord) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.published[n] = append(m.published[n], r)
}

// observeFailovers notes the takeovers that the role records list.
func (m *model) observeFailovers() {
	m.mu.Lock()
	published := maps.Clone(m.published)
	clear(m.published)
	m.mu.Unlock()
	if !m.hasVoters || m.renewal != nil {
		return
	}
	for _, n := range m.w.nodes {
		if m.faulty(n) || len(m.mendNet) > 0 {
			m.machines[n].faultAt = m.w.now()
		}
		m.auto.maxLoss = max(m.auto.maxLoss, n.failoverSettings().MaxLoss)
		for _, r := range append(published[n], n.roleRecord()) {
			for _, event := range r.Takeovers {
				if event.At > m.auto.last && len(m.machines[n].missed) == 0 {
					m.auto.group = r.Group
					m.noteFailover(event)
				}
			}
		}
	}
}

// diskRetryTime is the longest pause after which writeback finds that a disk works again.
const diskRetryTime = 10 * time.Second

// noteFailover: a takeover has a cause. For all other rules it counts as marsadm failover.
func (m *model) noteFailover(event schema.Takeover) {
	m.w.note("TAKEOVER %+v", event)
	x := m.machines[m.w.named(event.From)]
	noticed := x.faultAt + reconnectTime
	if event.Cause == schema.CauseDisk {
		noticed += diskRetryTime
	}
	if event.At.Time().After(m.w.begin.Add(noticed)) && !x.corrupted && !x.removed {
		m.w.violation("needless", "%s takes over from %s, which has no fault", event.To, event.From)
	}
	c := &command{on: m.w.named(event.To), args: []string{"failover", string(res)}, takesOver: true, judged: true}
	c.ended.Store(true)
	m.disturb()
	for _, other := range m.commands {
		other.alone = other.alone && other.judged
	}
	for n, x := range m.machines {
		x.sound, x.exposure.failover = x.sound && n == c.on, true
	}
	m.faults++
	m.succeeded["takeover"]++
	m.clients.begin(c)
	m.commands, m.auto.last, m.auto.failover = append(m.commands, c), event.At, &event
}

// noteSuccession follows the appearance of a device on n. The device before it was on old, and had the version head.
func (m *model) noteSuccession(n, old *node, head *version) {
	event, maxLoss := m.auto.failover, m.auto.maxLoss
	m.auto.failover, m.machines[n].succeeded = nil, nil
	automatic := event != nil && event.From == old.name && event.To == n.name
	if n == old || (!m.auto.armed && !automatic) {
		return
	} else if automatic {
		maxLoss = min(maxLoss, event.MaxLoss)
	}
	if group := n.voters().ID; !automatic || group == m.auto.group {
		m.machines[old].succeeded, m.machines[old].fencedBy = m.device(old), group
		m.machines[old].lostTerm = old.roleRecord().Term
	}
	lost := tail{of: old, maxLoss: maxLoss}
	for v := head; v != nil && len(v.parents) > 0 && !v.leadsTo(m.heads[n]); v = v.parent() {
		if m.difference(v.parent().state, v.state) != "" {
			lost.writes = append(lost.writes, v)
		}
	}
	m.auto.tail = lost
	if len(lost.writes) > 0 && maxLoss > 0 {
		m.demanded["bounded loss"]++
		if first, last := lost.writes[len(lost.writes)-1], lost.writes[0]; last.from-first.from > maxLoss+observeEvery {
			m.w.violation("P27-loss", "%s lacks the writes from %v to %v, and --max-loss is %v", n.name, first, last, maxLoss)
		}
	}
}

func (v *version) parent() *version { return v.parents[len(v.parents)-1] }

// checkFence: a primary that has a successor admits no request, and has answered no FLUSH in mode sync that is lost.
func (m *model) checkFence() {
	for _, v := range m.auto.tail.writes {
		if v.confirmed || (v.flushed && m.auto.tail.maxLoss == 0) {
			m.w.violation("P27-loss", "the successor of %s lacks %v, which was flushed in mode sync", m.auto.tail.of.name, v)
		}
	}
	for _, n := range m.w.nodes {
		if m.hasSuccessor(n) && m.device(n).admits() {
			m.w.violation("P27-fence", "%s admits requests, and %s has become primary", n.name, m.latest.name)
		} else if m.auto.armed && n != m.latest && !m.staysPrimary(n) {
			delete(m.heads, n) // only force can continue its branch
		}
	}
}

// staysPrimary reports whether a node has its device, or still logs in the moment between two devices; see inheritFence.
func (m *model) staysPrimary(n *node) bool {
	if m.device(n) != nil {
		return true
	}
	old := m.machines[n].succeeded
	return old != nil && old.inc == n.life() && old.eng != nil && old.eng.Status().Mode == device.Logging
}

// hasSuccessor reports whether a node is still primary, although it has lost the role record. That record is void
// once the node knows a later group of voters.
func (m *model) hasSuccessor(n *node) bool {
	d := m.machines[n].succeeded
	return d != nil && d == m.device(n) && d.seen && n.voters().ID <= m.machines[n].fencedBy
}

// inheritFence: a primary that has not learned of its successor can replace its device, as when a stale opening ends.
// That is no promotion, and the new device must admit no request either.
func (m *model) inheritFence(d *modelDevice) {
	x, r := m.machines[d.n], d.n.roleRecord()
	if old := x.succeeded; old != nil && old != d && old.seen && old.eng == d.eng && m.heads[d.n] != nil &&
		r.HeldBy(d.n.name) && r.Group == x.fencedBy && r.Term == x.lostTerm {
		x.succeeded, d.seen = d, true
	}
}

// noteFlushed notes the answer to a FLUSH.
func (m *model) noteFlushed(v *version) {
	otherMode := func(n *node) bool { return !n.inModeSync() }
	settled := m.pending((*command).setsSyncMode) == nil
	v.flushed, v.confirmed = true, v.confirmed || (m.hasVoters && settled && !slices.ContainsFunc(m.members(), otherMode))
}

// willingSpace answers each read at once.
type willingSpace struct{ fencing.Engine }

func (willingSpace) TryReadAt([]byte, int64) (bool, error) { return true, nil }

// admits reports whether a read could begin on a primary. It asks the guard, because a real read would count as a use.
func (d *modelDevice) admits() bool {
	set := reflect.ValueOf(d.inc.node).Elem().FieldByName("workers")
	worker := set.Elem().FieldByName("workers").MapIndex(reflect.ValueOf(res))
	local := (*replica.Replica)(worker.Elem().FieldByName("Replica").UnsafePointer())
	done, _ := local.Fencing.Around(willingSpace{}).TryReadAt(nil, 0)
	return done
}

// writeDirectly writes to a primary without a user, and reports success. A write that waits for a lease or a standby gets
// a user, which ends with it.
func (m *model) writeDirectly(d *modelDevice, addr int64, data []byte) bool {
	if !m.hasVoters {
		return d.write(addr, data) == nil
	} else if m.user(d.n) != nil {
		return false
	}
	u := &user{d: d, brief: true, expected: map[int64]string{}}
	u.write(addr, data)
	r := u.queue[0]
	m.send(u, r)
	synctest.Wait()
	if len(r.result) == 0 {
		u.ask(flushRequest)
		d.users.Store(1)
		m.users = append(m.users, u)
		m.disturb()
		return false
	}
	err := <-r.result
	m.checkAnswer(r, d.n, err)
	return err == nil
}

// checkAnswer: a request that was sent to a primary with a successor does not succeed.
func (m *model) checkAnswer(r *request, n *node, err error) {
	if r.doomed && err == nil && m.hasSuccessor(n) {
		m.w.violation("P27-fence", "%s answers a request, and %s has become primary", n.name, m.latest.name)
	}
}

// checkRejoined: in a cluster without faults and limits, a split brain that no command has caused ends by itself.
func (m *model) checkRejoined() {
	split := func(n *node) bool { return status.DetectSplit(n.snapshot(), string(res)).Found }
	if m.auto.armed && !m.auto.manual && m.device(m.latest) != nil && len(m.rotten) == 0 &&
		!m.await(replacementTime, func() bool { return !slices.ContainsFunc(m.members(), split) }) && !m.w.failed() {
		m.w.violation("rejoin", "the split brain after a takeover stays: %+v", m.latest.why().Reasons)
	}
}

// standbys returns the members that the primary has enrolled.
func (m *model) standbys() []string { return failover.StandbyNames(m.primary().roleRecord().Standbys) }
