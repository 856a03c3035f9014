package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"mars/cluster/model/failover"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// callLife is how long a voter passes a call on to new leaders.
const callLife = 2 * time.Second

// errOutdated means that the store has lost votes or entries, so its Raft ID must not be used again.
var errOutdated = errors.New("the store of this voter is outdated")

// voter connects a replica with the other nodes. One goroutine runs it, and another one waits for its disk.
//
// Store.vote keeps a node in one of four states:
//
//   - Idle. The node is no voter, and has no store. It waits until the tree names it.
//   - Voting. The tree names the node, or it still has the store of the group. A node that is not named any more goes
//     on until the group has removed it, because the others can need its vote for that very change.
//   - Outdated. The others have seen more of this voter than its store has, as after the restore of a machine. Raft
//     assumes that a voter never forgets a vote or an entry. So the node drops its store, and joins with a new Raft ID.
//   - Failed. The store cannot be used. The node publishes the problem, keeps the store, and tries again.
type voter struct {
	replica
	shared     *Store
	started    time.Time
	campaigned time.Time // the last request for pre-votes
	peers      map[string]peer
	heard      map[uint64]time.Time // by Raft ID, the last message of Raft
	waiting    map[string]waiter    // by node
	shown      view
	led        bool // the leader has just restarted the time-out of the election
	saving     saving

	leaderTimeout        time.Duration             // the silence of the leader after which an election begins within a second
	timeoutRequests      map[string]timeoutRequest // by key
	timeoutRequestsIndex uint64                    // table.Index of timeoutRequests

	// Of the present term:
	electionBegan time.Time          // zero: the term has had a leader, or has begun before this start
	proposed      map[string]session // by node, its last call in the log
	nextChange    uint64             // the index from which on the members may change again
}

// waiter is an undecided call.
type waiter struct {
	delivery
	arrived time.Time
}

// view has all that changes the published state.
type view struct {
	id, term, leader, change uint64
	founded                  bool
}

// vote runs a voter whenever the node is named as one, or still has its store.
func (s *Store) vote() {
	named := func() bool { return slices.Contains(s.voters().Nodes, s.cfg.Node) }
	for outdated := false; s.ctx.Err() == nil; {
		kept, err := removeStores(s.cfg, s.cfg.Group-1)
		if len(s.voters().Nodes) == 0 {
			return
		}
		if err == nil && kept > s.cfg.Group {
			err = fmt.Errorf("this node has the store of the later group %d", kept)
		}
		if err == nil && (kept == s.cfg.Group || named()) {
			if err = s.runVoter(&outdated); err == nil {
				_, err = removeStores(s.cfg, s.cfg.Group)
			}
		}
		if s.ctx.Err() != nil {
			return
		}
		switch {
		case err == nil:
			s.show(failover.VoterState{})
			for !named() && wait.Sleep(s.ctx, poll) == nil {
			}
		case errors.Is(err, errOutdated) && !outdated:
			s.cfg.Log.Warn("this voter joins its group again", logkey.Err, err)
			outdated = true
		default:
			s.showProblem(err)
			_ = wait.Sleep(s.ctx, poll)
		}
	}
}

// showProblem publishes why this node cannot vote.
func (s *Store) showProblem(err error) {
	if old := s.state.Load(); old == nil || old.Problem == "" {
		s.cfg.Log.Error("this node cannot vote", logkey.Err, err)
	}
	s.show(failover.VoterState{Group: s.cfg.Group, Problem: fmt.Sprintf("%.200s", err)})
}

