package mutants

// lossMutants are mistakes in what MARS states about the loss and the outage of a failover.
var lossMutants = []Mutant{
	// The heartbeat that another node has stored counts as fresh.
	{Name: "stored-heartbeat-is-contact", In: "peers.unprovenBeats.note", New: "return true"},
	// A node that was cut off takes itself for a witness of the failure.
	{Name: "late-heartbeat-is-witnessed", In: "peers.Set.Silences", Old: "p.unproven.count > 0", New: "false"},
	// A node that reaches no other one takes all of them for dead.
	{Name: "isolation-is-no-doubt", In: "status.Context.LostAllWith", New: "return false"},
	// The last known sync mode counts, although no member was there to learn of a change.
	{Name: "old-mode-is-trusted", In: "rules.Failover.doubtSyncMode", Old: "if isWitnessed {", New: "if true || isWitnessed {"},
	// A member that has lost power still has all that it has confirmed.
	{Name: "page-cache-is-trusted", In: "rules.Failover.doubtSyncMode", Old: "absence == status.WasDown &&", New: "false && OLD"},
	// A primary that was seen to stop has never started again.
	{Name: "old-stop-is-final", In: "status.Context.EstimateLoss", Old: "case e.Unwitnessed:", New: "case e.Unwitnessed && !contact.Ended:"},
	// The time until the administrator reacts counts against the limit of each failover.
	{Name: "all-silence-is-doubt", In: "status.Context.LostAllWith", New: "return true"},
	// No forced failover has an upper limit of its loss.
	{Name: "ordinary-loss-is-unknown", In: "events.describePromotion", Old: "record.Unseen = estimate.Unseen", New: "record.Unseen = -1"},
	// The old primary does not measure the loss.
	{Name: "measurement-is-ignored", In: "events.returns.settle", New: "return true"},
	// The measurement begins at the end of the branch that the successor has continued.
	{Name: "measurement-skips-split-brain", In: "status.Context.MeasureLostWrites", Old: "relation.Common", New: "fork"},
	// A marsd does not make the events that its killed predecessor had in memory.
	{Name: "kill-forgets-failover", In: "events.promotions.resume", New: "return"},
	// The writer of the log that the successor continues counts as the old primary.
	{Name: "last-writer-is-old-primary", In: "events.bypassedPrimary", New: `return ""`},
	// The outage of a failed log begins with the decision for the failover.
	{Name: "detection-is-no-outage", In: "events.promotion.detectionTime", New: "return 0"},
}
