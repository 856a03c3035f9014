package raftstore

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"mars/cluster/model/failover"
	"mars/internal/testkit/faultnet"
)

const slowSync = 2500 * time.Millisecond

// The syncs of the leader and its followers overlap, and cause no election.
func TestSlowLeaderStays(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		leader := w.quorum().Leader
		w.swap("b", prompt)
		w.pass(tick)
		for _, name := range w.names {
			w.slowDown(name, slowSync)
		}
		for range 5 {
			w.swap("b", slowSync+prompt)
		}
		if s := failover.VoterOf(w, leader); s.Leader != leader || s.Sync != 2*time.Second {
			w.Errorf("the leader %s publishes %+v", leader, s)
		}
	})
}

// The voters were idle, so they measure their first slow sync during the election.
func TestElectionWithSlowDisks(t *testing.T) {
	for _, syncTime := range []time.Duration{slowSync, 20 * time.Second} {
		for slow := 1; slow <= 2; slow++ {
			inWorld(t, 1, 4, nil, func(w *world) {
				leader := w.quorum().Leader
				for _, name := range w.others(leader)[:slow] {
					w.slowDown(name, syncTime)
				}
				w.stop(leader)
				w.swap("d", 5*time.Second+syncsPerCall*syncTime, someEntry)
				if got := w.nodes["d"].Delay(); got != syncsPerCall*syncTime {
					w.Errorf("with syncs of %v a client expects a delay of %v", syncTime, got)
				}
			})
		}
	}
}

func TestTimeoutFollowsTheValues(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		w.swap("a", prompt, someEntry, Entry{Key: "short", Value: []byte("4s")}, Entry{Key: "long", Value: []byte("1m")})
		w.pass(2 * time.Second)

		restarted := w.quorum().Leader
		w.stop(restarted)
		w.start(restarted)
		w.swap(restarted, 3*time.Second) // its followers do not wait for a leader that asks for votes
		w.pass(2 * time.Second)

		dead := w.quorum().Leader
		follower := w.others(dead)[0]
		w.stop(dead)
		began := time.Now()
		w.await("the leader is given up", func() bool { return failover.VoterOf(w, follower).Leader != dead })
		if took := time.Since(began); took < 3500*time.Millisecond || took > 5*time.Second+tick {
			w.Errorf("the election begins after %v, want 4 to 5 s", took)
		}
	})
}

func TestDurableBeforeAnswer(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		w.slowDown("a", slowSync)
		w.slowDown("b", slowSync)
		if _, err := w.try("c", slowSync-tick, someEntry); err == nil {
			w.Error("a change counts that only one voter has stored")
		}
	})
}

// forge passes a message of the leader to a follower.
func (w *world) forge(to string, m *pb.Message) {
	leader := w.quorum().Leader
	g := w.nodes[leader].greeting.Load()
	m.From = &g.ID
	m.To = &w.nodes[to].greeting.Load().ID
	w.nodes[to].deliver(delivery{frame: frame{greeting: *g, raft: m}, from: leader})
	synctest.Wait()
}

// A candidate does not lead before it has stored its term, and the others do not wait for a disk that they do not need.
func TestDurableBeforeLeading(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		w.pass(probation) // until then, a voter that has not met all others asks for no vote
		leader := w.quorum().Leader
		candidate := w.others(leader)[0]
		w.slowDown(candidate, time.Hour)
		w.forge(candidate, &pb.Message{Type: pb.MsgTimeoutNow.Enum()})
		w.pass(prompt)
		if q := w.quorum(); q.Exists {
			w.Fatalf("%s leads while %s stores its term", q.Leader, candidate)
		}
		w.swap(leader, 8*time.Second)
		if got := w.nodes[leader].Delay(); got != 0 {
			w.Errorf("one slow disk of three delays the calls by %v", got)
		}
	})
}

func TestOnlyProofErasesAStore(t *testing.T) {
	const far = uint64(1000)
	for name, c := range map[string]struct {
		message *pb.Message
		erases  bool
	}{
		"a panic of Raft":   {&pb.Message{Type: pb.MsgHeartbeat.Enum(), Commit: new(far)}, false}, // no proof without a term
		"forgotten entries": {&pb.Message{Type: pb.MsgHeartbeat.Enum(), Term: new(far), Commit: new(far)}, true},
	} {
		inWorld(t, 1, 3, nil, func(w *world) {
			follower := w.others(w.quorum().Leader)[0]
			id := w.nodes[follower].greeting.Load().ID
			w.forge(follower, c.message)
			reports := failover.VoterOf(w, follower).Problem != ""
			w.settle()
			if erased := w.nodes[follower].greeting.Load().ID != id; erased != c.erases || reports == c.erases {
				w.Errorf("%s: the store is erased: %t, a problem is reported: %t", name, erased, reports)
			}
		})
	}
}

func TestVoterReportsItsObstacles(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		w.net.SetBoth(address("a"), address("b"), faultnet.Link{Silent: true})
		w.await("a misses b", func() bool { return slices.Equal(failover.VoterOf(w, "a").Unheard, []string{"b"}) })
		w.net.Heal()
		w.await("a hears b", func() bool { return len(failover.VoterOf(w, "a").Unheard) == 0 })

		repair := w.slowDown("a", maxSync+10*time.Second)
		w.swap("c", time.Minute, someEntry)
		w.await("a reports its disk", func() bool { return failover.VoterOf(w, "a").Problem == errHangs.Error() })
		repair()
		w.settle()
	})
}

// With the first answer after an outage, b knows that a is back, also if only c reaches it.
func TestReturnIsKnownWithTheAnswer(t *testing.T) {
	const span = 5 * time.Second
	for _, direct := range []bool{true, false} {
		inWorld(t, 1, 3, nil, func(w *world) {
			w.stop("c")
			w.net.SetLink(address("a"), address("b"), faultnet.Link{Silent: true})
			w.pass(span + time.Second)
			if w.nodes["b"].ConnectedWithin("a", span) {
				w.Error("a node that is cut off counts as connected")
			}
			if direct {
				w.net.Heal()
			} else {
				w.start("c")
			}
			w.swap("b", time.Minute)
			if !w.nodes["b"].ConnectedWithin("a", span) {
				w.Errorf("direct %t: b does not know that a is back", direct)
			}
		})
	}
}
