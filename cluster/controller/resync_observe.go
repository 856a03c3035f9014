package controller

import (
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/loss"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// standstill tells since when an outdated copy has had a position.
type standstill struct {
	position string
	since    time.Time
}

// observe collects the facts of the replica, and advances its timers. fork is valid if the facts are forked.
func (x *resyncer) observe(c *status.Context) (f facts, fork loss.Fork) {
	switch {
	case pool.ResyncRefused(c.Tree, x.res, x.node):
		f.last = refused
		isPrimary := schema.IsPrimary.Of(x.res, x.node).Get(c.Tree)
		f.refusalExpired = isPrimary || rules.RetriesResync(c, x.refused, time.Since(x.refusedAt))
	case schema.Resyncing.Of(x.res, x.node).Exists(c.Tree):
		x.observeInterrupted(c, &f)
	default:
		f.outdated = rules.NeedsResync(c)
	}
	x.observeStandstill(c, &f)
	if f.outdated {
		f.hindrance = rules.CheckResync(c)
		f.needs = member.MostChanged(c.Tree, x.res, x.node)
	}
	if f.last != interrupted {
		fork = x.observeFork(c, &f)
	}
	return f, fork
}

func (x *resyncer) observeInterrupted(c *status.Context, f *facts) {
	f.last = interrupted
	f.sinceAttempt = time.Since(x.attempted)
	if !schema.Disk.Of(x.res, x.node).Exists(c.Tree) {
		return
	}
	f.oldSwitches = len(x.oldSwitches()) > 0
	f.discarded = x.isDiscarded()
	f.promoted = x.isPromoted()
	f.detached = x.isDetached()
}

func (x *resyncer) observeStandstill(c *status.Context, f *facts) {
	if !f.outdated {
		x.standstill = standstill{}
		return
	}
	position := schema.Replay.Of(x.res, x.node).Text(c.Tree)
	if x.standstill.since.IsZero() || x.standstill.position != position {
		x.standstill = standstill{position, time.Now()}
	}
	f.standstill = time.Since(x.standstill.since)
}

func (x *resyncer) observeFork(c *status.Context, f *facts) loss.Fork {
	fork, due := x.due(c)
	if !due {
		x.forked = time.Time{}
		x.retry.backoff.Reset()
		return fork
	}
	if x.forked.IsZero() {
		x.forked = time.Now()
	}
	f.forked = true
	f.sinceFork = time.Since(x.forked)
	f.obstacle = x.checkRejoin(c)
	f.primarySilent = c.Silent(fork.Holder)
	rest := x.retry.backoff.Last - time.Since(x.retry.failed)
	if rest > 0 && x.retry.basis == rules.ResyncBasis(c) {
		f.rejoinPause = rest
	}
	return fork
}
