package sim

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/setting"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// This file deletes the resource, and creates another one of its name. In between the model observes no device.

// renewal lasts from the deletion of the resource until its successor has a device.
type renewal struct {
	deletion *command
	deleted  bool     // the deletion needs no repetition
	creation *command // the last attempt; nil: none
	initial  []byte   // content of the disk of that attempt, before the first one with it
	disks    map[*node]map[string]string
	flushed  *flushedState // nil: the deletion promises nothing
	clients  []*user       // that keep the old device open
}

// flushedState is what the disks of the primary have to keep after a deletion.
type flushedState struct {
	state
	on    *node
	disks map[string]string
	loose []*request // their blocks can have any content
}

// predecessors is what the model remembers of deleted resources.
type predecessors struct {
	marks    []string
	assets   []asset
	versions []*version
}

// partOfRenewal matches the steps that can stand between a deletion and the new device. Any other one ends the renewal.
var partOfRenewal = regexp.MustCompile(`^(sleep|stall|halt|kill|crash|restart|mend)\b|: create-resource r `)

// order runs a command of a step, and notes which replicas it ends.
func (m *model) order(n *node, killAt int, args ...string) (c *command) {
	switch verb := args[0]; {
	case verb == "create-resource" && args[1] == string(res) && m.renewal != nil:
		return m.create(n, killAt, args)
	case verb == "delete-resource" && args[1] == string(res) && m.renewal == nil:
		return m.deleteResource(n, func() *command { return m.run(n, killAt, args...) })
	case verb == "delete-resource":
		placed := schema.Placed.Of(symlinktree.Resource(args[1])).Get(n.storedTree())
		if c = m.run(n, killAt, args...); c.code == cli.ExitDone {
			m.expectDeleted(placed.Replicas...)
		}
	case verb == "leave-resource":
		disks := disksOf(n.storedTree(), n)
		if c = m.run(n, killAt, args...); c.code == cli.ExitDone && c.host() == n.name && n.life() != nil {
			m.retireDisks(n, disks)
			m.noteFormerDisks(n, disks)
		}
	default:
		c = m.run(n, killAt, args...)
	}
	return c
}

// deleteResource begins a renewal if the command that remove returns has deleted anything.
func (m *model) deleteResource(n *node, remove func() *command) *command {
	m.prepareDeletion(n)
	r := &renewal{disks: map[*node]map[string]string{}}
	placed, oldLogs := schema.Placed.Of(res).Get(n.storedTree()), map[*node][]string{}
	for _, o := range m.w.nodes {
		if r.disks[o] = disksOf(o.storedTree(), o); len(r.disks[o]) > 0 {
			for l := range logs(o.files()) {
				oldLogs[o] = append(oldLogs[o], root+"/"+schema.Log.For(res, l).Path)
			}
		}
	}
	hindered := m.anyFault() || m.inUse() || m.device(m.latest) == nil // otherwise no write may be lost
	r.flushed, r.clients = m.flushedState(r.disks[m.latest]), m.activeUsers()
	for _, u := range r.clients {
		u.ended = true // it sends no further request, and keeps its device open
	}
	m.renewal = r
	c := remove()
	_, decided := c.changed[schema.Deleted.Of(res).Path]
	r.deletion = c
	if c.code != cli.ExitDone && !decided {
		for _, u := range r.clients {
			u.ended = false
		}
		m.renewal = nil
		return c
	}
	if hindered && regexp.MustCompile("the disk of "+m.latest.name+" (can )?lack").MatchString(c.text) {
		r.flushed = nil
	}
	m.noteLateWrites()
	m.expectDeleted(placed.Replicas...)
	for o, list := range oldLogs {
		m.machines[o].obsolete = append(m.machines[o].obsolete, list...)
	}
	return c
}

// noteLateWrites adds the versions that waiting writes can make during a deletion. An archive can get them.
func (m *model) noteLateWrites() {
	for _, n := range m.w.nodes {
		for _, u := range m.users {
			v := m.heads[n]
			for _, w := range u.loose {
				if v != nil && w.version == nil && w.addr+int64(len(w.data)) <= int64(len(v.data)) {
					v = m.addVersion(v.with(w.addr, w.data), v)
				}
			}
		}
	}
}

// prepareDeletion ends what would let a part of the resource outlive its deletion.
func (m *model) prepareDeletion(n *node) {
	m.repair()
	m.await(10*scenarioTimeout, func() bool { return m.running() == 0 })
	if m.machines[n].isolated {
		m.mend()
	}
	for _, o := range m.w.nodes {
		if setting.Protection.InForce(o.storedTree(), res, o.name) {
			m.mend()
			m.run(o, 0, "set-protection", string(res), "off")
			m.pass(time.Second)
		}
	}
}

