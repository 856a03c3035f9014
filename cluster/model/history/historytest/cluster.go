// Package historytest simulates a cluster that writes, rotates logs, hands over, fails over, and loses and regains
// members. It writes the links that marsd and marsadm would write, and knows the true history. Tests of package history
// and of its users take their cases from it.
package historytest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"mars/internal/format/lineage"
	"mars/internal/format/value"
	"mars/logfile"
	"mars/symlinktree"
)

// Resource is the simulated resource.
const Resource = symlinktree.Resource("r0")

// write is one write in the tree of all writes ever made. A disk whose position is this write has it and all before it.
type write struct {
	before *write
	log    logfile.Name
	end    int64 // offset in log after the write; 0: the start of the log
	gap    bool  // there is a gap before this log
}

// ancestors returns w and all writes before it, newest first.
func (w *write) ancestors() (list []*write) {
	for ; w != nil; w = w.before {
		list = append(list, w)
	}
	return list
}

func (w *write) has(older *write) bool { return slices.Contains(w.ancestors(), older) }

// member is one node with a disk.
type member struct {
	name    string
	at      *write // what it has replayed or written
	disk    *write // what its disk has
	writes  bool   // actual primary
	copies  map[logfile.Name]int64
	version map[int]string // its version links
}

// Cluster is the state of the simulation.
type Cluster struct {
	Tree   *Tree
	Events []string // a description of each step

	rng      *rand.Rand
	members  map[string]*member
	primary  string
	gaps     bool            // a member was in emergency mode
	lost     bool            // a version link was deleted that no other member has
	gapped   map[string]bool // hosts that were in emergency mode
	restored bool            // a member has begun again since Mark
	records  uint64          // bit i: the i-th host records the lineage of its logs
	ids      map[logfile.Name]lineage.ID
}

// New creates a resource on host a, with one or two more members that are equal. Bit 32 of the seed makes host a record
// the lineage of its logs, bit 33 host b, and so on; the other hosts behave like an older release.
func New(seed uint64) *Cluster {
	c := &Cluster{Tree: newTree(), rng: rand.New(rand.NewPCG(uint64(uint32(seed)), 1)),
		members: make(map[string]*member), gapped: make(map[string]bool)}
	c.records, c.ids = seed>>32, make(map[logfile.Name]lineage.ID)
	c.Tree.set("size", "4096")
	a := &member{name: "a", at: &write{log: logfile.Name{Seq: 1, Host: "a"}}, copies: make(map[logfile.Name]int64),
		version: make(map[int]string), writes: true}
	c.members["a"] = a
	c.Tree.set("data-a", "/a")
	c.designate("a")
	c.publish(a)
	for _, name := range []string{"b", "c"}[:1+c.rng.IntN(2)] {
		c.join(name)
	}
	return c
}

func (c *Cluster) note(format string, args ...any) {
	c.Events = append(c.Events, fmt.Sprintf(format, args...))
}

// Members returns the names of the members, sorted.
func (c *Cluster) Members() (list []string) {
	for name := range c.members {
		list = append(list, name)
	}
	slices.Sort(list)
	return list
}

func (c *Cluster) any(ok func(*member) bool) *member {
	var list []*member
	for _, name := range c.Members() {
		if m := c.members[name]; ok(m) {
			list = append(list, m)
		}
	}
	if len(list) == 0 {
		return nil
	}
	return list[c.rng.IntN(len(list))]
}

// Step executes one random event. If calm is set, no member joins, leaves or is copied again, and no link is deleted.
func (c *Cluster) Step(calm bool) {
	n := c.rng.IntN(100)
	switch {
	case n < 89:
		c.stepReplication(n)
	case !calm:
		c.stepMembership(n)
	}
}

