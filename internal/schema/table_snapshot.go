package schema

// The files of snapshots.
var (
	SnapshotCatalog = ofMember("resource-R/local-H/snapshots", file, marsd, 0,
		"the snapshots of R on H ([SNAPSHOT-FORMAT](SNAPSHOT-FORMAT.md))")
	_ = other("resource-R/local-H/snapshots-position", file, marsd, 0, "the log position of the disk to which the snapshots belong")
	_ = other("resource-R/local-H/snapshot-KEY.old", file, marsd, 0,
		"the blocks that were overwritten after a snapshot, unless `--snapshot-dir` names another place")
	_ = other("resource-R/local-H/snapshot-KEY.new", file, marsd, 0, "the writes to a writable snapshot, likewise")
)
