package cli

// rpoTerms explains the words of a report to a reader who has no manual.
var rpoTerms = []rpoLine{
	{Label: "resource", Text: "A replicated disk. Applications write to it on one node, the primary. Other members keep copies."},
	{Label: "RPO", Text: "Recovery point objective: how many seconds of writes a failure may cost. It is met if the data at risk " +
		"stayed within that target for the whole period. A flushed write is one that the application has committed."},
	{Label: "data at risk", Text: "The age of the oldest write that the best other copy lacked, as an upper limit. Worst is its " +
		"highest value, and 99 % of the known time stayed within the 99th percentile. Without a usable copy, all data is at risk."},
	{Label: "in target", Text: "The share of the time in which the target was met. It is also missed while no other copy is " +
		"usable, or none has been reachable for longer than the target."},
	{Label: "new resource", Text: "It is not yet protected until its first copy is complete. That time is neither met nor missed."},
	{Label: "unknown", Text: "Time that no primary has recorded, because it was down or its figures have not arrived. It never counts as met."},
	{Label: "no standby", Text: "Time in which no reachable copy was ready to take over."},
	{Label: "site loss", Text: "The data at risk if the whole site of the primary had been lost. It does not change the RPO verdict."},
	{Label: "failover", Text: "Another member becomes primary after a failure. The loss is an estimate, until the old primary " +
		"has returned and measured it."},
	{Label: "RTO", Text: "Recovery time objective: how long an outage may last. It is measured from the failure until the service " +
		"runs again, and passes its health check if it has one."},
	{Label: "drill", Text: "A failover test on a snapshot of a copy, beside production. It stops at the first step that fails."},
	{Label: "verify", Text: "A scrub, which compares all copies. It, the retention and the archive show the state at the time of the report."},
}
