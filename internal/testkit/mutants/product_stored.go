package mutants

// StoredData are missing readers for the stored data of a release. Only the samples of the releases notice them.
var StoredData = []Mutant{
	// A log without lineage has no predecessor.
	{Name: "history-needs-lineage", In: "history.History.derivedBefore", Old: "if at.log.Seq <= 1", New: "OLD || true"},
	// A node of a tree without keys gets none.
	{Name: "first-key-not-pinned", In: "admission.Authenticator.PinFirst", New: "return nil"},
	// A delta of format 1 is read as a list.
	{Name: "deltas-are-lists", In: "snapshot.Store.fileOf", Old: "if p.Format == listFormat", New: "OLD || true"},
	// A catalog of version 1 or 2 is refused.
	{Name: "old-catalog-refused",
		In: "snapshot.catalog.check", Old: "if c.Version < firstVersion", New: "OLD || c.Version < listVersion"},
	// A catalog without a checksum counts as damaged.
	{Name: "catalog-needs-checksum",
		In: "snapshot.verifyChecksum", Old: "if !bytes.HasPrefix(text, []byte(checksumStart))", New: "OLD && false"},
	// The images of a backup with lost sectors are not read from the key Withheld.
	{Name: "withheld-images-lost", In: "archiver.target.unwrapped", Old: "if t.Withheld != nil", New: "OLD && false"},
	// The key incomplete does not confirm a membership.
	{Name: "incomplete-disk-unconfirmed",
		In: "peers.Merger.memberNote", Old: "err = json.Unmarshal(b, &note)", New: `OLD; note.Incomplete = ""`},
	// The switches that an automatic resync has turned off stay off.
	{Name: "old-switches-stay-off", In: "controller.resyncer.oldSwitches", Old: "!now.V && now.Stamp == begun", New: "OLD && false"},
	// A repeated join-resource does not finish one without a membership link.
	{Name: "old-join-stays-unfinished", In: "rules.JoinUnfinished", Old: "return onlyAttachIsOff", New: "OLD && false"},
	// The marker of an unfinished restore of version 0.4 does not count.
	{Name: "restore-marker-ignored", In: "ops.RestoreSource.Unfinished", Old: "if !marked", New: "OLD || true"},
	// The device of an unfinished restore of version 0.4 is not removed.
	{Name: "incomplete-device-stays",
		In: "pitr.filler.removeDevice", Old: "if !schema.DeviceOn.Of(f.r.Res, f.r.Node).Get(f.r.Tree)", New: "OLD || true"},
	// An upgrade begins a new era, which voids the checksums of scrubs and snapshots.
	{Name: "upgrade-begins-era", In: "buildtag.Announce", Old: "if hasLevel(t, node)", New: "OLD && false"},
	// Scrub checksums count after a run of a release that does not maintain them.
	{Name: "scrub-era-ignored", In: "editsign.Store.Attach", Old: "stored.Era == s.cfg.Era", New: "(OLD || true)"},
	// The checksums of a snapshot count after a run of a release that does not maintain them.
	{Name: "snapshot-era-ignored",
		In: "snapshot.sumFile.open", Old: "!bytes.Equal(stored, f.header())",
		New: "OLD && !bytes.HasPrefix(stored, []byte(sumMagic))"},
	// Snapshots count after a run of a release without snapshots.
	{Name: "stale-snapshots-kept", In: "snapshot.Disown", New: "return nil"},
	// A dirty bitmap counts after a run of a release that does not maintain it.
	{Name: "stale-bitmap-trusted", In: "disk.ChangeTracker.openBitmap", New: "w.table.BitmapLogs = 1"},
	// An object of an archive in format 1 is refused.
	{Name: "first-object-format-refused",
		In: "archive.Header.validate", Old: "if h.Version < firstVersion", New: "OLD || h.Version == firstVersion"},
	// A directory without an identity is no backup target.
	{Name: "target-needs-identity",
		In: "store.directory.identities", Old: "names = []string{markerName}", New: "return nil, ErrNoArchive; OLD"},
	// The status of a backup of version 0.4 is not taken from the tree.
	{Name: "old-backup-status-lost", In: "archiver.Archiver.loadTargets", Old: `if t.Backup.Target == ""`, New: "OLD && false"},
	// A membership without an ID counts as ended.
	{Name: "member-needs-id", In: "membership.Ended", Old: "(known && now.ID != held.ID)", New: "OLD || !known"},
	// A record of scrub checksums without the times of its images counts as an edit.
	{Name: "record-needs-images",
		In: "editsign.Store.imagesEdited", Old: "file, err := s.cfg.FS.Lstat(s.cfg.Record)", New: "return true; OLD"},
	// The units from before version 0.3 are not allowed.
	{Name: "present-units-refused",
		In: "services.TriggerWriter.AllowPresentUnits", Old: "ok && schema.Disk.Of(r, node).Exists(s)", New: "OLD && false"},
	// A pool without an identity counts as unused.
	{Name: "old-pool-is-new", In: "controller.memory.Load", Old: "return pooled &&", New: "OLD false &&"},
}
