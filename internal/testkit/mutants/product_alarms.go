package mutants

// alarmMutants let an outage go unnoticed, or raise a false alarm.
var alarmMutants = []Mutant{
	// Outages do not add up.
	{Name: "alarm-needs-one-outage", In: "notifier.watch.lastExcess", Old: "range periods[:i+1]", New: "range periods[i:i+1]"},
	// A restart that ends before status reports it does not count.
	{Name: "alarm-misses-restarts", In: "notifier.restartWatch.look", New: "return nil"},
	// A node ignores the outages that the others have seen.
	{Name: "alarm-of-one-witness", In: "notifier.outbox.knownOutages", Old: "o.shared", New: "nil"},
	// A restart forgets the outages.
	{Name: "alarm-forgotten", In: "notifier.outbox.load", Old: "o.saved = stored", New: "OLD; o.Outages = nil; o.Lasted = nil"},
	// A node that never gets past its start counts as a sender.
	{Name: "alarm-waits-for-restarts", In: "notifier.Notifier.warmup", New: `return ""`},
	// A resource counts as down only while its primary is unreachable.
	{Name: "alarm-needs-silence", In: "notifier.topic.addWorst", Old: "status.NotServed.Has(condition)", New: "false"},
	// A refused message stays at the head of the queue.
	{Name: "alarm-behind-refusal", In: "notifier.outbox.isRefusal", New: "return false"},
	// The heartbeat continues between the outages.
	{Name: "alarm-keeps-heartbeat", In: "notifier.watch.PausesHeartbeat", New: "return false"},
	// Retry-After is ignored.
	{Name: "alarm-floods-server", In: "notifier.retryAfter", New: "return 0"},
	// After a start, the heartbeat waits for the whole of a long delay.
	{Name: "alarm-by-upgrade", In: "notifier.Notifier.sendsHeartbeat", Old: "n.pingInterval()", New: "n.Delay"},
}
