package raftstore

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/faultnet"
)

const prompt = 500 * time.Millisecond

var someEntry = Entry{Key: "k", Value: []byte("v")}

func TestDeletion(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		version := w.swap("a", prompt, Entry{Key: "k", Value: []byte{}})[0].Version
		if got := w.swap("b", prompt, Entry{Key: "k"}); len(got) != 1 {
			w.Errorf("a deletion with another version leaves %v", got)
		}
		if got := w.swap("c", prompt, Entry{Key: "k", Version: version}); len(got) != 0 {
			w.Errorf("a deletion leaves %v", got)
		}
	})
}

// A forwarded call can reach the log at any time.
func TestLateCallsHaveNoEffect(t *testing.T) {
	for name, late := range map[string]call{
		"earlier call":                   {Start: 2, Number: 1, Session: 1},
		"repeated call":                  {Start: 2, Number: 2, Session: 1},
		"earlier start":                  {Start: 1, Number: 9, Session: 1},
		"first call of an earlier start": {Start: 3, Number: 1},
	} {
		late.Changes = []Entry{someEntry}
		state := newTable()
		for _, c := range []call{{Start: 1, Number: 1}, {Start: 2, Number: 2, Session: 1}, late} {
			state.Index++
			state.apply(&c)
		}
		if len(state.Entries) != 0 || state.Sessions[""].Start != 2 {
			t.Errorf("%s: %+v", name, state)
		}
	}
}

func TestCallAvoidsACutLine(t *testing.T) {
	inWorld(t, 1, 4, nil, func(w *world) {
		leader := w.quorum().Leader
		w.net.SetAll(faultnet.Link{Delay: faultnet.Distant / 2})
		for _, caller := range w.others(leader)[1:] { // a voter, and a node that is none
			w.net.SetBoth(address(caller), address(leader), faultnet.Link{Silent: true})
			for range 10 {
				w.swap(caller, prompt)
			}
		}
	})
}

func TestCallFollowsAnElection(t *testing.T) {
	inWorld(t, 1, 4, nil, func(w *world) {
		for range 10 {
			old := w.quorum().Leader
			w.net.SetAll(faultnet.Link{Delay: faultnet.Distant / 2})
			w.isolate(old)
			done, began := make(chan error, 1), time.Now()
			go func() {
				_, err := w.try("d", time.Minute)
				done <- err
			}()
			w.await("another voter leads", func() bool { q := w.quorum(); return q.Exists && q.Leader != old })
			w.Log("election after", time.Since(began))
			w.pass(prompt)
			if len(done) == 0 {
				w.Fatal("the call still waits")
			}
			w.must(<-done)
			w.pass(time.Duration(w.rand.IntN(100)) * tick)
			w.net.Heal()
			w.swap(old, 3*time.Second)
			w.pass(silence)
		}
	})
}

func TestLeaderWithHangingDisk(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		leader := w.quorum().Leader
		w.nodes[leader].disk.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Delay: func(crashfs.Op) { <-w.Context().Done() }})
		w.swap(leader, time.Minute, someEntry)
		w.swap(leader, prompt)
	})
}

func TestSlowDisks(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		for _, n := range w.nodes {
			n.disk.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Delay: func(crashfs.Op) { <-time.After(prompt) }})
		}
		for range 20 {
			w.swap("b", 4*prompt)
		}
	})
}

func TestIdleVotersWriteNothing(t *testing.T) {
	inWorld(t, 1, 4, nil, func(w *world) {
		work := func() (sum uint64) {
			w.pass(30 * time.Second)
			for _, n := range w.nodes {
				sum += n.disk.Ops() + n.tree.Seq()
			}
			return sum + uint64(w.net.Dials())
		}
		if before, after := work(), work(); after != before {
			w.Errorf("%d writes and dials", after-before)
		}
	})
}

func TestFullDisks(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		limit := func(bytes int64) {
			for _, n := range w.nodes {
				n.disk.SetCapacity(bytes)
			}
		}
		limit(2 * minReserve)
		e := Entry{Key: "k", Value: make([]byte, 8<<10)}
		for i := range 60 {
			e = w.swap("a", time.Minute, e)[0]
			if i%25 == 0 {
				w.stop(w.names...)
				w.start(w.names...)
			}
		}
		leader := w.quorum().Leader
		if _, err := w.try("a", tick, Entry{Key: "large", Value: make([]byte, minReserve)}); err == nil || failover.VoterOf(w, leader).Problem == "" {
			w.Errorf("beyond the reserve: %v, %+v", err, failover.VoterOf(w, leader))
		}
		limit(0)
		if got := w.swap("b", time.Minute); got[0].Version != e.Version {
			w.Errorf("version %d, want %d", got[0].Version, e.Version)
		}
	})
}

// Only a and b have a change. When a has forgotten it, a and c must not form a majority.
func TestForgetfulFounderDoesNotVote(t *testing.T) {
	for _, restored := range []bool{false, true} {
		inWorld(t, 1, 3, nil, func(w *world) {
			w.swap("c", prompt)
			backup, id := w.nodes["a"].disk.KillState(), w.nodes["a"].greeting.Load().ID
			w.swap("c", prompt)
			w.swap("c", prompt)
			w.pass(tick)
			repair := w.nodes["c"].disk.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Err: syscall.EIO})
			w.swap("c", time.Minute, someEntry)
			w.stop(w.names...)
			repair()
			w.install("a")
			if restored {
				w.nodes["a"].disk = backup
			}
			w.start("a", "c")
			if got, err := w.try("c", 20*time.Second); err == nil {
				w.Fatalf("restored %v: a and c answer %v", restored, got)
			}
			w.start("b")
			w.settle()
			if got := w.swap("a", time.Minute); len(got) != 1 || w.nodes["a"].greeting.Load().ID == id {
				w.Errorf("restored %v: a has kept its ID, or reads %v", restored, got)
			}
		})
	}
}

func TestDeadVoterIsReplaced(t *testing.T) {
	inWorld(t, 1, 4, nil, func(w *world) {
		w.stop("a")
		w.group.Nodes = w.others("a")
		w.settle()
		w.start("a")
		w.await("a has removed its store", func() bool { return !w.hasStore("a") })
	})
}

func TestLaterGroupReplacesTheStore(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		found := func(nodes []string) {
			w.stop(w.names...)
			w.group = schema.VoterGroup{ID: w.group.ID + 1, Nodes: nodes, Founders: nodes}
			for _, n := range w.nodes {
				w.must(n.tree.Set(schema.Voters.To(w.group)))
			}
			w.start(w.names...)
		}
		w.swap("a", prompt, someEntry)
		found(w.names)
		if got := w.swap("a", time.Minute); len(got) != 0 {
			w.Errorf("the new group has %v", got)
		}
		found(nil)
		w.await("store and link are gone", func() bool { return !w.hasStore("a") && !schema.Voter.Of("a").Exists(w) })
	})
}

func TestLaggingVoterGetsALargeSnapshot(t *testing.T) {
	inWorld(t, 1, 3, nil, func(w *world) {
		w.stop("c")
		for i := range 50 {
			w.swap("a", time.Minute, Entry{Key: fmt.Sprint(i), Value: make([]byte, 6000)})
		}
		w.net.SetAll(faultnet.Link{Delay: faultnet.Distant / 2, Rate: faultnet.Mbit})
		w.stop("b")
		w.start("c")
		if got := w.swap("c", 30*time.Second); len(got) != 50 {
			w.Errorf("%d entries", len(got))
		}
	})
}
