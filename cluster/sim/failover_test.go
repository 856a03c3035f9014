package sim

import (
	"slices"
	"strings"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/testkit/oracle"
	"mars/logfile"
)

// The checks of marsadm failover (P18). They use the files of the machines, the journals and the list of faults, and no
// calculation of the product.

const (
	// failoverTime is the timeout of marsadm failover, which waits 5 s for each member that falls silent.
	failoverTime = 20 * time.Second
	// followTime is the time within which a member has to follow the new primary.
	followTime = 15 * time.Second
)

// failoverRun is one marsadm failover, with the state of the cluster when it began.
type failoverRun struct {
	n       *node
	options []string
	began   time.Duration
	lives   map[*node]*incarnation // of the running nodes
	devices map[*node]*session
	branch  *writeHistory     // of the primary
	has     map[*node]changes // of the consistent replicas on that branch, including their logs
	ready   map[*node]bool    // fetch and replay are neither paused nor delayed, nor in a log of another branch

	ordered bool // it has designated n without a handover
	ok      bool
	text    string // its output
}

// failOver runs marsadm failover on n, and checks its result.
func (n *node) failOver(options ...string) *failoverRun {
	w := n.w
	n.admin <- struct{}{} // an earlier command on n ends first
	<-n.admin
	f := w.beginFailover(n, options)
	if n.foreign.Load() {
		w.note("the disk of %s is not a replica: no failover", n.name)
		return f
	}
	if w.misfailover != nil {
		f.ok = w.misfailover(f)
	} else {
		f.ok = f.command(append([]string{"failover"}, options...)...)
	}
	if f.ordered {
		n.endForce(f.devices[n], f.began, f.ok)
	} else {
		n.designated(f.began)
	}
	device := n.serving()
	if !f.ok || device == nil || device == f.devices[n] {
		return f
	}
	w.stat(func(s *stats) { s.failovers++ })
	if !f.forced() && !w.anyTwin() {
		f.checkConfirmed(device)
		f.checkKept(device)
		f.checkFollowers(device)
	}
	return f
}

func (w *world) beginFailover(n *node, options []string) *failoverRun {
	f := &failoverRun{n: n, options: options, began: w.now(), branch: w.designated(),
		lives: map[*node]*incarnation{}, devices: map[*node]*session{}, has: map[*node]changes{}, ready: map[*node]bool{}}
	for _, m := range w.nodes {
		inc := m.life()
		if inc == nil || inc.isDead() {
			continue
		}
		f.lives[m], f.devices[m] = inc, m.serving()
		delayed := value.LeadingInt(m.get(schema.TodoDir.Of(res, m.name).Path+"/replay-delay")) != 0
		f.ready[m] = allOn(m) && !delayed && !m.hasLeft(f.branch)
		if img, ok := m.replica(); ok {
			if has, ok := f.branch.changesIn(img); ok {
				f.has[m] = has
			}
		}
	}
	return f
}

// hasLeft reports whether n replays the first log of a device whose history h does not continue. That is a split brain
// even if the log is empty, so that the disk of n is still a prefix of h.
func (n *node) hasLeft(h *writeHistory) bool {
	rep, err := value.ParseReplay(n.get(schema.Replay.Of(res, n.name).Path))
	if err != nil {
		return false
	}
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	device := n.w.beganWith(logfile.Name{Seq: rep.Seq, Host: rep.Origin})
	return device != nil && !h.continues(device.hist)
}

func (f *failoverRun) forced() bool { return slices.Contains(f.options, "--force") }

// command runs marsadm. A designation counts as a takeover unless the command has announced that it loses nothing: then
// all checks of a handover stay in force.
func (f *failoverRun) command(args ...string) bool {
	n := f.n
	code, text := n.marsadmWatched(failoverTime, func(link, output string) {
		handover := strings.Contains(output, "planned handover") || strings.Contains(output, "is the last primary")
		if f.ordered || (link != schema.TodoDir.Of(res, n.name).Path+"/accept-loss" && (link != schema.Primary.Of(res).Path || handover)) {
			return
		}
		f.ordered = true
		n.w.stat(func(s *stats) { s.wrongFailovers++ })
		f.checkPassedOver()
		n.beginForce()
	}, append(args, string(res))...)
	f.text = text
	n.w.note("its output: %q", text)
	return code == 0
}

// faults returns the faults that have lasted at some time since settling before the command.
func (f *failoverRun) faults() (list []fault) {
	w := f.n.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range w.allFaults {
		if x.until > f.began-settling {
			list = append(list, *x)
		}
	}
	return list
}

// runs reports whether marsd on m has run all the time, with disks that work, and m has kept its replica.
func (f *failoverRun) runs(m *node) bool {
	inc := f.lives[m]
	if inc == nil || inc != m.life() || inc.isDead() || inc.stopping.Load() || m.lostSince(f.began) {
		return false
	}
	return !slices.ContainsFunc(f.faults(), func(x fault) bool { return x.e.kind > resets && x.e.node == m.i })
}

// connected reports whether a and b have run all the time, without a fault of the network between them.
func (f *failoverRun) connected(a, b *node) bool {
	return f.runs(a) && f.runs(b) && (a == b || !slices.ContainsFunc(f.faults(), func(x fault) bool {
		at := func(i int) bool { return i == a.i || i == b.i }
		return x.e.kind <= resets && at(x.e.node) && (x.e.kind == isolate || at(x.e.to))
	}))
}

