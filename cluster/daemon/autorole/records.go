package autorole

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/daemon/raftstore"
	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// The limits of a call of the Raft store. Its Delay extends both.
const (
	swapLimit = 5 * time.Second
	// slowSwap is the duration of a call from which on the voters count as having been unreachable. An election takes
	// less.
	slowSwap = 3 * time.Second
)

// records is what a node has learned from the voters.
type records struct {
	known    map[string]record
	ask      chan struct{} // a call of the Raft store is due
	answered time.Time     // zero: not since the start, so known is incomplete
	failed   bool          // the last call
	returned time.Time     // the end of the last outage
}

// record is a role record with the time that its claim has to wait for.
type record struct {
	schema.RoleRecord
	leaseEnd time.Time // RoleClaimed by this node: the predecessor has no lease after this
}

func (r *records) ready() bool { return !r.answered.IsZero() }

// keyOf returns the key of a role record. A later resource of the same name has another one.
func keyOf(r symlinktree.Resource, id int64) string {
	return string(r) + "/" + strconv.FormatInt(id, 10)
}

// isDeleted reports whether the resource of a key was deleted.
func isDeleted(t *symlinktree.Snapshot, key string) bool {
	name, number, _ := strings.Cut(key, "/")
	r := symlinktree.Resource(name)
	id, _ := strconv.ParseInt(number, 10, 64)
	deleted, ok := schema.Deleted.Of(r).Lookup(t)
	return ok && deleted >= id && (id != 0 || len(symlinktree.Members(t, r)) == 0)
}

// swap sends the proposals of all parts in one call, again and again. A call without proposals reads the records.
func (s *Service) swap(g *group) {
	for wasSlow := false; g.ctx.Err() == nil; {
		changes, sent := s.collect(g)
		began := s.now()
		changed, delay, err := g.call(changes)
		if g.ctx.Err() != nil {
			return
		}
		slow := s.now().Sub(began) > slowSwap+delay
		s.mu.Lock()
		first, outage := !g.ready(), g.failed
		g.failed = err != nil
		if err == nil {
			g.answered = s.now()
			if outage || (slow && !wasSlow) {
				g.returned = g.answered
			}
			s.learn(g, changed, sent)
		}
		s.mu.Unlock()
		wasSlow = slow
		if err != nil {
			if !outage {
				s.cfg.Log.Warn("the voters do not answer", logkey.Err, err)
			}
			_ = wait.Sleep(g.ctx, tick)
			continue
		}
		if first {
			s.cfg.WakeAll()
		}
		_ = wait.For(g.ctx, g.ask)
	}
}

// call runs raftstore.Store.Swap with a timeout. It also returns how much of the duration is due to slow disks of the
// voters.
func (g *group) call(changes []raftstore.Entry) (changed []raftstore.Entry, delay time.Duration, err error) {
	ctx, cancel := context.WithCancelCause(g.ctx)
	delays := make(chan time.Duration, 1)
	go func() {
		delays <- awaitLimit(ctx, g.raftStore.Delay)
		cancel(context.DeadlineExceeded)
	}()
	changed, err = g.raftStore.Swap(ctx, changes)
	cancel(nil)
	return changed, <-delays, err
}

// awaitLimit waits until a call has ended or has reached its time limit. It returns the largest delay during that time.
// The last one is not enough, because a disk that has held up the call can be fast again at its end.
func awaitLimit(call context.Context, currentDelay func() time.Duration) (delay time.Duration) {
	began := time.Now()
	for {
		delay = max(delay, currentDelay())
		if call.Err() != nil || time.Since(began) >= swapLimit+delay {
			return delay
		}
		_ = wait.Sleep(call, tick)
	}
}

// leaderTimeout implements raftstore.Config.Timeout. It is so short that an election finishes before the holder has to
// drop a standby that was the leader.
func (s *Service) leaderTimeout(e raftstore.Entry) time.Duration {
	var r schema.RoleRecord
	if json.Unmarshal(e.Value, &r) != nil || !r.Active() {
		return 0
	}
	name, _, _ := strings.Cut(e.Key, "/")
	settings := schema.AutoFailover.Of(symlinktree.Resource(name)).Get(s.cfg.Tree)
	return min(r.Limits.After/5, failover.DropAfter(r.Limits, settings)/2, failover.MaxLag(r.Limits, settings)/2)
}

// collect returns the changes for the next call, and the parts that have proposed them. It adds the deletion of the
// records that have outlived their resources.
func (s *Service) collect(g *group) (changes []raftstore.Entry, sent []*Part) {
	tree := s.cfg.Tree.Snapshot()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(s.parts)) {
		if p := s.parts[key]; p.proposed != nil {
			sent = append(sent, p)
			if !g.failed { // otherwise the call only decides it, because its cause may have ended
				value, _ := json.Marshal(p.proposed) // it cannot fail for this type
				changes = append(changes, raftstore.Entry{Key: key, Version: p.proposed.Version, Value: value})
			}
		}
	}
	for key, r := range g.known {
		if s.parts[key] == nil && !g.failed && isDeleted(tree, key) {
			changes = append(changes, raftstore.Entry{Key: key, Version: r.Version})
			delete(g.known, key)
		}
	}
	return changes, sent
}

// learn takes the answer to a call, which has decided the proposals of sent. mu is held.
func (s *Service) learn(g *group, changed []raftstore.Entry, sent []*Part) {
	for _, p := range sent {
		p.proposed = nil
	}
	for _, e := range changed {
		var r record
		if err := json.Unmarshal(e.Value, &r.RoleRecord); err != nil {
			s.cfg.Log.Error("cannot read a role record", logkey.Resource, e.Key, logkey.Err, err)
			r.RoleRecord = schema.RoleRecord{Phase: schema.RoleHeld} // only a forced claim replaces it
		}
		r.Group, r.Version = g.id, e.Version
		old := g.known[e.Key]
		switch {
		case r.Term == old.Term:
			r.leaseEnd = old.leaseEnd
		case r.Forced: // the standbys give no further lease once they know this record
			r.leaseEnd = s.now().Add(r.Limits.After)
		case r.Phase == schema.RoleClaimed: // later lease grants carry the new term
			r.leaseEnd = g.peer(r.Former).heard.Add(r.Limits.After)
		}
		g.known[e.Key] = r
		if p := s.parts[e.Key]; p != nil {
			p.recordChanged(old.RoleRecord)
		}
	}
	for _, p := range sent {
		p.enforce()
	}
	for _, p := range s.parts {
		p.poll(g.answered)
	}
}
