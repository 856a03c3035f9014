package mutants

// preResyncSnapshotMutants are mistakes about the state that a replica keeps during its sync.
var preResyncSnapshotMutants = []Mutant{
	// invalidate discards a replica without keeping its state.
	{Name: "state-not-kept", In: "resync.PreResyncKeeper.keep", New: "return nil"},
	// A full sync overwrites blocks without saving them.
	{Name: "sync-saves-nothing", In: "snapshot.RecoveryWindow.SaveForSync", New: "return nil"},
	// The kept state is released when everything is copied, before replay has passed the sync end.
	{Name: "state-ends-with-copy", In: "resync.PreResyncKeeper.superseded", New: "in := k.r.MemberState(); return in.Synced >= in.Size"},
	// The kept state stays after the sync.
	{Name: "state-never-released", In: "resync.PreResyncKeeper.reviewFacts", New: "return nil"},
	// After a crash, the disk counts as another one because its samples are overwritten.
	{Name: "overwritten-disk-unknown", In: "snapshot.Store.overwritten", New: "return false"},
	// A restored replica keeps the position of its sync.
	{Name: "position-not-restored", In: "resync.PreResyncKeeper.restoreLinks", New: "in := k.r.MemberState(); n.at = in.DiskPosition()"},
	// A restored replica keeps the version links of its sync.
	{Name: "history-not-restored", In: "resync.PreResyncKeeper.restoreHistory", New: "return nil"},
	// A restored replica does not know the identity of its log.
	{Name: "lineage-not-restored",
		In: "resync.PreResyncKeeper.restoreStep", Old: "\tn.Restored = true\n", New: `n.Restored = true; n.Lineage = "";`},
	// A state that has ended for lack of space is still published as kept.
	{Name: "lost-state-offered", In: "resync.PreResyncKeeper.content", Old: `Ended != "":`, New: `Ended != "" && false:`},
	// cron deletes the links that relate a kept state to the primary.
	{Name: "kept-links-deleted",
		In: "rules.planVersionDelete", Old: "kept.Restorable() {", New: "kept.Restorable() && false {"},
	// A restored replica counts as consistent before its disk is flushed.
	{Name: "restore-not-flushed", In: "snapshot.Restore", Old: "flushErr := disk.Flush()", New: "flushErr := error(nil)"},
	// A restore that was cancelled between its links and its cursor stays unfinished.
	{Name: "restore-not-resumed", In: "resync.PreResyncKeeper.Collect", Old: "attach.Stamp != k.tried", New: "OLD && false"},
	// A sync continues at its cursor after an interrupted restore has undone its work.
	{Name: "restore-keeps-cursor", In: "resync.PreResyncKeeper.discardSync", New: "return k.r.Remove(k.r.Path(schema.SamplesFile))"},
}
