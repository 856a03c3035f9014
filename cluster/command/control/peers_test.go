package control

import (
	"testing"
	"time"

	"mars/cluster/status"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

func TestJudgePeer(t *testing.T) {
	stamp := func(sec float64) string { return symlinktree.Stamp(sec * 1e9).String() }
	sign := func(beat string) peerNews { return newsOf(memtree.Tree{"actual-b/time": beat}, "b") }
	answer := func(beat, answered, stated float64) peerNews {
		return peerNews{beat: symlinktree.Stamp(beat * 1e9), answers: true, answered: symlinktree.Stamp(answered * 1e9), answerStamp: symlinktree.Stamp(stated * 1e9)}
	}
	for _, c := range []struct {
		name          string
		before, after peerNews
		alive         string
		want          peerState
	}{
		{"answered the request", answer(99, 50, 50), answer(102, 101, 101.5), "1", peerAlive},
		{"a heartbeat is no answer", answer(99, 50, 50), answer(101, 50, 50), "1", peerUnknown},
		{"an answer to an earlier request", answer(99, 50, 50), answer(102, 99.5, 101.5), "1", peerUnknown},
		{"links from before the answer have not arrived yet", answer(99, 50, 50), answer(101.2, 101, 101.5), "1", peerUnknown},
		{"heartbeats for a long time, and no answer", answer(99, 50, 50), answer(106, 50, 50), "1", peerAlive},
		{"answered by a released version", sign(stamp(99)), sign(stamp(101)), "1", peerAlive},
		{"answered for the first time", sign(""), sign(stamp(101)), "", peerAlive},
		{"answered, and stops", sign(stamp(99)), sign(stamp(101)), "0", peerAlive},
		{"a heartbeat from before the request", sign(stamp(90)), sign(stamp(95)), "1", peerUnknown},
		{"a heartbeat at the time of the request", sign(stamp(90)), sign(stamp(100)), "1", peerUnknown},
		{"silent, with a clock that is ahead", sign(stamp(105)), sign(stamp(105)), "1", peerUnknown},
		{"silent for half a window", sign(stamp(80)), sign(stamp(80)), "1", peerUnknown},
		{"silent for longer", sign(stamp(79)), sign(stamp(79)), "1", peerDead},
		{"stopped", sign(stamp(99)), sign(stamp(99)), "0", peerDead},
		{"never seen", sign(""), sign(""), "", peerUnknown},
		{"garbage", sign("x"), sign("y"), "", peerUnknown},
	} {
		beat := ""
		if c.after.beat > 0 {
			beat = c.after.beat.String()
		}
		if got := stateOfPeer(c.before, c.after, contactAt(beat, c.alive, 110e9), 100e9, 110e9, time.Minute); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
	if got := stateOfPeer(peerNews{}, peerNews{}, status.Contact{}, 100e9, 111e9, time.Minute); got != peerDead {
		t.Errorf("never seen for 11 s: %v, want %v", got, peerDead)
	}
}

// contactAt returns the contact with a peer that has these links, at Lamport time now.
func contactAt(latest, alive string, now symlinktree.Stamp) status.Contact {
	c := status.Context{Tree: memtree.Tree{"actual-b/time": latest, "actual-b/alive": alive}, Node: "a", Now: now}
	return c.Contact("b")
}

func TestAnswerGrace(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		name        string
		silence     status.Silence
		unreachable bool
		waited      time.Duration
		want        time.Duration
	}{
		{"the peer was stopped", status.Silence{}, true, 0, returnGrace},
		{"the peer is silent", status.Silence{For: time.Hour}, false, 0, returnGrace},
		{"the local marsd started 1 s before the command", status.Silence{For: s, AtLeast: true}, false, 0, 9 * s},
		{"the same, 3 s later", status.Silence{For: 4 * s, AtLeast: true}, false, 3 * s, 9 * s},
		{"the local marsd has started, and cannot connect", status.Silence{For: s, AtLeast: true}, true, 0, returnGrace},
		{"the local marsd started long ago", status.Silence{For: time.Hour, AtLeast: true}, false, 0, returnGrace},
	} {
		if got := answerGrace(c.silence, c.unreachable, c.waited); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
