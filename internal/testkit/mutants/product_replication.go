package mutants

// replicationMutants are mistakes in the tree, in logs, syncs, membership and clocks.
var replicationMutants = []Mutant{
	// In the merge of two trees the older stamp wins.
	{Name: "older-stamp-wins", In: "symlinktree.Open", Old: "wins: newer", New: "wins: func(a, b Entry) bool { return newer(b, a) }"},
	// A primary keeps the blocks of its recent log that it has sent.
	{Name: "sent-blocks-stay", In: "daemon.servedLog.lend", Old: "loan.Bytes, loan.Return", New: "loan.Bytes, func() {}"},
	// A merge forgets tombstones.
	{Name: "tombstones-lost",
		In: "symlinktree.Open", Old: "wins: newer", New: "wins: func(a, b Entry) bool { return !a.IsDeleted() && newer(a, b) }"},
	// A sync that starts again trusts the name of its source, whatever history the source has now.
	{Name: "sync-source-by-name", In: "resync.Syncer.sourceHas", Old: "!s.r.History().Has(source, now, upTo)", New: "false && OLD"},
	// A rejoin only replays the log of the primary, and does not undo the lost writes.
	{Name: "rejoin-keeps-lost-writes",
		In: "resync.Syncer.regionsToCompare", Old: "s.replayBrings(ctx, p.name, now, m) {",
		New: "OLD m.changes = device.NewDirtyBitmap(m.Size, s.cfg.Sizes.Fine)"},
	// A rejoin relies on replay, although that begins with the newest log of the primary.
	{Name: "rejoin-skips-logs",
		In: "resync.Syncer.regionsToCompare", Old: "s.replayBrings(ctx, p.name, now, m)", New: "(OLD || true)",
		Also: []Edit{
			{In: "resync.Syncer.addOwnWrites", Old: "m.Token = schema.RejoinToken(m.Token, m.Rejoin.First)", New: "if false { OLD }"},
		}},
	// A rejoin does not ask whether the primary has the logs since the fork.
	{Name: "rejoin-logs-unchecked", In: "resync.Syncer.planRejoin", Old: "primary.client, parts); err != nil", New: "OLD && false"},
	// The logs since the fork are deleted while a member has diverged.
	{Name: "rejoin-logs-not-kept", In: "history.History.Needs", Old: "rel.Kind == Diverged &&", New: "false && OLD"},
	// A primary in mode sync takes the mode that was set for its successor.
	{Name: "old-primary-takes-mode", In: "plan.keepPromise", Old: "if mayAnswerFlush(", New: "if false && mayAnswerFlush("},
	// A machine that was installed again is a replica because its peers say so.
	{Name: "peers-tell-membership",
		In: "peers.memberNote.confirms", Old: "return data.Value ==", New: "return true || data.Value =="},
	// A replica that was restored from a snapshot goes on where its peers remember it.
	{Name: "peers-tell-position", In: "peers.Merger.keepPosition", New: "return true"},
	// A primary that was restored from a snapshot serves its old state.
	{Name: "lost-log-ignored", In: "peers.Merger.noticeLostLog", New: "return true"},
	// A member that lacks writes of a lost primary takes over without force.
	{Name: "successor-lacks-writes",
		In: "status.Lacks", Old: "\tcase history.Behind:\n\t\treturn rel.ExtraB, \"\"",
		New: "\tcase history.Behind:\n\t\treturn 0, \"\"; return rel.ExtraB, \"\""},
	// The disk of a primary that was restored is advised although another member has newer data.
	{Name: "old-disk-first",
		In: "status.RestoredBehind", Old: "return ok && has.Pos >= at.Offset", New: "return false && ok && has.Pos >= at.Offset"},
	// A clone of a node is not sent away.
	{Name: "clone-stays", In: "peers.instances.greet", Old: "return l.choose(in.epoch, c)", New: "return instanceAdmitted; OLD"},
	// A disk counts as ready for a larger device without being zeroed.
	{Name: "new-part-not-zeroed", In: "attach.Resizer.Facts", Old: "\tif g.Err != nil {", New: "\tz.Ready = 1 << 62\nOLD",
		Also: []Edit{
			{In: "attach.Resizer.Prepare", Old: "eng.PrepareGrowth(sizes.ZeroTo, zero)", New: "eng.PrepareGrowth(sizes.ZeroTo, zero && false)"},
		}},
	// A disk is not compared with what the node has written.
	{Name: "any-disk", In: "attach.Checker.Check", Old: "if c.Differ == 0 {", New: "if true || c.Differ == 0 {"},
	// A membership that has ended counts when an old tree brings it back.
	{Name: "old-membership-counts",
		In: "peers.memberNote.afterLocal", Old: "\t\treturn memberNote{}\n", New: "\t\treturn note; return memberNote{}\n"},
	// Links get the time of the clock of the node, also if that is slow.
	{Name: "wall-clock-stamps",
		In: "symlinktree.Clock.Now", Old: "c.last = max(stampOf(c.real()), c.last+1)", New: "OLD; c.last = stampOf(c.real())"},
	// The lag is the difference between the Lamport clock and the stamp of a record.
	{Name: "lag-by-stamps", In: "status.Context.WriteAge", Old: "case !measured:", New: "case true || !measured:"},
	// A delayed replica compares the stamp of a record with its clock.
	{Name: "delay-by-stamps",
		In: "worker.logAges.recordAge", Old: "least, most, _ := ages.Age(at)", New: "return a.cfg.Now().Sub(stamp); OLD"},
	// Names of discarded logs are used again, and old copies of them count; the engine still checks each log.
	{Name: "names-identify-logs",
		In: "worker.Worker.facts", Old: "w.logs.StaleFacts(&f, st, w.versions.Lineage)", New: "if false { OLD }",
		Also: []Edit{
			{In: "plan.decision.discard", New: "return false"},
			{In: "plan.decision.unusedLog", New: "return d.NextOwn()"},
		}},
	// As names-identify-logs, and the engine does not check what a log continues.
	{Name: "engine-admits-all",
		In: "lineage.checkBase", Old: "if has.Position == needs.Position && !has",
		New: "if true || has.Position == needs.Position && !has",
		Also: []Edit{
			{In: "worker.Worker.facts", Old: "w.logs.StaleFacts(&f, st, w.versions.Lineage)", New: "if false { OLD }"},
			{In: "plan.decision.discard", New: "return false"},
			{In: "plan.decision.unusedLog", New: "return d.NextOwn()"},
		}},
	// Logs are not synced, so writes are acknowledged before they are durable.
	{Name: "logs-not-synced",
		In:  "vfs.osFile.Datasync",
		New: `name := o.f.Name(); for i := range len(name) - 5 { if name[i:i+5] == "/log-" { return nil } }`},
	// Directories are not synced, so created and renamed files may be lost after a power cut.
	{Name: "dirs-not-synced", In: "vfs.osFS.SyncDir", New: "return nil"},
	// The pages that a full sync has compared stay in the page cache until it overwrites them.
	{Name: "sync-reads-stay-cached",
		In: "syncer.run.comparePieces", Old: "if d.Len >= r.Chunk {", New: "if false && d.Len >= r.Chunk {"},
	// A writeback in several parts leaves out the first one.
	{Name: "first-part-left-out", In: "extent.Memtable.Parts", Old: "start := l.Start;", New: "start := l.Start + window;"},
}
