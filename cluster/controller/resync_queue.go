package controller

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"

	"mars/cluster/command/rules"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/space"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// activity is what the replica of a resource does, as far as it concerns the resyncs of other resources.
type activity struct {
	copies bool // an initial sync or a resync runs
	grows  bool // a resync within the budget advances, and its pre-resync snapshot grows
	pauses bool // such a resync has paused, and holds its space
}

// activityOf reads the activity of the replica on this node. A resync that waits for an administrator or for its
// primary, or has stalled, does not grow, so no other one waits for its space.
func activityOf(c *status.Context) activity {
	t, r := c.Tree, c.Resource()
	a := activity{copies: schema.IsSyncing.Of(r, c.Node).Get(t)}
	state := member.Read(t, r, c.Node)
	if !member.SparesSnapshot(t, r, c.Node) || state.Synced() {
		return a
	}
	a.pauses = member.SyncPauses(t, r, c.Node)
	replays := state.Disk() == member.Replaying && schema.IsReplaying.Of(r, c.Node).Get(t)
	stalled := message.Of(r, c.Node).Get(t, message.KeySyncStalled).Text != ""
	stands := a.pauses || stalled || rules.HeldBack(t, r, c.Node) || c.Silent(c.Designated())
	a.grows = (a.copies || replays) && !stands
	return a
}

// resyncTurn is the place of an outdated copy among the resyncs of its node. The amounts are upper bounds, in bytes.
type resyncTurn struct {
	needs   int64 // of its pre-resync snapshot
	first   bool  // no other copy is before it in the queue
	copying int   // the other resources that resync, or are about to
	growing int   // the resyncs within the budget that advance
	claimed int64 // what those need
	largest int64 // the highest of these claims
	paused  int   // those that wait for space
	room    space.ResyncRoom
}

// hasCome reports whether the copy may begin its resync. Its amount can be far too high, so it delays the copy only
// while another resync advances.
func (t resyncTurn) hasCome() bool {
	switch {
	case !t.first || t.copying >= rules.MaxReplacements:
		return false
	case t.needs <= t.left():
		return true
	case t.growing > 0:
		return false
	}
	// Where paused resyncs have left hardly anything, the copy would only become inconsistent, and pause, too.
	return t.paused == 0 || t.room.Left > t.room.Limit/4
}

// left returns the space that remains when the advancing resyncs have taken all that they need. The largest of them
// cannot take the part that the budget keeps for the others, however much it claims.
func (t resyncTurn) left() int64 {
	return max(0, t.room.Left-t.claimed, t.room.Whole-t.claimed, t.room.Beside-(t.claimed-t.largest))
}

// queue orders the automatic resyncs of a node, the smallest first. It is rebuilt from the links after a restart.
type queue struct {
	waiting map[symlinktree.Resource]int64    // with what they need
	started map[symlinktree.Resource]int64    // likewise
	busy    map[symlinktree.Resource]bool     // a step has been chosen, and has not ended
	active  map[symlinktree.Resource]activity // as of the last poll, and of the steps since
}

func newQueue() *queue {
	return &queue{
		waiting: make(map[symlinktree.Resource]int64),
		started: make(map[symlinktree.Resource]int64),
		busy:    make(map[symlinktree.Resource]bool),
		active:  make(map[symlinktree.Resource]activity),
	}
}

// wait keeps a copy in the queue, and returns its turn.
func (q *queue) wait(r symlinktree.Resource, needs int64, room space.ResyncRoom) resyncTurn {
	q.waiting[r] = needs
	first := slices.MinFunc(slices.Collect(maps.Keys(q.waiting)), func(a, b symlinktree.Resource) int {
		return cmp.Or(cmp.Compare(q.waiting[a], q.waiting[b]), cmp.Compare(a, b))
	})
	t := resyncTurn{needs: needs, first: first == r, room: room}

	others := maps.Clone(q.active)
	for other := range q.busy {
		others[other] = activity{copies: true, grows: q.started[other] > 0}
	}
	delete(others, r)
	for other, a := range others {
		if a.copies {
			t.copying++
		}
		if a.pauses {
			t.paused++
		}
		if a.grows {
			t.growing++
			claim := cmp.Or(q.started[other], room.Limit) // unknown after a restart, and for a manual resync
			t.claimed += claim
			t.largest = max(t.largest, claim)
		}
	}
	return t
}

// leave takes a copy out of the queue.
func (q *queue) leave(r symlinktree.Resource) { delete(q.waiting, r) }

// beginStep takes a turn until endStep.
func (q *queue) beginStep(r symlinktree.Resource) {
	q.started[r] = q.waiting[r]
	q.busy[r] = true
	q.leave(r)
}

// endStep gives the turn back, unless the step has started a resync.
func (q *queue) endStep(r symlinktree.Resource, invalidated bool) {
	if invalidated {
		q.active[r] = activity{copies: true, grows: q.started[r] > 0}
	}
	delete(q.busy, r)
}

// refresh takes the activity of each resource that exists.
func (q *queue) refresh(active map[symlinktree.Resource]activity) {
	q.active = active
	isDeleted := func(r symlinktree.Resource, _ int64) bool {
		_, exists := active[r]
		return !exists
	}
	maps.DeleteFunc(q.waiting, isDeleted)
	maps.DeleteFunc(q.started, isDeleted)
}

// publishTurn tells status that the copy waits for the space of other resyncs, or withdraws that.
func (x *resyncer) publishTurn(waits bool, t resyncTurn) {
	link := schema.ResyncQueued.Of(x.res, x.node)
	switch {
	case waits:
		x.logWrite(link.Path, x.Tree.Set(link.To(schema.QueuedResync{Needs: t.needs, Left: rough(t.left())})))
	case link.Exists(x.Tree):
		x.logWrite(link.Path, x.Tree.Delete(link.Path))
	}
}

// rough rounds an amount down to a power of two, because each change of a link costs all members a round.
func rough(bytes int64) int64 { return 1 << bits.Len64(uint64(bytes)) >> 1 }
