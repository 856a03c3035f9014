package scrub

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"mars/cluster/daemon/repair"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/logfile"
)

// A repair reads the right content from the members, and waits for those that lag or do not answer.

// newReader returns the reader of one repair, which does not ask a member again after it has failed.
func (e *env) newReader() *repair.Reader {
	return repair.NewReader(repair.ForScrubRepair, repair.ReaderConfig{
		Node: e.r.Node, Res: e.r.Res, Links: e.r.Links, Peer: e.cfg.Peer, Alive: e.cfg.Alive, Retry: e.cfg.RetryMin, Timeout: e.cfg.Timeout,
	})
}

// read reads from this node or from another member. spare are the members that can replace it.
func (r *repairer) read(ctx context.Context, m string, spare []string, p []byte, off int64, since logfile.Position) error {
	if m == r.r.Node {
		return r.readOwn(ctx, spare, p, off)
	}
	waiter := &memberWait{repairer: r, member: m, spare: spare}
	defer waiter.end()
	q := repair.Fill(p, off, since)
	q.Supervisor = waiter
	return r.members.ReadFrom(ctx, m, q)
}

// readOwn reads from this node. Without a spare member it waits for a hanging disk as long as for a member that lags.
func (r *repairer) readOwn(ctx context.Context, spare []string, p []byte, off int64) error {
	read := func() error { return r.eng.ReadOwn(p, off) }
	if len(spare) > 0 {
		return read()
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	return snapshots.AwaitDisk(ctx, r.r, r.eng, read)
}

// memberWait publishes that a read waits for a member, and can end that wait early. A read tries for Timeout, because
// the member can lag and the network can fail. It tries only for Grace if the member has another obstacle, or if a spare
// one has none. It implements repair.Supervisor.
type memberWait struct {
	*repairer
	member string
	spare  []string

	blocked stopwatch
	overdue bool // Grace has passed
	counted bool // by countWaiting
}

// Ready returns the obstacle of the member.
func (w *memberWait) Ready() error {
	err := w.checkSource(w.member, w.barrier)
	outage := !w.cfg.Alive()[w.member] && schema.Alive.Of(w.member).Get(w.r.Tree)
	blocked := err != nil && (!outage || slices.ContainsFunc(w.spare, w.isUsable))
	w.overdue = w.blocked.while(blocked) >= w.cfg.Grace
	return err
}

// Again publishes the wait, and reports whether it goes on.
func (w *memberWait) Again() bool {
	if !w.counted {
		w.counted = true
		w.countWaiting(w.member, 1)
	}
	return !w.overdue
}

func (w *memberWait) end() {
	if w.counted {
		w.countWaiting(w.member, -1)
	}
}

// isUsable reports whether a read from a member can begin now.
func (r *repairer) isUsable(m string) bool {
	return m == r.r.Node || (r.members.Failure(m) == nil && r.checkSource(m, r.barrier) == nil)
}

// countWaiting changes the number of reads that wait for a member.
func (r *repairer) countWaiting(m string, change int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting[m] += change
	if r.waiting[m] == 0 {
		delete(r.waiting, m)
	}
	r.publishWaiting(strings.Join(slices.Sorted(maps.Keys(r.waiting)), ", "))
}

// publishWaiting publishes the members for which a repair waits.
func (e *env) publishWaiting(members string) {
	link := schema.RepairWaits.Of(e.r.Res, e.r.Node)
	if members != "" {
		e.r.Put(link.To(members))
	} else if link.Exists(e.r.Tree) {
		_ = e.r.Tree.Delete(link.Path) // it counts only during a repair, and the next one deletes it first
	}
}

// checkSource returns an error unless a member still has the copy that was compared, and follows this node.
func (e *env) checkSource(m string, barrier schema.VerifyToken) error {
	view := e.survey(e.r.Links())
	if reason := view.obstacle(m); reason != "" {
		return fmt.Errorf("it is not available: %s", reason)
	}
	state := view.state(m)
	if state.Has(member.Untrusted) {
		return errors.New("it is a backup node, and no member has it among its preferred sources")
	}
	if view.scan(m, barrier).State != schema.ScanDone {
		return errors.New("its copy was replaced after the comparison")
	}
	if state.Replication() == history.Unknown {
		return errors.New("its history is not known")
	}
	return nil
}
