package mutants

// autoMutants break the invariants of automatic failover, in the order of docs/internals/design/auto-failover.md.
var autoMutants = []Mutant{
	// The lease lasts twice as long as the promise.
	{Name: "lease-too-long",
		In: "autorole.Part.holderRules", Old: "Add(failover.WithMargin(limits.After))", New: "OLD; end = end.Add(limits.After)"},
	// A write begins however far a standby lags.
	{Name: "loss-unbounded", In: "fencing.Enforcer.withinBound", Old: "<= r.MaxLoss", New: "OLD || true"},
	// A FLUSH in mode sync waits for no standby.
	{Name: "flush-unconfirmed", In: "fencing.Rules.confirms", Old: "(!r.Sync", New: "OLD || true"},
	// The holder ignores a silent standby before the voters have dropped it.
	{Name: "drop-without-voters",
		In: "autorole.Part.holderRules", Old: "enrolled := p.enrolled()",
		New: "OLD; if len(p.outcome.Excluded) > 0 { enrolled = nil }"},
	// A member takes over although it is no standby.
	{Name: "any-member-claims",
		In: "plan.succeed", Old: "schema.Standby{Node: f.Node, Instance: f.Instance})", New: "OLD || true"},
	// A standby still counts after a power cut.
	{Name: "standby-outlasts-boot",
		In: "plan.succeed", Old: "schema.Standby{Node: f.Node, Instance: f.Instance})",
		New: "OLD || slices.Contains(failover.StandbyNames(old.Standbys), f.Node)"},
	// A started marsd serves before the voters have answered.
	{Name: "start-without-voters", In: "autorole.Part.preview", Old: "o.status.NoQuorum = g.failed", New: "OLD; o.permitted = true",
		Also: []Edit{
			{In: "plan.awaitsNews", Old: "len(unheard) > 0 && !needsLease(d)", New: "OLD && false"},
		}},
	// Emergency mode begins before the standbys are dropped.
	{Name: "bypass-keeps-standbys", In: "plan.transitionByRecord", Old: "d.Needs.Alone && !facts.Alone", New: "OLD && false"},
	// A rejoin discards the lost writes without saving them.
	{Name: "tail-not-saved", In: "controller.resyncer.saveLost", Old: "if log.Size <= part.From", New: "OLD || true"},
	// Mode sync drops a standby that makes progress.
	{Name: "lag-drops-standby", In: "plan.RecordFacts.whyBehind", Old: "m.Standstill > limit", New: "OLD || true"},
	// Only complete frames count as progress.
	{Name: "frames-hide-progress", In: "autorole.Part.memberFacts", Old: "report.Arriving != notes.arriving", New: "OLD && false"},
	// Mode sync continues alone as soon as a standby stops.
	{Name: "restart-ends-sync", In: "plan.RecordFacts.mayReturn", Old: "return away && brief", New: "OLD && false"},
	// A mark waits for no standby.
	{Name: "mark-unconfirmed", In: "fencing.Enforcer.AwaitConfirmed", Old: "if allowed", New: "OLD || true"},
	// A standby that has lagged waits like one that has failed.
	{Name: "lag-delays-enrolment",
		In: "plan.RecordPlan.HasFailed", Old: "== standsStill", New: `OLD || p.Excluded[node] == "it lags too much"`},
	// The holder keeps a standby that the voters could not elect.
	{Name: "waits-without-witness", In: "plan.RecordFacts.exclusion", Old: "case f.waitsInVain()", New: "OLD && false"},
	// Without the witness, a holder with a failed disk enrols no standby.
	{Name: "failed-disk-stays-alone",
		In: "plan.RecordFacts.waitsInVain", Old: "f.Failed || f.DiskFails", New: "OLD; needsSuccessor = false"},
	// A primary whose machine shuts down just falls silent.
	{Name: "shutdown-ignored", In: "autorole.Service.BeginStop", Old: "kind = shuttingDown", New: "OLD; kind = notStopping"},
	// A stopping primary does not send the rest of its log.
	{Name: "stop-keeps-log", In: "plan.RecordFacts.sendsLog", Old: "f.Stop.Closing >= limit", New: "OLD || true"},
	// A standby that lacks flushed writes takes over during a reboot.
	{Name: "reboot-not-awaited", In: "plan.RecordFacts.AwaitsReboot", Old: "holder.Unsent && !hasAll", New: "OLD && false"},
	// An election is repeated while its votes are being written.
	{Name: "election-ignores-syncs", In: "raftstore.voter.awaitsVotes", Old: "if v.electionBegan.IsZero()", New: "OLD || true"},
}