// flushedState returns the present of the only branch; nil if the model does not know that.
func (m *model) flushedState(disks map[string]string) *flushedState {
	p := m.latest
	changes := func(c *command) bool { return c.args[0] == "rewind" || c.args[0] == "invalidate" || c.takesOver }
	if len(m.heads) != 1 || m.heads[p] == nil || (m.device(p) == nil && m.pending(changes) != nil) {
		return nil
	}
	f := &flushedState{state: m.heads[p].state, on: p, disks: disks}
	for _, u := range m.users {
		f.loose = append(f.loose, u.loose...)
	}
	return f
}

// dissolve ends the resource without force: all members leave it, and n deletes the rest.
func (m *model) dissolve(n *node) {
	if !m.unhindered() {
		return
	}
	p, members := m.primary(), m.members()
	m.deleteResource(n, func() *command {
		m.require(p, "secondary", string(res))
		for _, o := range members {
			m.require(o, "down", string(res))
			m.require(o, "leave-resource", string(res))
		}
		m.pass(2 * time.Second)
		return m.require(n, "delete-resource", string(res))
	})
}

// create tries to create the successor. A node that has not run the deletion learns of it first.
func (m *model) create(n *node, killAt int, args []string) *command {
	r := m.renewal
	if r.creation != nil && (r.creation.on != n || !slices.Equal(r.creation.args, args)) {
		return nil
	}
	if r.creation == nil {
		m.finishDeletion()
		if n != r.deletion.on {
			if m.faulty(n) || m.faulty(r.deletion.on) {
				m.mend()
			}
			m.pass(2 * time.Second)
		}
		if m.machines[n].diskFault != "" {
			m.mend()
		}
		n.provideDisks(args)
		r.initial = make([]byte, scenarioSize)
		if !slices.Contains(args, "--size") {
			r.initial, _ = n.files().ReadFile(args[2])
		}
	}
	r.creation = m.run(n, killAt, args...)
	return r.creation
}

// finishDeletion repeats a deletion that has not succeeded.
func (m *model) finishDeletion() {
	r := m.renewal
	if r.deletion.code != cli.ExitDone && !r.deleted {
		m.endObstacles(true)
		r.deletion = m.require(r.deletion.on, r.deletion.args...)
	}
}

// endObstacles closes the old device, and ends the faults. Unless all is set, machines that are off can stay so.
func (m *model) endObstacles(all bool) {
	for _, u := range m.renewal.clients {
		u.d.users.Store(0)
	}
	if all || slices.ContainsFunc(m.w.nodes, func(n *node) bool {
		x := m.machines[n]
		return m.faulty(n) && (!x.stopped || n.idle.Load() != nil)
	}) {
		m.mend()
	}
	m.pass(3 * time.Second)
}

// renew ends a renewal: the creation has to succeed now, and the device has to show the new disk.
func (m *model) renew() {
	r := m.renewal
	if r == nil {
		return
	}
	if r.creation == nil {
		m.create(r.deletion.on, 0, strings.Fields("create-resource r "+m.unique("/dev/new")+" r 72K"))
	}
	c := r.creation
	m.endObstacles(c.code != cli.ExitDone)
	if r.flushed != nil && !m.faulty(r.flushed.on) {
		m.checkFlushed(r.flushed, r.deletion)
	}
	if c.code != cli.ExitDone {
		m.require(c.on, c.args...)
	}
	var now state
	if !m.await(answerTime, func() (ok bool) { now, ok = m.readSuccessor(c.on); return ok }) && !m.w.failed() {
		m.w.violation("new-device", "%q has succeeded, and %s gets no device: %+v", c, c.on.name, c.on.why().Reasons)
	}
	if m.w.failed() {
		return
	}
	m.checkInitial(now)
	m.forgetResource()
	m.heads[c.on], m.latest, m.renewal = m.addVersion(now), c.on, nil
	for _, n := range m.w.nodes {
		m.machines[n].missed = append(m.machines[n].missed, r)
	}
	m.checkEndedReplicas()
	m.checkInheritance()
}

// readSuccessor returns the content of the device on a node during a renewal.
func (m *model) readSuccessor(n *node) (_ state, ok bool) {
	d := m.anyExport(n)
	if d == nil {
		return state{}, false
	} else if d.eng = d.replica.Engine(); d.eng == nil {
		return state{}, false
	}
	now, err := d.read()
	return now, err == nil
}

// checkInitial: a new resource has the content of its disk. The former replica on that disk may have written back.
func (m *model) checkInitial(now state) {
	r := m.renewal
	c, want := r.creation, state{volume.Plain(scenarioSize), r.initial}
	if r.disks[c.on][volume.First] == c.args[2] {
		want.data, _ = c.on.files().ReadFile(c.args[2])
		r.disks[c.on] = maps.Clone(r.disks[c.on])
		delete(r.disks[c.on], volume.First)
	}
	if wrong := m.mismatch(now, []*version{{state: want}}); wrong != "" {
		m.w.violation("new-content", "after %q the device does not show its disk: %s", c, wrong)
	}
}

