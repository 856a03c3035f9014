package controller

import "time"

const (
	// settleTime is how long the position of an outdated copy must not have moved, because the copy first replays the
	// logs that it has.
	settleTime = 3 * time.Second
	// completeInterval is the time between two attempts to complete an invalidation.
	completeInterval = 3 * time.Second
	// obstacleGrace is how long the obstacle of a rejoin stays unpublished. A starting marsd first opens its disk, and
	// recovers its log.
	obstacleGrace = 3 * time.Second
)

// invalidation is the state of the last invalidation that marsd has begun by itself.
type invalidation int

const (
	finished    invalidation = iota // or there was none
	interrupted                     // it has failed, or marsd has exited meanwhile
	refused                         // marsd has undone it, because it would have lost data
)

// facts is all that decide knows about the replica of one resource on this node.
type facts struct {
	last           invalidation
	refusalExpired bool // the reason of the refusal may be gone

	// About an interrupted invalidation.
	oldSwitches  bool          // a marsd before 0.7 has turned switches off for it
	discarded    bool          // the replica is no longer intact
	promoted     bool          // the replica is to become primary
	detached     bool          // by an administrator
	sinceAttempt time.Duration // since the last attempt to complete it

	outdated   bool          // the copy lacks writes that are in no log
	standstill time.Duration // for how long its position has not moved
	hindrance  error         // why its resync is left to the administrator
	needs      int64         // the most bytes that its resync can overwrite
	turn       resyncTurn    // valid if the copy queues

	forked        bool          // a failover has left the replica on a branch that it has to leave
	sinceFork     time.Duration // since this marsd has noticed that
	obstacle      error         // why the rejoin cannot begin
	primarySilent bool
	rejoinPause   time.Duration // the rest of the pause after a failed rejoin
}

// queues reports whether only its turn can keep the copy from its resync.
func (f facts) queues() bool {
	return f.outdated && f.last == finished && f.standstill >= settleTime && f.hindrance == nil
}

// step is what a pass does.
type step int

const (
	doNothing step = iota
	doRestoreSwitches
	doOpen
	doComplete
	doResync
	doReportHindrance
	doRejoin
	doPublishObstacle
)

// decide returns the next step for a replica. With doNothing, a positive again is the time after which the answer can
// differ although no link has changed.
func decide(f facts) (next step, again time.Duration) {
	switch {
	case f.last == interrupted:
		return decideInterrupted(f)
	case f.last == refused && f.refusalExpired:
		return doOpen, 0
	case f.queues() && f.turn.hasCome():
		return doResync, 0
	case f.forked: // a rejoin needs no turn, because its pre-resync snapshot gives its space back
		return decideRejoin(f)
	case !f.outdated || f.last == refused:
		return doNothing, 0
	case f.standstill < settleTime:
		return doNothing, settleTime - f.standstill
	case f.hindrance != nil:
		return doReportHindrance, 0
	}
	return doNothing, pollInterval
}

// decideInterrupted completes an invalidation that has discarded the replica, and undoes any other.
func decideInterrupted(f facts) (next step, again time.Duration) {
	switch {
	case f.oldSwitches:
		return doRestoreSwitches, 0
	case f.promoted || !f.discarded:
		return doOpen, 0
	case f.detached:
		return doNothing, pollInterval
	case f.sinceAttempt < completeInterval:
		return doNothing, completeInterval - f.sinceAttempt
	}
	return doComplete, 0
}

func decideRejoin(f facts) (next step, again time.Duration) {
	switch {
	case f.obstacle != nil && f.sinceFork < obstacleGrace:
		return doNothing, obstacleGrace - f.sinceFork
	case f.obstacle != nil:
		return doPublishObstacle, 0
	case f.rejoinPause > 0:
		return doNothing, min(f.rejoinPause, pollInterval)
	case f.primarySilent:
		return doNothing, pollInterval
	}
	return doRejoin, 0
}