// stepReplication executes event n, from 0 to 88: a member writes, fetches, replays, or changes its role.
func (c *Cluster) stepReplication(n int) {
	anyone := func(*member) bool { return true }
	writer := func(m *member) bool { return m.writes }
	replica := func(m *member) bool { return !m.writes }
	switch {
	case n < 30:
		if m := c.any(writer); m != nil {
			c.write(m)
		}
	case n < 38:
		if m := c.any(writer); m != nil {
			c.begin(m, m.at.log.Seq+1, false)
			c.note("%s rotates to %s", m.name, m.at.log)
		}
	case n < 55:
		if m := c.any(replica); m != nil {
			c.fetch(m)
		}
	case n < 76:
		if m := c.any(replica); m != nil {
			c.replay(m, 1+c.rng.IntN(4))
		}
	case n < 82:
		if m := c.any(replica); m != nil {
			c.handover(m)
		}
	case n < 86:
		if m := c.any(anyone); m != nil {
			c.force(m)
		}
	case n < 88:
		if m := c.any(writer); m != nil {
			c.emergency(m)
		}
	default:
		if m := c.any(writer); m != nil && m.name != c.primary {
			c.yield(m)
			c.note("%s stops writing", m.name)
		}
	}
}

// stepMembership executes event n, from 89 to 99: a member joins, is copied again or leaves, or links are deleted.
func (c *Cluster) stepMembership(n int) {
	replica := func(m *member) bool { return !m.writes }
	switch {
	case n < 91:
		c.join(string(rune('a' + c.rng.IntN(5))))
	case n < 95:
		if m := c.any(replica); m != nil && m.name != c.primary {
			c.restore(m)
		}
	case n < 96:
		if m := c.any(replica); m != nil && m.name != c.primary {
			c.leave(m)
		}
	default:
		c.deleteLinks()
	}
}

func (c *Cluster) designate(name string) {
	c.primary = name
	c.Tree.set("primary", name)
	c.Tree.set("userspace/last-primary", name)
}

func (c *Cluster) write(m *member) {
	m.at = &write{before: m.at, log: m.at.log, end: m.at.end + int64(1+c.rng.IntN(9))}
	c.publish(m)
	c.note("%s writes %s,%d", m.name, m.at.log, m.at.end)
}

// begin starts a log of m after its position.
func (c *Cluster) begin(m *member, seq int, gap bool) {
	for _, o := range c.members { // a node never uses a log number twice
		for n, v := range o.version {
			if l, _ := value.ParseVersion(v); l.Origin == m.name && n >= seq {
				seq = n + 1
			}
		}
	}
	for log := range c.ids {
		if log.Host == m.name {
			seq = max(seq, log.Seq+1)
		}
	}
	c.publish(m)
	m.at = &write{before: m.at, log: logfile.Name{Seq: seq, Host: m.name}, gap: gap}
	m.writes = true
	c.publish(m)
}

// publish writes the links that marsd of m would write.
func (c *Cluster) publish(m *member) {
	w := m.at
	prev := ""
	if b := w.first().before; b != nil {
		prev = m.version[b.log.Seq]
		if w.first().gap {
			prev = m.version[w.log.Seq-1]
		}
	}
	if m.writes {
		m.copies[w.log] = w.end
		c.record(m, w.first(), prev)
	}
	c.version(m, w.log.Seq, symlinktree.NewVersion(w.log.Seq, w.log.Host, w.end, prev).String())
	disk := w
	canBeUnwritten := func(w *write) bool { return w != m.disk && w.log.Host == m.name && w.before != nil && !w.gap }
	for m.writes && canBeUnwritten(disk) && c.rng.IntN(3) > 0 {
		disk = disk.before // its disk may lack the newest writes
	}
	m.disk = disk
	pos := symlinktree.Replay{Seq: disk.log.Seq, Origin: disk.log.Host, Min: disk.end}
	if disk.log == w.log {
		pos.Len = c.rng.Int64N(w.end - pos.Min + 1)
	}
	c.Tree.set("replay-"+m.name, pos.String())
}

