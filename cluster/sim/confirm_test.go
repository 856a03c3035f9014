package sim

import (
	"slices"
	"time"

	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/testkit/oracle"
	"mars/logfile"
	"mars/symlinktree"
)

// promise has the state when a FLUSH is sent or answered: the sync mode, and the end of the log.
type promise struct {
	confirm device.ConfirmStatus
	end     logfile.Position
	at      time.Duration
	wrote   time.Duration // when the log last grew
	members []string
}

func (s *session) promise() promise {
	st := s.eng.Status()
	p := promise{confirm: st.Confirm, end: logfile.Position{Log: st.Current, Offset: st.LogEnd}, at: s.w.now(), wrote: s.wrote}
	if t := s.n.snapshot(); t != nil && st.Mode == device.Logging {
		p.members = symlinktree.Members(t, res)
	}
	return p
}

// confirmation is a FLUSH that has waited for members.
type confirmation struct {
	number uint64
	wrote  time.Duration // when the log last grew before it
	by     []*node
}

// waitSlack is the time that a FLUSH may take in near mode beyond the configured one.
const waitSlack = maxLatency

// checkPromise checks a successful FLUSH: enough members have received all earlier writes.
func (s *session) checkPromise(number uint64, p promise) {
	now := s.promise()
	k, timeout := p.confirm.Members, p.confirm.Patience
	took := now.at - p.at
	if now.confirm.Confirm != p.confirm.Confirm || k == 0 || len(p.members) == 0 || len(now.members) == 0 {
		return
	}
	if timeout > 0 && took > timeout+waitSlack && !s.w.crowded(s.n) {
		s.w.violation("sync-mode", "a FLUSH on %s took %v in near mode, which waits %v", s.n.name, took, timeout)
	}
	if timeout > 0 && (took >= timeout || p.confirm.Degraded || now.confirm.Degraded) {
		return // it may have been answered without members
	}
	have := slices.DeleteFunc(slices.Clone(s.w.nodes), func(m *node) bool { return m == s.n || !m.received(p) })
	if timeout == 0 {
		s.w.mu.Lock()
		s.hist.lastSync = confirmation{number, p.wrote, have}
		s.w.mu.Unlock()
	}
	if len(have) < k {
		s.w.violation("sync-mode", "a FLUSH on %s was answered in mode %d,%v although only %d members have the log up to %v", s.n.name, k, timeout, len(have), p.end)
	}
	if k >= len(p.members)-1 && k >= len(now.members)-1 {
		s.w.mu.Lock()
		s.hist.confirmed, s.hist.confirmedAt = number, p.at
		s.w.confirmed++
		s.w.mu.Unlock()
	}
}

// shownSlack is the time within which the links of a primary must show the state after a FLUSH.
const shownSlack = 500 * time.Millisecond

// flushed notes a FLUSH that n has answered, whichever members have its data.
func (n *node) flushed(p promise) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	p.at = n.w.now()
	n.answered = append(n.answered, p)
}

// lastFlushed returns the last FLUSH that the links of n must cover.
func (n *node) lastFlushed() (p promise, ok bool) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for len(n.answered) > 1 && n.answered[1].at < n.w.now()-shownSlack {
		n.answered = n.answered[1:]
	}
	if len(n.answered) == 0 || n.answered[0].at >= n.w.now()-shownSlack {
		return p, false
	}
	return n.answered[0], true
}

// checkShown: while a primary shows a sync mode that waits for members, and nothing as degraded, enough members have
// the data of its FLUSHes.
func (w *world) checkShown(n *node, s *symlinktree.Snapshot, when string) {
	get := func(path string) string { v, _ := s.Get(path); return v }
	mode, _ := value.ParseSyncMode(get(schema.StatusDir.Of(res, n.name).Path + "/sync-mode"))
	if mode.Members == 0 || get(schema.StatusDir.Of(res, n.name).Path+"/sync-degraded") != symlinktree.Stamp(0).String() ||
		get(schema.Primary.Of(res).Path) != n.name || w.crowded(n) || n.isStale() != "" {
		return
	}
	p, ok := n.lastFlushed()
	if !ok {
		return
	}
	w.stat(func(s *stats) { s.shown++ })
	have := 0
	for _, m := range w.nodes {
		if m != n && m.received(p) {
			have++
		}
	}
	if have < mode.Members {
		w.violation("sync-mode", "%s: %s shows mode %v and is not degraded, but only %d members have the log up to %v, which it has confirmed %v ago",
			when, n.name, mode, have, p.end, w.now()-p.at)
	}
}

// received reports whether the node has, or had, the log up to that position. A node that has lost confirmed data since
// then counts.
func (n *node) received(p promise) bool {
	n.w.mu.Lock()
	lost := n.lostAt >= p.wrote && n.lostAt > 0
	n.w.mu.Unlock()
	lost = lost || n.files().Frozen() // it loses power right now
	if lost || len(logs(n.files())[p.end.Log]) >= int(p.end.Offset) {
		return true
	}
	link, _ := n.storedLink(schema.Replay.Of(res, n.name).Path) // a missing link does not parse
	rep, err := value.ParseReplay(link)
	return err == nil && rep.Seq > p.end.Log.Seq
}

// checkConfirmed: after a forced failover to a member for which all FLUSHes have waited, no write is lost that was
// flushed.
func (w *world) checkConfirmed(n *node, h, f *writeHistory) {
	w.mu.Lock()
	number, at, lost := h.confirmed, h.confirmedAt, n.lostAt
	w.mu.Unlock()
	if number == 0 || (lost >= at && lost > 0) {
		return
	}
	w.stat(func(s *stats) { s.forced++ })
	void := map[uint64]bool{}
	for _, r := range h.j.Requests() {
		void[r.Number] = r.Void
	}
	for _, r := range f.j.Requests() {
		if r.Void && !void[r.Number] && r.Complete != 0 && r.Complete < number && r.Kind != oracle.KindFlush {
			w.violation("sync-mode", "after a forced failover to %s request %d is lost, which was answered before FLUSH %d", n.name, r.Number, number)
			return
		}
	}
}
