package mutants

// sectorMutants are mistakes in the handling of bad sectors and flipped bits.
var sectorMutants = []Mutant{
	// A primary returns the block of a lagging replica without the later writes.
	{Name: "older-block-served", In: "readrepair.Reader.search", Old: "append(older, ", New: "append(older[:0:0], "},
	// A write beside a bad sector fills the rest of its block with zeroes.
	{Name: "block-not-completed", In: "writeback.Writeback.wholeBlock", Old: "bad.Subtract(logged)", New: "logged[:0:0]"},
	// A snapshot does not get a bad sector from a replica.
	{Name: "snapshot-not-rescued", In: "disk.snapshotDisk.ReadAt", Old: "if err != nil && s.readRepair != nil {", New: "if false {"},
	// A sync does not mark the sectors that its source has lost.
	{Name: "sync-forgets-loss",
		In: "syncer.run.skipBadBlocks", Old: "chunk.MarkBadBlocks(gone, r.only)", New: "chunk.MarkBadBlocks(gone[:0], r.only)"},
	// A backup does not name the blocks that it lacks.
	{Name: "backup-forgets-loss", In: "archiver.round.finish", Old: "h.Lost = img.Lost", New: "h.Lost = nil"},
	// A member that joins a restored resource replays outdated data over its lost sectors.
	{Name: "copy-stays-in-its-log", In: "ops.copying.leaveLog", Old: "c.end.Offset == 0", New: "(OLD || true)"},
	// Lost sectors are not read again when a member returns.
	{Name: "return-heals-nothing", In: "plan.planBadBlocks", Old: "changed || !facts.Pausing", New: "(OLD) && false"},
	// A member that returns by a sync takes over the loss of a sector that it has.
	{Name: "return-drops-last-copy",
		In: "syncer.run.skipBadBlocks", Old: "chunk.MarkBadBlocks(gone, r.only)", New: "chunk.MarkBadBlocks(gone, nil)"},
	// A member that returns by a sync supplies a lost sector that was written meanwhile.
	{Name: "return-keeps-old-sector",
		In: "disk.Chunk.MarkBadBlocks", Old: "differing.changedSectors(untouched)",
		New: "differing.changedSectors(func() extent.Ranges { if differing == nil { return untouched }; return nil }())"},
	// A record that is read back from the log is not checked.
	{Name: "record-not-checked", In: "logrecord.IsSealedWrite", Old: "sum == h.seal", New: "(OLD || true)"},
	// Recovery cuts a damaged end off before it has heard the other members.
	{Name: "cut-before-hearing", In: "replay.recovery.cutLog", Old: "if r.keepsTail {", New: "if false {"},
	// A primary serves although a member has more of its log than its scan has found.
	{Name: "short-scan-counts", In: "plan.decision.needsRecovery", Old: "|| d.scanIsOutdated()", New: ""},
	// A client gets a block that fails its checksum.
	{Name: "read-not-checked", In: "blocksums.Sum.Contradicts", New: "return false"},
	// A resync copies a block that fails its checksum.
	{Name: "source-not-checked", In: "disk.checksums.check", New: "return nil"},
	// A repair by a majority does not keep what it overwrites.
	{Name: "repair-without-undo",
		In: "scrub.repairer.prepare", Old: "r.kept.keep(old.overwrittenBy(data))", New: "if false { OLD }"},
}