// record writes the lineage link of the log that m begins with start, once. prev is the version link before that log.
func (c *Cluster) record(m *member, start *write, prev string) {
	if c.records>>(m.name[0]-'a')&1 == 0 || start.log.Host != m.name || c.ids[start.log] != 0 {
		return
	}
	c.ids[start.log] = lineage.ID(len(c.ids) + 1)
	link := lineage.Link{Record: lineage.Record{ID: c.ids[start.log], Gap: start.gap}, Version: prev}
	if b := start.before; b != nil {
		link.Prev = lineage.LogPoint{Position: logfile.Position{Log: b.log, Offset: b.end}, ID: c.ids[b.log]}
	}
	c.Tree.set(lineageLink(start.log), link.String())
}

// first returns the start of the log of w.
func (w *write) first() *write {
	for w.before != nil && w.before.log == w.log {
		w = w.before
	}
	return w
}

func (c *Cluster) version(m *member, seq int, v string) {
	m.version[seq] = v
	c.Tree.set(fmt.Sprintf("version-%09d-%s", seq, m.name), v)
}

// head returns the position of the designated primary, which replicas follow.
func (c *Cluster) head() *write { return c.members[c.primary].at }

// next returns the write that m has to replay next to get to head; nil if there is none, or if m has diverged.
func (m *member) next(head *write) (next *write) {
	for _, w := range head.ancestors() {
		if w == m.at {
			return next
		}
		next = w
	}
	return nil
}

// fetch copies a part of a log from any member that has it.
func (c *Cluster) fetch(m *member) {
	from := c.any(func(o *member) bool { return o != m })
	if from == nil {
		return
	}
	for log, size := range from.copies {
		if log.Host != m.name && m.copies[log] < size && log.Seq >= m.at.log.Seq {
			m.copies[log] += 1 + (size-m.copies[log])/2
			m.copies[log] = min(m.copies[log], size)
		}
	}
}

// replay replays up to n writes that m has fetched.
func (c *Cluster) replay(m *member, n int) {
	for range n {
		next := m.next(c.head())
		if next == nil || next.gap || next.end > m.copies[next.log] {
			break
		}
		if next.log != m.at.log {
			c.publish(m)
		}
		m.at = next
	}
	c.publish(m)
	c.note("%s has replayed up to %s,%d", m.name, m.at.log, m.at.end)
}

// handover makes m primary after it has replayed everything.
func (c *Cluster) handover(m *member) {
	old := c.members[c.primary]
	if old == m || !old.writes {
		return
	}
	defer c.publish(m) // publish the progress even if the handover fails
	for m.at != old.at {
		next := m.next(old.at)
		if next == nil || next.gap {
			return
		}
		if next.log != m.at.log {
			c.publish(m)
		}
		m.at, m.copies[next.log] = next, max(m.copies[next.log], next.end)
	}
	c.yield(old)
	c.publish(m)
	c.Tree.set("primary", symlinktree.NoHost)
	c.designate(m.name)
	c.begin(m, m.at.log.Seq+1, false)
	c.note("handover from %s to %s, %s", old.name, m.name, m.at.log)
}

// yield ends the primary role of m, after its disk has everything.
func (c *Cluster) yield(m *member) {
	m.writes = false
	c.publish(m)
}

// force makes m primary with what it has. The old primary may continue to write.
func (c *Cluster) force(m *member) {
	if m.writes {
		c.designate(m.name)
		c.note("%s is designated again", m.name)
		return
	}
	if c.rng.IntN(2) == 0 {
		c.yield(c.members[c.primary])
	}
	c.designate(m.name)
	c.begin(m, m.at.log.Seq+1, false)
	c.note("forced: %s goes on in %s", m.name, m.at.log)
}

// emergency lets m write in emergency mode briefly, which leaves a gap.
func (c *Cluster) emergency(m *member) {
	c.gaps, c.gapped[m.name] = true, true
	c.publish(m)
	seq := m.at.log.Seq
	for _, o := range c.members {
		for n := range o.version {
			seq = max(seq, n)
		}
	}
	for log := range c.ids {
		seq = max(seq, log.Seq)
	}
	for n := range m.version {
		if n > m.at.log.Seq {
			c.forget(m, n)
		}
	}
	gap := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: seq + 10, Origin: m.name}
	c.version(m, gap.Seq, gap.String())
	m.at = &write{before: m.at, log: logfile.Name{Seq: gap.Seq + 1, Host: m.name}, gap: true}
	c.publish(m)
	c.note("%s goes on without a log, then in %s", m.name, m.at.log)
}