// runVoter returns nil when the group does not need this node any more. It replaces an outdated store first.
func (s *Store) runVoter(outdated *bool) (err error) {
	v := &voter{replica: replica{store: &store{}, serials: map[uint64]uint64{}}, shared: s, peers: map[string]peer{},
		heard: map[uint64]time.Time{}, waiting: map[string]waiter{}, proposed: map[string]session{},
		leaderTimeout: minTimeout, timeoutRequests: map[string]timeoutRequest{}}
	defer func() {
		s.greeting.Store(nil)
		if cause := recover(); cause != nil { // all voters can have this fault, so the store stays
			err = fmt.Errorf("internal error: %v", cause)
		}
		v.closeStore(err)
	}()
	frames, err := v.store.open(s.cfg)
	switch err = errors.Join(err, s.ctx.Err()); {
	case err != nil:
	case *outdated || len(frames) == 0:
		err = v.reset(newID(), &pb.Message{})
	default:
		err = v.load(frames...)
	}
	if err != nil {
		return err
	}
	for len(s.inbox) > 0 {
		<-s.inbox
	}
	*outdated, v.started = false, time.Now()
	s.greeting.Store(v.greeting())
	v.greet()
	return v.run()
}

func (v *voter) run() error {
	timer := time.NewTimer(tick)
	defer timer.Stop()
	ticks := 0
	regrouped := time.Now()
	for v.shared.ctx.Err() == nil {
		if time.Since(regrouped) >= regroupPause {
			wanted := v.shared.voters().Nodes
			regrouped = time.Now()
			if v.isDismissed(wanted) {
				return nil
			}
			v.regroup(wanted)
			v.followTimeoutRequests()
			v.showState()
		}
		leader := v.shown.leader
		err := v.advance()
		if err != nil {
			return err
		}
		if ticks == 0 || v.led || v.shown.leader != leader {
			var due time.Duration
			ticks, due = v.nextTicks()
			v.led = false
			timer.Reset(due)
		}
		select {
		case <-v.shared.ctx.Done():
		case d := <-v.shared.inbox:
			err = v.receive(d)
			for n := len(v.shared.inbox); n > 0 && err == nil; n-- { // one sync serves all
				err = v.receive(<-v.shared.inbox)
			}
		case result := <-v.saving.done:
			err = v.saved(result)
		case <-timer.C:
			v.tick(ticks)
			ticks = 0
			if v.table.Origin == 0 && v.saving.done == nil {
				err = v.found()
			}
		}
		if err != nil {
			return err
		}
	}
	return v.shared.ctx.Err()
}

func (v *voter) receive(d delivery) error {
	if err := v.meet(d); err != nil {
		return err
	}
	if m := d.raft; m.GetTo() == v.id && m.GetFrom() == d.ID && !v.isForeign(d.greeting) && !v.abstains(m) {
		if err := v.step(m); err != nil {
			return err
		}
	}
	if c := d.Call; c != nil {
		direct := c.Node == d.from
		if decided := v.table.answer(c); decided == nil {
			if direct {
				v.waiting[c.Node] = waiter{d, time.Now()}
			}
			v.propose(c, direct)
		} else if direct {
			offer(d.reply, frame{Answer: decided})
		}
	}
	return nil
}

// step passes the message of another voter to Raft.
func (v *voter) step(m *pb.Message) error {
	kind := m.GetType()
	v.heard[m.GetFrom()] = time.Now()
	fromLeader := m.GetFrom() == v.shown.leader && (kind == pb.MsgHeartbeat || kind == pb.MsgApp)
	v.led = v.led || fromLeader
	switch {
	case v.hasForgotten(m):
		return errOutdated
	case kind == pb.MsgPreVote:
		v.answerPreVote(m)
	case kind == pb.MsgVoteResp:
		// A leader whose term is not durable could be elected in that term again, and fill it with other entries.
		v.unsaved.held = append(v.unsaved.held, m)
	default:
		_ = v.node.Step(m) // it refuses the messages of removed voters
	}
	return nil
}

// hasForgotten reports whether m proves that this voter lacks entries which it has confirmed to the leader. A heartbeat
// commits only those.
func (v *voter) hasForgotten(m *pb.Message) bool {
	return m.GetType() == pb.MsgHeartbeat && m.GetCommit() > v.lastIndex() && m.GetTerm() >= v.node.BasicStatus().GetTerm()
}

