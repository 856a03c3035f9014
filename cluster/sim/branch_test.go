package sim

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"

	"mars/cluster/status"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/oracle"
	"mars/logfile"
	"mars/symlinktree"
)

// Branches of the history: which writes exist on one member only, and what every node has to report about them (P9).

// outdate notes that all replicas but that of n may need a new sync: n has, or will have, a history that they do not
// share.
func (w *world) outdate(n *node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range w.nodes {
		if x != n {
			x.stale = "of " + n.name
		}
	}
}

// halfDone notes whether a command that syncs the replica of n again has failed or was interrupted. Then the
// administrator has to repeat it.
func (n *node) halfDone(ok bool) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if !ok {
		n.stale = "of a command"
	}
}

func (n *node) isStale() string {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.stale
}

func (w *world) anyStale() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.isStale() != "" })
}

// upToDate clears the note of outdate for replicas at the same position as the only device: they share its history. It
// does nothing if that device is on a branch that a forced failover has replaced, or if not all nodes know its
// designation.
func (w *world) upToDate(serving map[*writeHistory]*session) {
	if len(serving) != 1 {
		return
	}
	for h, x := range serving {
		if !w.newest(h) || slices.ContainsFunc(w.nodes, func(n *node) bool { return n.get(schema.Primary.Of(res).Path) != x.n.name }) {
			return
		}
		want := x.n.get(schema.Replay.Of(res, x.n.name).Path)
		for _, n := range w.nodes {
			rep, ok := symlinktree.Replay{}, false
			if s := n.snapshot(); s != nil {
				rep, ok = position(s, n.name)
			}
			if ok && rep.String() == want && !n.unseen.Load() && !n.pending() && !x.n.inEmergency() {
				n.w.mu.Lock()
				n.stale = ""
				n.w.mu.Unlock()
			}
		}
	}
}

// continues reports whether h is other, or descends from it.
func (h *writeHistory) continues(other *writeHistory) bool {
	for h != nil && h != other {
		h = h.parent
	}
	return h == other
}

// newest reports whether h continues the last branch.
func (w *world) newest(h *writeHistory) bool {
	for _, f := range slices.Backward(w.histories()) {
		if f.forced {
			return h.continues(f)
		}
	}
	return !h.closed.Load()
}

// pending reports whether a forced failover was ordered and has not happened yet.
func (n *node) pending() bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return slices.ContainsFunc(n.w.nodes, func(x *node) bool { return x.force })
}

// giveUp notes that the replica of n is about to be discarded.
func (n *node) giveUp() {
	n.lost()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.gaveUp = true
}

// hasGivenUp reports whether the replica of n was discarded since its device last appeared.
func (n *node) hasGivenUp() bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.gaveUp
}

// lost notes that n may have lost data that it had received.
func (n *node) lost() {
	at := n.w.now()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.lostAt = at
}

// inEmergency reports whether the device on n is in emergency mode.
func (n *node) inEmergency() bool {
	x := n.serving()
	return x != nil && x.eng.Status().Mode == device.Bypassing
}

// unordered reports whether the disk of n may have writes of emergency mode, with no record that this mode has ended.
// That is so while n is at the beginning of the log after its own gap, and that log is empty.
func (n *node) unordered(fs *crashfs.FS, t schema.Reader, rep symlinktree.Replay) bool {
	if n.life() != nil && n.serving() != nil {
		return n.inEmergency()
	}
	if rep.Origin != n.name || rep.Min != 0 || rep.Len != 0 {
		return false
	}
	v, _ := t.Get(schema.Version.Of(res, rep.Seq-1, n.name).Path)
	hole, err := value.ParseVersion(v)
	if err != nil || !hole.IsHole() {
		return false
	}
	for l, p := range logs(fs) {
		if l.Host == n.name && l.Seq >= rep.Seq && records(l.String(), p) > 0 {
			return false
		}
	}
	return true
}

// appeared notes that all data of a device is durable when it appears.
func (w *world) appeared(h *writeHistory, seq int) {
	now := h.j.Tick()
	w.mu.Lock()
	defer w.mu.Unlock()
	h.log, h.before, h.until = seq, now, now
}

// reached notes an answer while seq was the current log, or the one after the gap.
func (w *world) reached(h *writeHistory, seq int) {
	now := h.j.Tick()
	w.mu.Lock()
	defer w.mu.Unlock()
	if seq > h.log {
		h.log, h.before = seq, h.until
	}
	h.until = now
}

// settled returns the time until which all acknowledged writes are durable on a disk at the beginning of log next: a
// log ends durably, and so does emergency mode.
func (w *world) settled(h *writeHistory, next int) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if next > h.log {
		return h.until
	}
	return h.before
}

// died notes that a power cut may have lost what was not settled when the disk of the node was at log next.
func (w *world) died(h *writeHistory, next int) {
	at := w.settled(h, next)
	w.mu.Lock()
	defer w.mu.Unlock()
	h.until = at
}

