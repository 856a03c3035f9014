package autoresync

import (
	"time"

	"mars/cluster/internal/command/rules/poolrules"
)

const (
	// settleTime is how long the position of an outdated copy must not have moved, because the copy first replays the
	// logs that it has.
	settleTime = 3 * time.Second
	// resumeInterval is the time between two attempts to complete or undo an invalidation.
	resumeInterval = 3 * time.Second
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
	sinceResume    time.Duration // since the last attempt to complete or undo an invalidation
	refusalExpired bool          // the reason of the refusal may be gone

	outdated   bool          // the copy lacks writes that are in no log
	standstill time.Duration // for how long its position has not moved

	forked        bool          // a failover has left the replica on a branch that it has to leave
	sinceFork     time.Duration // since this marsd has noticed that
	obstacle      error         // why the rejoin cannot begin
	primarySilent bool
	rejoinPause   time.Duration // the rest of the pause after a failed rejoin

	othersResyncing int // the other resources of this node that resync, or are about to
}

// step is what a pass does.
type step int

const (
	doNothing step = iota
	doResume
	doForgetRefusal
	doResync
	doRejoin
	doPublishObstacle
)

// decide returns the next step for a replica. With doNothing, a positive again is the time after which the answer can
// differ although no link has changed.
func decide(f facts) (next step, again time.Duration) {
	switch {
	case f.last == interrupted && f.sinceResume < resumeInterval:
		return doNothing, resumeInterval - f.sinceResume
	case f.last == interrupted:
		return doResume, 0
	case f.last == refused && f.refusalExpired:
		return doForgetRefusal, 0
	}

	wantsResync := f.outdated && f.last != refused
	settled := f.standstill >= settleTime
	switch {
	case wantsResync && settled && hasTurn(f):
		return doResync, 0
	case f.forked:
		return decideRejoin(f)
	case wantsResync && !settled:
		return doNothing, settleTime - f.standstill
	case wantsResync:
		return doNothing, pollInterval
	}
	return doNothing, 0
}

// hasTurn reports whether this node may begin one more resync of an outdated copy. A rejoin needs no turn.
func hasTurn(f facts) bool { return f.othersResyncing < poolrules.MaxReplacements }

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
