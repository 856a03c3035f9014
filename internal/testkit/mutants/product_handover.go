package mutants

// handoverMutants are mistakes about handovers and the right to write.
var handoverMutants = []Mutant{
	// A live handover ignores the verdicts of verify.
	{Name: "wrong-copy-serves", In: "rules.checkOpenDevices", Old: "ontent(t, r, to); err != nil", New: "OLD && false"},
	// A live handover ignores an opener that cannot reach the next primary.
	{Name: "openers-not-asked", In: "rules.checkOpenDevices", Old: "o.State.Unreached", New: "OLD && false"},
	// The primary gives the right to write away without claiming its device.
	{Name: "count-proves-unused", In: "diskless.Part.claim", Old: "return p.Devices.Claim(ctx)", New: "return nil; OLD"},
	// The first write of a migration with an owner takes the right from its source.
	{Name: "guest-takes-right", In: "forward.rights.next", Old: `order.Owner == ""`, New: "OLD || true"},
	// A migration from the device of the primary ends only with a write.
	{Name: "idle-guest-stays", In: "forward.rights.sourceEnded", Old: "(c.local || r.unused)", New: "OLD && false"},
	// A migration continues after a reboot of its target.
	{Name: "migration-outlasts-boot", In: "plan.remotePlanner.attachmentEnds", Old: "p.Own.Rebooted", New: "OLD && false"},
}
