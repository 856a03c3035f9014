package controller

import (
	"strconv"
	"testing"

	"mars/cluster/command/rules"
	"mars/cluster/model/space"
	"mars/symlinktree"
)

// node drives the queue of a controller as the passes of its resources do.
type node struct {
	*resyncController
	t    *testing.T
	room space.ResyncRoom
}

func newResyncNode(t *testing.T) *node {
	n := &node{t: t, room: space.ResyncRoom{Limit: 100, Left: 100}}
	n.resyncController = &resyncController{queue: newQueue(), host: ResyncHost{Room: func() space.ResyncRoom { return n.room }}}
	return n
}

func (n *node) expect(r symlinktree.Resource, needs int64, want step, when string) {
	n.t.Helper()
	if got, _ := n.beginStep(r, &facts{outdated: true, standstill: settleTime, needs: needs}); got != want {
		n.t.Errorf("%s: step %d for %s, want %d", when, got, r, want)
	}
}

// TestTurns: a turn is held from the decision until the resync has ended, and a failed attempt gives it back.
func TestTurns(t *testing.T) {
	n := newResyncNode(t)
	for i := range rules.MaxReplacements {
		n.expect(symlinktree.Resource("r"+strconv.Itoa(i)), 1, doResync, "with a free turn")
	}
	n.expect("s", 1, doNothing, "while the others invalidate")

	n.endStep("r0", false)
	n.expect("s", 1, doResync, "after a failure")

	n.endStep("s", true)
	n.expect("t", 1, doNothing, "before the resync of s is published")

	n.queue.refresh(map[symlinktree.Resource]activity{"s": {copies: true}, "t": {}})
	n.expect("t", 1, doNothing, "during the resync of s")

	n.queue.refresh(map[symlinktree.Resource]activity{"s": {}, "t": {}})
	n.expect("t", 1, doResync, "after the resync of s")
}

// TestQueue: the amounts order the resyncs, but keep none from starting.
func TestQueue(t *testing.T) {
	n := newResyncNode(t)
	n.expect("huge", 500, doResync, "the first one, although it may not fit")
	n.endStep("huge", true)
	n.expect("large", 90, doNothing, "beside one that may take everything")
	n.expect("small", 40, doNothing, "likewise")

	n.room.Left = 50
	n.queue.refresh(map[symlinktree.Resource]activity{"huge": {pauses: true}, "large": {}, "small": {}})
	n.expect("large", 90, doNothing, "behind a smaller one")
	n.expect("small", 40, doResync, "beside a paused one")
	n.endStep("small", true)
	n.expect("large", 90, doNothing, "beside one that advances")

	n.room.Left = 1
	n.queue.refresh(map[symlinktree.Resource]activity{"huge": {pauses: true}, "large": {}, "small": {pauses: true}})
	n.expect("large", 90, doNothing, "when paused ones hold all space")

	n.room.Left = 50
	n.queue.refresh(map[symlinktree.Resource]activity{"huge": {pauses: true}, "large": {}, "small": {}})
	n.expect("large", 90, doResync, "as the first one beside a paused one")
}

func TestHinderedCopyBlocksNobody(t *testing.T) {
	n := newResyncNode(t)
	n.queue.wait("paused", 1, n.room)
	n.beginStep("paused", &facts{outdated: true, standstill: settleTime, needs: 1, hindrance: errOverruled})
	n.expect("other", 2, doResync, "behind a copy that has been paused")
}

func TestSmallResyncPassesHugeOne(t *testing.T) {
	n := newResyncNode(t)
	n.room.Beside = 50
	n.expect("huge", 500, doResync, "the first one")
	n.endStep("huge", true)
	n.expect("large", 90, doNothing, "beyond the part that the huge one cannot take")
	n.expect("small", 40, doResync, "within that part")
}

func TestSmallResyncPassesTwoPausedOnes(t *testing.T) {
	n := newResyncNode(t)
	n.room = space.ResyncUse{Free: 100, Resyncs: []int64{200, 100}}.Room()
	n.queue.refresh(map[symlinktree.Resource]activity{"huge1": {pauses: true}, "huge2": {pauses: true}})
	n.expect("large", 51, doNothing, "beyond half of the rest")
	n.expect("small", 50, doResync, "within half of the rest")
}