// checkEmergencyDisk checks a disk with writes of emergency mode, which log next will follow. These writes have no order. But
// the disk must have everything that was acknowledged before that mode, and since then what a FLUSH has covered, or all
// of it if only marsd was killed.
func (w *world) checkEmergencyDisk(n *node, h *writeHistory, img []byte, next int, when string) {
	opt := oracle.Options{Durable: oracle.Always, Unordered: true, MaxViolations: 3}
	if h.power.Load() {
		opt.Durable, opt.Settled = oracle.Flushed, w.settled(h, next)
	}
	w.stat(func(s *stats) { s.emergency++ })
	v, err := h.j.CheckImage(bytes.NewReader(img), opt)
	if err != nil {
		panic(err)
	}
	if !v.OK() {
		w.violation("P2", "%s, %s: in emergency mode its disk lacks required writes of history %d (%v): %v", n.name, when, h.id, opt.Durable, v.Err())
	}
}

// divided reports whether there is a forced failover between two histories.
func divided(a, b *writeHistory) bool {
	forced := false
	common := b
	for ; common != nil && !a.continues(common); common = common.parent {
		forced = forced || common.forced
	}
	for h := a; h != nil && h != common; h = h.parent {
		forced = forced || h.forced
	}
	return forced
}

// served returns the history that n served last, if no other node has served it since, and n has not discarded its
// replica.
func (w *world) served(n *node) *writeHistory {
	if n.hasGivenUp() {
		return nil
	}
	return w.lastServed(n)
}

// lastServed returns the history that n served last, if no other node has served it since. It ignores commands that
// discard the replica of n, because they may have been refused.
func (w *world) lastServed(n *node) *writeHistory {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range slices.Backward(w.sessions) {
		if s.n == n && s.hist.server == s {
			return s.hist
		} else if s.n == n {
			break
		}
	}
	return nil
}

// checkBranch is P3 for every node that was the last one to serve its history, also after a forced failover: its disk
// and its own logs together have everything that was acknowledged, until the replica is discarded.
func (w *world) checkBranch(n *node, fs *crashfs.FS, rep symlinktree.Replay, t schema.Reader, when string) {
	h := w.served(n)
	if h == nil || rep.Origin != n.name {
		return
	}
	img, err := branch(n, fs, rep, t)
	if err != nil {
		w.violation("P3", "%s, %s: its own branch cannot be read: %v", n.name, when, err)
		return
	}
	level := oracle.Always
	if h.power.Load() {
		level = oracle.Flushed
	}
	if v := h.judge(w.devicePart(img, t, n.name), level); !v.OK() {
		w.violation("P3", "%s, %s: its disk at %v and its own logs lack required writes of history %d (%v): %v", n.name, when, rep, h.id, level, v.Err())
	}
}

// branch returns the disk after replaying all own logs from its position.
func branch(n *node, fs *crashfs.FS, rep symlinktree.Replay, t schema.Reader) ([]byte, error) {
	img, err := n.w.readDisks(fs)
	if err != nil {
		return nil, err
	}
	all := logs(fs)
	from := rep.Min
	for seq := rep.Seq; ; seq++ {
		name := logfile.Name{Seq: seq, Host: n.name}
		p, ok := all[name]
		if seq > rep.Seq {
			v, _ := t.Get(schema.Version.Of(res, seq, n.name).Path)
			ver, err := value.ParseVersion(v)
			prev, follows := ver.Predecessor()
			if !ok || err != nil || ver.Origin != n.name || !follows || prev.Origin != n.name || prev.Seq != seq-1 {
				return img, nil
			}
		} else if !ok && rep.End() > 0 {
			return nil, fmt.Errorf("%s is missing", name)
		}
		// A power cut may leave anything after the last record. The caller checks whether writes are missing.
		img, _ = replayed(img, name.String(), p, from, int64(len(p)))
		from = 0
	}
}

// checkFalseSplit: without a forced failover in this round no node reports a split brain. A version link may be missing until a
// primary that has lost power serves again: its recovery can enter a new log, whose version link it publishes only
// after the first contact with all members.
func (w *world) checkFalseSplit(n *node, s *symlinktree.Snapshot, when string) {
	w.mu.Lock()
	forced := w.forced
	w.mu.Unlock()
	if forced {
		return
	}
	recovering := slices.ContainsFunc(w.histories(), func(h *writeHistory) bool { return h.power.Load() })
	if x := status.DetectSplit(s, string(res)); x.Found || (x.Unknown && !recovering) {
		w.violation("P9", "%s, %s: it reports a split brain between %s and %s (%s), but there was no forced failover", n.name, when, x.Host1, x.Host2, x.Reason)
	}
}

// checkRefusal is P17: the links never lead a replica to a log that its engine has to refuse.
func (w *world) checkRefusal(n *node, s *symlinktree.Snapshot, when string) {
	if v, ok := s.Get(schema.StatusDir.Of(res, n.name).Path + "/msg-err-log-refused"); ok && v != symlinktree.MessageOK {
		w.violation("P17", "%s, %s: its engine has refused a log: %s", n.name, when, v)
	}
}

