package overlay

// preResyncSnapshotMutants are mistakes about the state that a replica keeps during its sync.
var preResyncSnapshotMutants = []Mutant{
	{"state-not-kept", "invalidate discards a replica without keeping its state"},
	{"sync-saves-nothing", "a full sync overwrites blocks without saving them"},
	{"state-ends-with-copy", "the kept state is released when everything is copied, before replay has passed the sync end"},
	{"state-never-released", "the kept state stays after the sync"},
	{"overwritten-disk-unknown", "after a crash, the disk counts as another one because its samples are overwritten"},
	{"position-not-restored", "a restored replica keeps the position of its sync"},
	{"history-not-restored", "a restored replica keeps the version links of its sync"},
	{"lineage-not-restored", "a restored replica does not know the identity of its log"},
	{"lost-state-offered", "a state that has ended for lack of space is still published as kept"},
	{"kept-links-deleted", "cron deletes the links that relate a kept state to the primary"},
	{"restore-not-flushed", "a restored replica counts as consistent before its disk is flushed"},
	{"restore-not-resumed", "a restore that was cancelled between its links and its cursor stays unfinished"},
	{"restore-keeps-cursor", "a sync continues at its cursor after an interrupted restore has undone its work"},
}

func preResyncSnapshotPatches() []Patch {
	const (
		keeper = "cluster/internal/daemon/preresync/"
		store  = "internal/storage/snapshot/"
		rules  = "cluster/internal/command/rules/replicarules/"
	)
	const selector = "\nimport \"mars/internal/sys/vfs\"\nfunc keptMutant(name string) bool { return vfs.Mutant == name }\n"
	// first runs a statement at the beginning of a function.
	first := func(file, head, mutant, statement string) Patch {
		return Patch{File: file, Old: head, New: head + ` if keptMutant("` + mutant + `") { ` + statement + " };"}
	}
	return []Patch{
		{File: keeper + "keptmutant.go", New: "package preresync" + selector},
		{File: store + "keptmutant.go", New: "package snapshot" + selector},
		{File: rules + "keptmutant.go", New: "package replicarules" + selector},
		first(keeper+"keep.go", "in planning.MemberState, n note) error {", "state-not-kept", "return nil"),
		first(store+"syncsave.go", "ranges iter.Seq2[int64, int64]) error {", "sync-saves-nothing", "return nil"),
		first(keeper+"keeper.go", "superseded(s *symlinktree.Snapshot) bool {", "state-ends-with-copy", "in := k.r.Intent(); return in.Synced >= in.Size"),
		first(keeper+"review.go", "*planning.PreResyncReviewFacts {", "state-never-released", "return nil"),
		first(store+"resync.go", "overwritten(sample blocksample.Sample) bool {", "overwritten-disk-unknown", "return false"),
		first(keeper+"restore.go", "restoreLinks(n note) error {", "position-not-restored", "in := k.r.Intent(); n.at = in.DiskPosition()"),
		first(keeper+"restore.go", "restoreHistory(n note) (err error) {", "history-not-restored", "return nil"),
		first(keeper+"restore.go", "discardSync() error {", "restore-keeps-cursor", "return k.r.Remove(k.r.Path(schema.SamplesFile))"),
		{File: keeper + "restore.go", Old: "	n.Restored = true\n", New: `n.Restored = true; if keptMutant("lineage-not-restored") { n.Lineage = "" };`},
		{File: keeper + "keeper.go", Old: `Ended != "":`, New: `Ended != "" && !keptMutant("lost-state-offered"):`},
		{File: keeper + "keeper.go", Old: "attach.Stamp != k.tried", New: `attach.Stamp != k.tried && !keptMutant("restore-not-resumed")`},
		{File: rules + "maintenance.go", Old: "kept.Restorable() {", New: `kept.Restorable() && !keptMutant("kept-links-deleted") {`},
		{File: store + "preresync.go", Old: "flushErr := disk.Flush()",
			New: `flushErr := func() error { if keptMutant("restore-not-flushed") { return nil }; return disk.Flush() }()`},
	}
}