// propose adds a call to the log, once for all the voters that forward it.
func (v *voter) propose(c *call, forward bool) {
	switch leader, last := v.node.BasicStatus().Lead, v.proposed[c.Node]; {
	case leader != v.id:
		if forward {
			offer(v.shared.queueTo(v.nodeOf(leader)), frame{Call: c})
		}
	case last.Start != c.Start || last.Number < c.Number:
		if data, _ := json.Marshal(c); v.node.Propose(data) == nil {
			v.proposed[c.Node] = session{Start: c.Start, Number: c.Number}
		}
	}
}

// advance does the work that Raft has ready.
func (v *voter) advance() error {
	for v.shared.ctx.Err() == nil {
		v.observe()
		if !v.node.HasReady() {
			if err := v.save(); err != nil || !v.node.HasReady() {
				return err
			}
		}
		prompt, err := v.takeReady()
		if err != nil {
			return err
		}
		v.send(prompt)
		v.answerCalls()
	}
	return nil
}

// send passes messages of Raft to their voters, which can be this one.
func (v *voter) send(messages []*pb.Message) {
	for _, m := range messages {
		if m.GetTo() == v.id {
			_ = v.node.Step(m) // it refuses the messages of removed voters
		} else if !v.abstains(m) && !isEarlySnapshot(m) {
			offer(v.shared.queueTo(v.nodeOf(m.GetTo())), frame{raft: m})
		}
		switch m.GetType() {
		case pb.MsgPreVote:
			v.campaigned = time.Now()
		case pb.MsgSnap: // if it is lost, the receiver rejects the next entry
			v.node.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
		}
	}
}

// isEarlySnapshot reports whether m is a snapshot from before its receiver was added. The leader has no newer one while
// it waits for its disk. The receiver would ignore it, and each of its answers would cause the same snapshot again.
func isEarlySnapshot(m *pb.Message) bool {
	if m.GetType() != pb.MsgSnap {
		return false
	}
	conf := m.GetSnapshot().GetMetadata().GetConfState()
	return !slices.Contains(conf.GetVoters(), m.GetTo()) && !slices.Contains(conf.GetLearners(), m.GetTo())
}

// greet sends the greeting and the news to the other voters at once.
func (v *voter) greet() {
	for _, node := range v.shared.voters().Nodes {
		offer(v.shared.queueTo(node), frame{})
	}
}

// answerCalls answers the waiting calls that are decided.
func (v *voter) answerCalls() {
	for node, w := range v.waiting {
		if decided := v.table.answer(w.Call); decided != nil {
			offer(w.reply, frame{Answer: decided})
			delete(v.waiting, node)
		}
	}
}

// showState publishes the state. A change of the members has to be durable first, because a former voter deletes its
// store when it sees that change.
func (v *voter) showState() {
	if v.table.Change != v.savedChange {
		return
	}
	s := failover.VoterState{Group: v.shared.cfg.Group, Founded: v.shown.founded, Votes: slices.Contains(v.conf.Voters, v.id),
		Leader: v.nodeOf(v.shown.leader), Change: v.table.Change, Sync: v.shared.timing.own().Sync.Truncate(time.Second)}
	for _, id := range v.conf.Voters {
		s.Members = append(s.Members, v.table.Nodes[id])
	}
	slices.Sort(s.Members)
	if time.Since(v.started) > silence {
		s.Unheard = lists.Filter(s.Members, func(node string) bool { return v.idOf(node) == 0 })
	}
	v.shared.show(s)
}

// observe publishes a changed state, and passes the waiting calls on to a new leader.
func (v *voter) observe() {
	status, old := v.node.BasicStatus(), v.shown
	v.shown = view{v.id, status.GetTerm(), status.Lead, v.savedChange, v.table.Index > firstIndex}
	if v.shown == old {
		return
	}
	v.showState()
	if v.shown.leader != raft.None {
		v.electionBegan = time.Time{}
	} else if v.shown.term != old.term && old.id != 0 {
		v.electionBegan = time.Now()
	}
	if v.shown.term != old.term {
		clear(v.proposed)
		v.nextChange = 0
	}
	for node, w := range v.waiting {
		if time.Since(w.arrived) > callLife {
			delete(v.waiting, node)
		} else {
			v.propose(w.Call, true)
		}
	}
}