func (c *Cluster) forget(m *member, n int) {
	l, _ := value.ParseVersion(m.version[n])
	alone := true
	for _, o := range c.members {
		alone = alone && (o == m || o.version[n] != m.version[n])
	}
	c.lost = c.lost || alone || l.IsHole()
	delete(m.version, n)
	c.Tree.delete(fmt.Sprintf("version-%09d-%s", n, m.name))
}

func (c *Cluster) join(name string) {
	if c.members[name] != nil || !c.members[c.primary].writes {
		return
	}
	m := &member{name: name, version: make(map[int]string), copies: make(map[logfile.Name]int64)}
	c.members[name] = m
	c.Tree.set("data-"+name, "/"+name)
	c.restore(m)
}

// restore copies the disk of the primary to m, as join-resource and invalidate do.
func (c *Cluster) restore(m *member) {
	p := c.members[c.primary]
	if !p.writes || p == m {
		return
	}
	c.restored = true
	c.lost = c.lost || c.gapped[m.name] // its links for the logs before its gap are deleted
	for n := range m.version {
		if n >= p.at.log.Seq {
			c.forget(m, n)
		}
	}
	before := p.at.log.Seq - 1
	if l, _ := value.ParseVersion(p.version[p.at.log.Seq]); l.Prev != "" {
		prev, _ := l.Predecessor()
		before = prev.Seq // numbers can be skipped
	}
	for _, n := range []int{before, p.at.log.Seq} {
		if v, ok := p.version[n]; ok && n > 0 {
			c.version(m, n, v)
		}
	}
	maps.DeleteFunc(m.copies, func(log logfile.Name, _ int64) bool { return log.Host != m.name }) // its own logs stay: others may need them
	m.at, m.copies[p.at.log] = p.at, p.at.end
	c.publish(m)
	c.note("%s is copied from %s at %s,%d", m.name, p.name, m.at.log, m.at.end)
}

func (c *Cluster) leave(m *member) {
	if len(c.members) < 3 {
		return
	}
	c.restored = true
	for n, v := range m.version {
		if l, _ := value.ParseVersion(v); l.Origin != m.name {
			c.forget(m, n)
		}
	}
	c.Tree.delete("replay-" + m.name)
	c.Tree.delete("data-" + m.name)
	delete(c.members, m.name)
	c.note("%s leaves", m.name)
}

// common returns the newest write that all members have.
func (c *Cluster) common() *write {
	w := c.members[c.primary].at
	for _, m := range c.members {
		for !m.at.has(w) {
			w = w.before
		}
	}
	return w
}

// Foot returns the number of the oldest log whose version links are needed to relate the members: the log before the
// newest common one, or an older one if a disk is still in that.
func (c *Cluster) Foot() int {
	first := c.common().first()
	foot := first.log.Seq
	if first.before != nil {
		foot = first.before.log.Seq
	}
	for _, m := range c.members {
		foot = min(foot, m.disk.log.Seq)
	}
	return foot
}

func (c *Cluster) deleteLinks() {
	foot := c.Foot()
	for _, m := range c.members {
		for n := range m.version {
			if n < foot {
				lost := c.lost
				c.forget(m, n)
				c.lost = lost // these links are not needed
			}
		}
	}
	for _, log := range slices.SortedFunc(maps.Keys(c.ids), logfile.Name.Compare) {
		if log.Seq < foot {
			c.Tree.delete(lineageLink(log))
		}
	}
	c.note("version links below %d are deleted", foot)
}

// Truth is the true relation of the disks of two members, A and B.
type Truth struct {
	Equal, Has, Lacks, Gap bool // Has: A has writes that B lacks. Lacks: the reverse. Gap: some of these writes are in no log
	Common                 logfile.Position
	ExtraA, ExtraB         int64
}