// absent reports whether m has been down or isolated all the time.
func (f *failoverRun) absent(m *node) bool {
	return (f.lives[m] == nil && time.Duration(m.startedAt.Load()) < f.began) || slices.ContainsFunc(f.faults(), func(x fault) bool {
		return x.e.kind == isolate && x.e.node == m.i && x.from <= f.began && !x.gone
	})
}

// lostSince reports whether n may have lost received data at that time or later.
func (n *node) lostSince(t time.Duration) bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.lostAt > 0 && n.lostAt >= t
}

// witnesses returns the members on the branch of the primary that n could reach all the time, including n.
func (f *failoverRun) witnesses() []*node {
	return slices.DeleteFunc(slices.Clone(f.n.w.nodes), func(m *node) bool { return f.has[m] == nil || !f.connected(f.n, m) })
}

// checkPassedOver: without --force no takeover is ordered beside a primary that has served all the time, and was
// connected directly or through a third member.
func (f *failoverRun) checkPassedOver() {
	w := f.n.w
	if f.forced() || w.anyTwin() {
		return
	}
	for _, p := range w.nodes {
		if p == f.n || f.devices[p] == nil || !f.devices[p].serves() {
			continue
		}
		if slices.ContainsFunc(w.nodes, func(m *node) bool { return m.isMember() && f.connected(f.n, m) && f.connected(m, p) }) {
			w.violation("P18-primary", "marsadm failover on %s takes over although %s serves and has been connected since %v", f.n.name, p.name, f.began)
		}
	}
}

// lacks returns how many of the changes the device does not have. A journal that begins with an image cannot tell.
func (f *failoverRun) lacks(device *session, required changes) (n int) {
	if device.hist.root() != f.branch.root() {
		return 0
	}
	kept := changesOf(device.hist.j)
	for x := range required {
		if !kept[x] {
			n++
		}
	}
	return n
}

// checkKept: the new device has every write that a witness had when the command began.
func (f *failoverRun) checkKept(device *session) {
	for _, m := range f.witnesses() {
		if m != f.n {
			f.n.w.stat(func(s *stats) { s.compared++ })
		}
		if lost := f.lacks(device, f.has[m]); lost > 0 {
			f.n.w.violation("P18-loss", "after marsadm failover the device on %s lacks %d writes of history %d that %s had at %v", f.n.name, lost, f.branch.id, m.name, f.began)
		}
	}
}

// checkConfirmed: in mode sync the new device has every write before the last FLUSH, if a member that has confirmed it is
// a witness, or if the command says so. A power cut is no excuse.
func (f *failoverRun) checkConfirmed(device *session) {
	w := f.n.w
	w.mu.Lock()
	c := f.branch.lastSync
	w.mu.Unlock()
	intact := slices.DeleteFunc(slices.Clone(c.by), func(m *node) bool { return m.lostSince(c.wrote) })
	stated := len(intact) == len(c.by) && strings.Contains(f.text, "no write is lost that a FLUSH has confirmed")
	witnessed := c.wrote < f.began && slices.ContainsFunc(f.witnesses(), func(m *node) bool { return slices.Contains(intact, m) })
	if !stated && !witnessed {
		return
	}
	confirmed := changes{}
	for _, r := range f.branch.j.Requests() {
		if isAckedChange(r) && r.Complete < c.number {
			confirmed[change{r.Branch, r.Number}] = true
		}
	}
	if lost := f.lacks(device, confirmed); lost > 0 {
		w.violation("P18-sync", "after marsadm failover the device on %s lacks %d writes that FLUSH %d has confirmed in mode sync", f.n.name, lost, c.number)
	}
}

// checkFollowers: each witness replays the log of the new device without a command, unless another event interferes.
// The end of the round compares the disks.
func (f *failoverRun) checkFollowers(device *session) {
	w, ended := f.n.w, f.n.w.now()
	undisturbed := func() bool {
		return device.serves() && !w.stopped() && !w.failed() && !device.hist.bypassed.Load() && !slices.ContainsFunc(w.nodes, func(m *node) bool {
			at := time.Duration(m.commandAt.Load())
			return len(m.admin) > 0 || at > ended || (at > f.began && m != f.n) || (!f.absent(m) && !f.connected(f.n, m))
		})
	}
	for _, m := range f.witnesses() {
		if m == f.n || !f.ready[m] {
			continue
		}
		for undisturbed() {
			if m.follows(device) {
				w.stat(func(s *stats) { s.followed++ })
				break
			}
			if w.now() > ended+followTime {
				w.violation("P18-follow", "%s does not follow %s %v after marsadm failover%s", m.name, f.n.name, followTime, w.messages())
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
}

// follows reports whether the disk of n is consistent, and has reached the logs of the device.
func (n *node) follows(device *session) bool {
	s := n.snapshot()
	if s == nil {
		return false
	}
	rep, ok := position(s, n.name)
	return ok && rep.Origin == device.n.name && rep.Seq >= device.log.Seq
}

// changesIn returns the changes that an image has; false if it is no prefix of h.
func (h *writeHistory) changesIn(img []byte) (changes, bool) {
	const unusedBranch = 1 << 30
	j, err := h.j.Fork(unusedBranch, h.judge(img, oracle.OrderOnly), nil)
	if err != nil {
		return nil, false
	}
	return changesOf(j), true
}