// checkSplit is P9: some time after all faults have ended, both sides of a split brain report it, and how much each
// side would lose.
func (w *world) checkSplit() {
	for _, p := range w.splitPairs() {
		for _, n := range []*node{p.old, p.now} {
			s := n.snapshot()
			if s == nil || n.get(schema.Disk.Of(res, p.old.name).Path) == "" || n.get(schema.Disk.Of(res, p.now.name).Path) == "" {
				continue
			}
			if slices.ContainsFunc([]*node{p.old, p.now}, (*node).isStopping) {
				continue
			}
			w.seen(n, s, p.old, p.now)
		}
	}
}

// isStopping reports whether marsd on n exchanges no links any more because it stops. That takes long while a FLUSH waits
// for members.
func (n *node) isStopping() bool {
	inc := n.life()
	return inc != nil && inc.stopping.Load()
}

// sides are two nodes with different branches.
type sides struct{ old, now *node }

// splitPairs returns all pairs of nodes in a split brain.
func (w *world) splitPairs() (out []sides) {
	for _, f := range w.histories() {
		if !f.forced || f.parent.closed.Load() || f.server.n.w != w {
			continue
		}
		old, now := f.parent.server.n, f.server.n
		if old == now || w.served(old) != f.parent || w.served(now) != f || !f.lacksWriteOfParent() {
			continue
		}
		out = append(out, sides{old, now})
	}
	return out
}

// lacksWriteOfParent reports whether the parent has acknowledged a change that h does not have. The time of the answer
// does not tell: in a sync mode it can come long after the fork, for a write that both have. After a power cut
// only flushed changes count, because the parent may have lost the others, too.
func (h *writeHistory) lacksWriteOfParent() bool {
	has := map[uint64]bool{}
	for _, r := range h.j.Requests() {
		has[r.Number] = !r.Void
	}
	requests := h.parent.j.Requests()
	var lastFlush uint64 // when it was submitted
	for _, r := range requests {
		if r.Kind == oracle.KindFlush && r.Complete != 0 {
			lastFlush = max(lastFlush, r.Number)
		}
	}
	return slices.ContainsFunc(requests, func(r oracle.Request) bool {
		kept := !h.parent.power.Load() || r.Kind == oracle.KindFUA || r.Complete < lastFlush
		return isAckedChange(r) && kept && !has[r.Number]
	})
}

// seen checks what n reports about the branches of two nodes.
func (w *world) seen(n *node, s *symlinktree.Snapshot, old, now *node) {
	x := status.DetectSplit(s, string(res))
	if !x.Found {
		w.violation("P9", "%s does not report the split brain between %s and %s", n.name, old.name, now.name)
		return
	}
	w.stat(func(s *stats) { s.splits++ })
	w.note("%s reports a split brain between %s and %s after %s: %d and %d bytes", n.name, x.Host1, x.Host2, x.After, x.Amount1, x.Amount2)
	for i, host := range []string{x.Host1, x.Host2} {
		m := w.nodes[strings.Index("abcd", host)]
		if (m != old && m != now) || (m.serving() != nil && !w.calm) {
			continue
		}
		want, ok := beyond(m, s, x.After)
		if got := []int64{x.Amount1, x.Amount2}[i]; ok && got != want {
			w.violation("P9", "%s reports that %s has %d bytes of its own after %s, but it has %d", n.name, host, got, x.After, want)
		}
	}
}

// beyond returns how many bytes of log a node has after a position, by the length of its files; false if that is
// unknown. The copy of another node's log counts only up to the offset at which the node has left that log.
func beyond(m *node, s *symlinktree.Snapshot, after string) (n int64, ok bool) {
	name, pos, _ := strings.Cut(after, ",")
	fork, err := logfile.ParseName(name)
	if err != nil {
		return 0, false
	}
	all := logs(m.files())
	at := logfile.Name{}
	for l := range all {
		if v, err := value.ParseVersion(m.get(schema.Version.Of(res, l.Seq, m.name).Path)); err == nil && v.Origin == l.Host && l.Seq > at.Seq && v.Seq == l.Seq {
			at = l
		}
	}
	if at.Host != m.name {
		return 0, false // it follows another member by now, and its links change
	}
	leftAt := int64(math.MaxInt64)
	for range 100 {
		p, here := all[at]
		if !here {
			return 0, false
		}
		if at.Host == m.name {
			n += int64(len(p))
		} else {
			n += min(int64(len(p)), leftAt)
		}
		if at == fork {
			return n - value.LeadingInt(pos), true
		}
		v, err := value.ParseVersion(m.get(schema.Version.Of(res, at.Seq, m.name).Path))
		prev, follows := v.Predecessor()
		if err != nil || !follows {
			return 0, false
		}
		at, leftAt = logfile.Name{Seq: prev.Seq, Host: prev.Origin}, prev.Pos
	}
	return 0, false
}