// checkEndedReplicas checks the disks of deleted resources on the nodes that have come to know the deletion.
func (m *model) checkEndedReplicas() {
	for _, n := range m.w.nodes {
		x := m.machines[n]
		if x.stopped {
			continue
		}
		for _, r := range x.missed {
			if r.flushed != nil && r.flushed.on == n {
				m.checkFlushed(r.flushed, r.deletion)
			}
			m.retireDisks(n, r.disks[n])
		}
		x.missed = nil
	}
}

// checkFlushed: the disks of the last primary that are outside of pools have all flushed writes.
func (m *model) checkFlushed(f *flushedState, deletion *command) {
	for name, disk := range f.disks {
		data, err := f.on.files().ReadFile(disk)
		if strings.HasPrefix(disk, poolDir) || err != nil {
			continue
		}
		for p := range f.layout.PiecesOf(name, 0, f.layout.SizeOf(name)) {
			for off := int64(0); off < p.Len; off += blockSize {
				addr, have := p.Addr+off, state{data: data}.block(p.Off+off)
				loose := slices.ContainsFunc(f.loose, func(w *request) bool { return addr >= w.addr && addr < w.addr+int64(len(w.data)) })
				if have != f.block(addr) && !loose && !m.rotten[addr] {
					m.w.violation("kept-disk", "after %q the disk %s of %s has %s instead of %s at %d", deletion, disk,
						f.on.name, describeBlock(have), describeBlock(f.block(addr)), addr)
					return
				}
			}
		}
	}
}

// everyVersion also returns the versions of deleted resources, because a target keeps them under the same name.
func (m *model) everyVersion() []*version { return slices.Concat(m.former.versions, m.versions) }

// forgetResource drops what the model knows about the deleted resource.
func (m *model) forgetResource() {
	m.former.marks = slices.AppendSeq(m.former.marks, maps.Keys(m.marks))
	m.former.assets = slices.AppendSeq(m.former.assets, maps.Keys(m.assets))
	m.former.versions = m.everyVersion()
	m.resourceState = newResourceState()
	for n, x := range m.machines {
		x.replicaState = replicaState{mayLoseRecoveryWindow: !n.isMember()}
	}
}

// checkInheritance: no member has a mark, a snapshot or a moment of a deleted resource.
func (m *model) checkInheritance() {
	m.takeInventory()
	for _, n := range m.members() {
		for _, name := range m.former.marks {
			if schema.Mark.Of(res, name).Exists(n.snapshot()) && m.marks[name] == nil {
				m.w.violation("inherited", "%s has the mark %s of a deleted resource", n.name, name)
			}
		}
		for _, a := range m.former.assets {
			if m.machines[n].holdings.has(a) && m.taken[a.snapshot] == nil && !strings.HasPrefix(a.snapshot, "before-rewind") {
				m.w.violation("inherited", "%s has %v of a deleted resource", n.name, a)
			}
		}
	}
}

// renewalSteps draws a deletion and a creation, often with a client, or with a member that misses them.
func (d drawer) renewalSteps() string {
	p, n, other := d.primary().name, d.pick(d.primary().name, d.member()), d.secondary()
	before, deletion := "", n+": delete-resource r"+d.pick(" --force", " --force", " --force", " --force --force", "")
	switch d.rng.IntN(8) {
	case 0, 1:
		before = d.absence(n)
	case 2:
		before = joinSteps(other+": "+d.pick("pause-fetch r", "pause-replay r", "down r"), d.write())
	case 3, 4:
		if other = d.member(); other != n {
			before = d.pick("stop "+other, "isolate "+other, d.absence(other))
		}
	case 5:
		deletion = d.pick(deletion, "dissolve "+n)
	}
	if d.rng.IntN(3) == 0 { // marsd writes back at once unless the device is open
		before, deletion = joinSteps("use "+p, d.write(), before), n+": delete-resource r --force --force"
	}
	creator := d.pick(n, n, d.nodeWith(func(*node) bool { return true }))
	second := d.nodeWith(func(o *node) bool { return o.name != creator })
	if creator == "" || second == "" {
		return ""
	}
	creation, join := fmt.Sprintf("%s: create-resource r --size 72K --on %[1]s,%s", creator, second), ""
	if d.rng.IntN(2) == 0 {
		creation = fmt.Sprintf("%s: create-resource r %s r 72K", creator, d.anyDisk(creator))
		join = second + ": join-resource r " + d.pick(d.anyDisk(second), "--pool default")
	}
	return joinSteps(d.pick("", d.write()), before, d.pick("", d.write()), deletion, d.pick("", "", "", "sleep 2s", "crash "+d.member()), creation,
		"write r 0 2", join, d.pick("", creator+": set-retention r 1h"))
}

// anyDisk returns a new disk for a node, or the one that its replica has.
func (d drawer) anyDisk(n string) string {
	if disk := d.w.named(n).get(schema.Disk.Of(res, n).Path); strings.HasPrefix(disk, "/dev/") && d.rng.IntN(3) == 0 {
		return disk
	}
	return d.unique("/dev/disk")
}
