package arbiter

import (
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"mars/cluster/internal/model/auto"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

const (
	tick                          = 100 * time.Millisecond
	heartbeatTicks, electionTicks = 3, 10
	// callLife is how long a voter passes a call on to new leaders.
	callLife = 2 * time.Second
)

// errOutdated means that the store has forgotten votes or entries, so that its Raft ID must not be used again.
var errOutdated = errors.New("the store of this voter is outdated")

// voter connects a replica with the other nodes. One goroutine runs it and waits for its disk, so a leader whose disk
// hangs sends no heartbeats.
type voter struct {
	replica
	a          *Arbiter
	started    time.Time
	campaigned time.Time // the last request for pre-votes
	peers      map[string]peer
	heard      map[uint64]time.Time // by Raft ID, the last message of Raft
	waiting    map[string]waiter    // by node
	shown      view
	led        bool // the leader has just restarted the time-out of the election

	// Of the present term:
	proposed   map[string]session // by node, its last call in the log
	nextChange uint64             // the index from which on the members may change again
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
func (a *Arbiter) vote() {
	named := func() bool { return slices.Contains(a.voters().Nodes, a.cfg.Node) }
	for outdated := false; a.ctx.Err() == nil; {
		kept, err := removeStores(a.cfg, a.cfg.Group-1)
		switch {
		case len(a.voters().Nodes) == 0:
			return
		case err != nil:
		case kept > a.cfg.Group:
			err = fmt.Errorf("this node has the store of the later group %d", kept)
		case kept == a.cfg.Group || named():
			if err = a.runVoter(&outdated); err == nil {
				_, err = removeStores(a.cfg, a.cfg.Group)
			}
		}
		switch {
		case a.ctx.Err() != nil:
		case err == nil:
			a.show(auto.VoterState{})
			for !named() && wait.Sleep(a.ctx, poll) == nil {
			}
		case errors.Is(err, errOutdated) && !outdated:
			a.cfg.Log.Warn("this voter joins its group again", logkey.Err, err)
			outdated = true
		default:
			problem := fmt.Sprintf("%.200s", err)
			if old := a.state.Load(); old == nil || old.Problem == "" {
				a.cfg.Log.Error("this node cannot vote", logkey.Err, err)
			}
			a.show(auto.VoterState{Group: a.cfg.Group, Problem: problem})
			_ = wait.Sleep(a.ctx, poll)
		}
	}
}

// runVoter returns nil when the group does not need this node any more. It replaces an outdated store first.
func (a *Arbiter) runVoter(outdated *bool) (err error) {
	v := &voter{replica: replica{store: &store{}, serials: map[uint64]uint64{}}, a: a, peers: map[string]peer{},
		heard: map[uint64]time.Time{}, waiting: map[string]waiter{}, proposed: map[string]session{}}
	defer v.store.close()
	defer func() {
		a.greeting.Store(nil)
		switch cause := recover().(type) {
		case nil:
		case runtime.Error: // all voters can have this fault, so the store stays
			err = cause
		default: // Raft panics if its log contradicts that of the leader
			err = fmt.Errorf("%w: %v", errOutdated, cause)
		}
	}()
	frames, err := v.store.open(a.cfg)
	switch err = errors.Join(err, a.ctx.Err()); {
	case err != nil:
	case *outdated || len(frames) == 0:
		err = v.reset(newID(), &pb.Message{})
	default:
		err = v.load(frames...)
	}
	if err != nil {
		return err
	}
	for len(a.inbox) > 0 {
		<-a.inbox
	}
	*outdated, v.started = false, time.Now()
	a.greeting.Store(v.greeting())
	for _, node := range a.voters().Nodes {
		offer(a.queueTo(node), frame{})
	}
	return v.run()
}

func (v *voter) run() error {
	timer := time.NewTimer(tick)
	defer timer.Stop()
	ticks := 0
	regrouped := time.Now()
	for v.a.ctx.Err() == nil {
		if time.Since(regrouped) >= regroupPause {
			wanted := v.a.voters().Nodes
			regrouped = time.Now()
			if v.isDismissed(wanted) {
				return nil
			}
			v.regroup(wanted)
		}
		leader := v.shown.leader
		err := v.advance()
		if err != nil {
			return err
		}
		if ticks == 0 || v.led || v.shown.leader != leader {
			ticks = v.quietTicks()
			v.led = false
			timer.Reset(time.Duration(ticks) * tick)
		}
		select {
		case <-v.a.ctx.Done():
		case d := <-v.a.inbox:
			err = v.receive(d)
			for n := len(v.a.inbox); n > 0 && err == nil; n-- { // one sync serves all
				err = v.receive(<-v.a.inbox)
			}
		case <-timer.C:
			for ; ticks > 0; ticks-- {
				v.node.Tick()
			}
			if v.table.Origin == 0 {
				err = v.found()
			}
		}
		if err != nil {
			return err
		}
	}
	return v.a.ctx.Err()
}

// quietTicks returns after how many ticks Raft can have work. Wake-ups are most of the cost of an idle voter.
func (v *voter) quietTicks() int {
	switch {
	case v.shown.leader == v.id:
		return heartbeatTicks
	case v.led:
		return electionTicks
	}
	return 1
}

func (v *voter) receive(d delivery) error {
	if err := v.meet(d); err != nil {
		return err
	}
	if m := d.raft; m.GetTo() == v.id && m.GetFrom() == d.ID && !v.isForeign(d.greeting) && !v.abstains(m) {
		v.heard[d.ID] = time.Now()
		fromLeader := d.ID == v.shown.leader && (m.GetType() == pb.MsgHeartbeat || m.GetType() == pb.MsgApp)
		v.led = v.led || fromLeader
		if v.winsTie(m) {
			_ = v.node.Campaign() // the rival can have ignored the first request
		} else {
			_ = v.node.Step(m) // it refuses the messages of removed voters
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

// winsTie reports whether m has crossed an equal request of this voter, which has the higher ID. On a long line, each
// would otherwise grant the pre-vote of the other, and then vote for itself.
func (v *voter) winsTie(m *pb.Message) bool {
	equalRequest := m.GetType() == pb.MsgPreVote && m.GetFrom() < v.id && m.GetIndex() == v.lastIndex()
	if !equalRequest {
		return false
	}
	return time.Since(v.campaigned) < heartbeatTicks*tick && v.node.BasicStatus().RaftState == raft.StatePreCandidate
}

// propose adds a call to the log, once for all the voters that forward it.
func (v *voter) propose(c *call, forward bool) {
	switch leader, last := v.node.BasicStatus().Lead, v.proposed[c.Node]; {
	case leader != v.id:
		if forward {
			offer(v.a.queueTo(v.nodeOf(leader)), frame{Call: c})
		}
	case last.Start != c.Start || last.Number < c.Number:
		if data, _ := json.Marshal(c); v.node.Propose(data) == nil {
			v.proposed[c.Node] = session{Start: c.Start, Number: c.Number}
		}
	}
}

// advance does the work that Raft has ready.
func (v *voter) advance() error {
	for v.observe(); v.node.HasReady() && v.a.ctx.Err() == nil; v.observe() {
		ready, serial := v.node.Ready(), v.store.serial
		if err := v.save(ready); err != nil {
			return err
		}
		if v.store.serial != serial {
			v.a.greeting.Store(v.greeting())
		}
		v.node.Advance(ready)
		for _, m := range ready.Messages {
			if !v.abstains(m) {
				offer(v.a.queueTo(v.nodeOf(m.GetTo())), frame{raft: m})
			}
			switch m.GetType() {
			case pb.MsgPreVote:
				v.campaigned = time.Now()
			case pb.MsgSnap: // if it is lost, the receiver rejects the next entry
				v.node.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
			}
		}
		for node, w := range v.waiting {
			if decided := v.table.answer(w.Call); decided != nil {
				offer(w.reply, frame{Answer: decided})
				delete(v.waiting, node)
			}
		}
	}
	return nil
}

// observe publishes a changed state, and passes the waiting calls on to a new leader.
func (v *voter) observe() {
	status, old := v.node.BasicStatus(), v.shown
	v.shown = view{v.id, status.GetTerm(), status.Lead, v.table.Change, v.table.Index > firstIndex}
	if v.shown == old {
		return
	}
	s := auto.VoterState{Group: v.a.cfg.Group, Founded: v.shown.founded, Votes: slices.Contains(v.conf.Voters, v.id),
		Leader: v.nodeOf(status.Lead), Change: v.table.Change}
	for _, id := range v.conf.Voters {
		s.Members = append(s.Members, v.table.Nodes[id])
	}
	slices.Sort(s.Members)
	v.a.show(s)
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
