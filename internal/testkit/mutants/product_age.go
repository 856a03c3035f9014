package mutants

// ageMutants are mistakes that show only when a resource gets old.
var ageMutants = []Mutant{
	// The period of an expired point is removed without a merge.
	{Name: "merge-loses-blocks",
		In: "snapshot.merger.copy", Old: "case run[0].file != from.file:", New: "case true || run[0].file != from.file:"},
	// An image on top of another one has no blocks.
	{Name: "image-lacks-changes", In: "snapshot.ChangesBetween", Old: "if err := changes(ctx, older,", New: "return nil; OLD"},
	// Points stay after the retention.
	{Name: "past-never-expires", In: "snapshot.RecoveryWindow.expire", New: "return nil"},
	// cron removes no tombstones.
	{Name: "tombstones-stay", In: "rules.tombstones", Old: "if e.IsDeleted() &&", New: "if false && e.IsDeleted() &&"},
}
