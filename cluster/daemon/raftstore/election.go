package raftstore

import (
	"maps"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// This file decides when Raft gets its ticks, and so when an election begins and how long it may take.

const (
	tick                          = 100 * time.Millisecond
	heartbeatTicks, electionTicks = 3, 10
	// The limits of leaderTimeout.
	minTimeout, maxTimeout = electionTicks * tick, 5 * time.Second
)

// timeoutRequest is the result of Config.Timeout for a version of a key.
type timeoutRequest struct {
	version uint64
	timeout time.Duration
}

// nextTicks returns after how many ticks Raft can have work, and when they are due. Wake-ups are most of the cost of an
// idle voter.
func (v *voter) nextTicks() (ticks int, after time.Duration) {
	switch {
	case v.shown.leader == v.id:
		return heartbeatTicks, heartbeatTicks * tick
	case v.led:
		return electionTicks, v.leaderTimeout
	}
	return 1, tick
}

// tick advances the clock of Raft, unless the votes of an election are still being written. A voter that waits for its
// disk begins no election, because it would take the votes from a voter that can use them.
func (v *voter) tick(ticks int) {
	if v.shown.leader == raft.None && v.saving.done != nil {
		v.greet() // the candidate has to know how long this takes
	}
	diskBusy := v.saving.done != nil && time.Since(v.saving.began) > heartbeatTicks*tick
	if v.awaitsVotes() || (diskBusy && v.shown.leader != v.id) {
		return
	}
	for range ticks {
		v.node.Tick()
	}
}

// awaitsVotes reports whether the election of this term can still succeed, because a disk is slow. A vote can wait for an
// earlier write, and then for its own.
func (v *voter) awaitsVotes() bool {
	if v.electionBegan.IsZero() {
		return false
	}
	slowest := v.shared.slowestNeeded(v.electionBegan)
	return time.Since(v.electionBegan) < 2*min(slowest.Sync, maxSync)
}

// followTimeoutRequests sets leaderTimeout to the shortest one that a value asks for. All voters have the same values, so none
// of them refuses its vote for longer than the others wait.
func (v *voter) followTimeoutRequests() {
	if v.timeoutRequestsIndex == v.table.Index {
		return
	}
	v.timeoutRequestsIndex = v.table.Index
	maps.DeleteFunc(v.timeoutRequests, func(key string, w timeoutRequest) bool { return v.table.Entries[key].Version != w.version })
	var shortest time.Duration
	for key, e := range v.table.Entries {
		w, known := v.timeoutRequests[key]
		if !known {
			w = timeoutRequest{e.Version, v.shared.cfg.Timeout(e)}
			v.timeoutRequests[key] = w
		}
		if w.timeout > 0 && (shortest == 0 || w.timeout < shortest) {
			shortest = w.timeout
		}
	}
	v.leaderTimeout = min(max(shortest, minTimeout), maxTimeout)
	v.shared.timing.setTimeout(v.leaderTimeout)
}

// answerPreVote takes the request with which another voter tests whether it would be elected.
func (v *voter) answerPreVote(m *pb.Message) {
	if m.GetFrom() == v.shown.leader && m.GetTerm() > v.shown.term {
		_ = v.node.ForgetLeader() // it has stepped down or restarted
	}
	switch {
	case v.awaitsVotes():
		// The votes for this one can be on their way from slow disks.
	case v.winsTie(m):
		_ = v.node.Campaign() // the rival may have ignored the first request
	default:
		_ = v.node.Step(m)
	}
}

// winsTie reports whether m has crossed an equal request of this voter, which has the higher ID. Over a WAN, each would
// otherwise grant the pre-vote of the other, and then vote for itself.
func (v *voter) winsTie(m *pb.Message) bool {
	equalRequest := m.GetFrom() < v.id && m.GetIndex() == v.lastIndex()
	if !equalRequest {
		return false
	}
	return time.Since(v.campaigned) < heartbeatTicks*tick && v.node.BasicStatus().RaftState == raft.StatePreCandidate
}
