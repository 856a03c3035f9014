package scrub

import (
	"time"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// survey reads the state of the members of a resource as its primary sees it.
type survey struct {
	links   *symlinktree.Snapshot
	res     symlinktree.Resource
	primary string
	alive   map[string]bool
	// maxDelay is the longest replay delay for which a run waits.
	maxDelay time.Duration
}

func (v survey) state(m string) member.State {
	return member.In(v.links, v.res).Following(v.primary).State(m)
}

// obstacle returns what keeps a member from reaching a barrier of the primary and reading its disk there; "" if nothing
// does.
func (v survey) obstacle(m string) schema.VerifyReason {
	s, r := v.links, v.res
	if m == v.primary {
		return ""
	}
	state := v.state(m)
	switch {
	case !v.alive[m] || !schema.Alive.Of(m).Get(s):
		return schema.ReasonUnreachable
	case state.Has(member.Closed):
		return schema.ReasonDetached
	case state.Disk() != member.Consistent:
		return schema.ReasonInconsistent
	}
	switch kind := state.Replication(); {
	case state.Has(member.Diverged) || schema.IsPrimary.Of(r, m).Get(s) || !schema.OtherLog.Of(r, m).Get(s).IsZero():
		return schema.ReasonSplitBrain
	case kind == history.BeforeGap || kind == history.AfterGap || state.Has(member.MissesUnlogged):
		return schema.ReasonBeforeGap
	case state.Has(member.Paused):
		return schema.ReasonPaused
	case float64(schema.ReplayDelay.Of(r, m).Get(s)) > v.maxDelay.Seconds():
		return schema.ReasonDelayed
	case !state.Allows(member.Vote): // the released reasons have no word for the other defects
		return schema.ReasonInconsistent
	}
	return ""
}

// rival returns a member that has diverged from the primary, or is last known as another primary; "" if there is none.
func (v survey) rival() string {
	h := history.Read(v.links, v.res)
	for _, m := range symlinktree.Members(v.links, v.res) {
		if m != v.primary && (schema.IsPrimary.Of(v.res, m).Get(v.links) || h.Relate(m, v.primary).Kind == history.Diverged) {
			return m
		}
	}
	return ""
}

// scan returns what a member has published about a barrier; zero if nothing.
func (v survey) scan(m string, barrier schema.VerifyToken) schema.VerifyScan {
	if scan := schema.VerifyScanning.Of(v.res, m).Get(v.links); scan.Mark == barrier {
		return scan
	}
	return schema.VerifyScan{}
}

// progress is how far a member has come in a run. Positions end at the barrier, so that later writes do not count.
type progress struct {
	fetched, replayed logfile.Position
	state             schema.ScanState
	read              int64
}

func (v survey) progress(m string, run schema.VerifyRun) progress {
	upToBarrier := func(p logfile.Position) logfile.Position {
		if reached(p, run.At) {
			return run.At
		}
		return p
	}
	fetched := schema.Fetched.Of(v.res, m).Get(v.links)
	replayed := schema.Replay.Of(v.res, m).Get(v.links).Start()
	scan := v.scan(m, run.Mark)
	return progress{upToBarrier(fetched), upToBarrier(replayed), scan.State, scan.Read}
}