// Compare returns how the disks of a and b relate.
func (c *Cluster) Compare(a, b string) (t Truth) {
	wa, wb := c.members[a].at, c.members[b].at
	common := wa
	for !wb.has(common) {
		common = common.before
	}
	t.Common = logfile.Position{Log: common.log, Offset: common.end}
	bytes := func(w *write) (n int64) {
		for ; w != common; w = w.before {
			t.Gap = t.Gap || w.gap
			if w.end > 0 {
				n += w.end - w.before.end
			}
		}
		return n
	}
	t.ExtraA, t.ExtraB = bytes(wa), bytes(wb)
	t.Equal = wa == wb
	t.Has = wa != common
	t.Lacks = wb != common
	return t
}

// Mark returns the present time of the simulation, and begins a time without Restored.
func (c *Cluster) Mark() symlinktree.Stamp { c.restored = false; return c.Tree.now }

// Lost reports whether a version link was deleted that no other member has.
func (c *Cluster) Lost() bool { return c.lost }

// Gaps reports whether a member was ever in emergency mode.
func (c *Cluster) Gaps() bool { return c.gaps }

// Primary returns the designated primary.
func (c *Cluster) Primary() string { return c.primary }

// At returns the end of what a member has replayed or written.
func (c *Cluster) At(name string) logfile.Position {
	w := c.members[name].at
	return logfile.Position{Log: w.log, Offset: w.end}
}

// Disk returns the position of the disk of a member.
func (c *Cluster) Disk(name string) logfile.Position {
	w := c.members[name].disk
	return logfile.Position{Log: w.log, Offset: w.end}
}

// Step describes how far a replica can replay.
type Step struct {
	End  int64 // offset at which the history of the head leaves the current log; -1: the head writes it
	Next logfile.Name
	Gap  bool // there is a gap after End
}

// Way returns how the replica of a member gets to the position of another one; false: it has diverged or is ahead.
func (c *Cluster) Way(name, head string) (s Step, on bool) {
	m, to := c.members[name], c.members[head]
	if !to.at.has(m.at) {
		return s, false
	}
	s.End = -1
	if to.at.log == m.at.log && to.name == m.at.log.Host {
		return s, true
	}
	var next *write
	for _, w := range to.at.ancestors() {
		if w.log == m.at.log {
			s.End = w.end
			break
		}
		next = w
	}
	if next != nil {
		s.Next, s.Gap = next.log, next.gap
	}
	return s, true
}

// CanReplay reports whether a member before a gap in the history of head still needs log seq.
func (c *Cluster) CanReplay(name, head string, seq int) bool {
	m, gap := c.members[name], (*write)(nil)
	for w := c.members[head].at; w != m.at; w = w.before {
		if w.gap {
			gap = w.before
		}
	}
	return gap != m.at && m.disk.log.Seq <= seq && seq <= gap.log.Seq
}

// Logs returns all logs that members have, with the greatest length of each.
func (c *Cluster) Logs() map[logfile.Name]int64 {
	logs := make(map[logfile.Name]int64)
	for _, m := range c.members {
		for log, size := range m.copies {
			logs[log] = max(logs[log], size)
		}
	}
	return logs
}

// Wanted returns the logs that a member still has to write to its disk, or to replay to get to the designated primary.
func (c *Cluster) Wanted() map[logfile.Name]bool {
	logs := make(map[logfile.Name]bool)
	upTo := func(w, end *write) {
		for ; w != end; w = w.before {
			logs[w.log] = true
		}
	}
	for _, m := range c.members {
		logs[m.disk.log] = true
		upTo(m.at, m.disk)
		if c.head().has(m.at) {
			upTo(c.head(), m.at)
		}
	}
	return logs
}

// Has reports whether a member has the bytes of a log up to a position, replayed or only fetched.
func (c *Cluster) Has(name string, at logfile.Position) bool {
	return c.members[name].copies[at.Log] >= at.Offset
}

// lineageLink returns the name of the link with the lineage of a log.
func lineageLink(log logfile.Name) string {
	return "lineage-" + strings.TrimPrefix(log.String(), logfile.Prefix)
}
