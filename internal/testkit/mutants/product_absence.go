package mutants

// absenceMutants are mistakes in the record that takes the place of the logs of an absent member.
var absenceMutants = []Mutant{
	// The record of changed blocks lacks the last block that it has read from the logs.
	{Name: "record-forgets-block",
		In: "disk.ChangeTracker.addEarlier", Old: "all.addAll(earlier)",
		New: "var last int64; for off, n := range earlier.ranges() { last = (off + n - 1) / earlier.granule }\nearlier.bits[last/8] &^= 1 << (last % 8); OLD"},
	// The logs of an absent member are deleted before the record of their blocks is durable.
	{Name: "record-not-durable", In: "disk.bitmapFile.store", Old: "err = h.Datasync()", New: "if m.Bytes() == 0 { OLD }"},
	// The lost writes of a member keep the logs with the same numbers on the other branch.
	{Name: "needs-by-number", In: "history.NeededLogs.Has", Old: "n.inBranch == nil ||", New: "true || OLD"},
}
