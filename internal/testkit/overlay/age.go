package overlay

// ageMutants are mistakes that show only when a resource gets old.
var ageMutants = []Mutant{
	{"merge-loses-blocks", "the period of an expired point is removed without a merge"},
	{"image-lacks-changes", "an image on top of another one has no blocks"},
	{"past-never-expires", "points stay after the retention"},
	{"tombstones-stay", "cron removes no tombstones"},
}

func agePatches() []Patch {
	active := func(dir, pkg, variable, name string) Patch {
		return Patch{File: dir + pkg + "/mutant_" + variable + ".go",
			New: "package " + pkg + "\n\nimport \"mars/internal/sys/vfs\"\n\nvar " + variable + " = vfs.Mutant == \"" + name + "\"\n"}
	}
	return []Patch{
		active("internal/storage/", "snapshot", "mergeLoses", "merge-loses-blocks"),
		{File: "internal/storage/snapshot/merge.go", Old: "case run[0].file != from.file:", New: "case mergeLoses || run[0].file != from.file:"},
		active("internal/storage/", "snapshot", "neverExpires", "past-never-expires"),
		{File: "internal/storage/snapshot/retention.go", Old: "expire() error {", New: "expire() error { if neverExpires { return nil }"},
		active("internal/storage/", "snapshot", "noChanges", "image-lacks-changes"),
		{File: "internal/storage/snapshot/changes.go", Old: "if err := changes(ctx, older,", New: "if noChanges { return nil }; if err := changes(ctx, older,"},
		active("cluster/internal/command/rules/", "replicarules", "tombstonesStay", "tombstones-stay"),
		{File: "cluster/internal/command/rules/replicarules/cron.go", Old: "if e.IsDeleted() &&", New: "if !tombstonesStay && e.IsDeleted() &&"},
	}
}
