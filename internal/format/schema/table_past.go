package schema

// Point-in-time recovery. What a member keeps is set by a link that is not replicated, so no peer can shorten it.
var (
	Retention = ofMember("resource-R/local-H/retention", retention, by("set-retention, leave-resource"), 0,
		"the retention of H: every write for SECONDS, and a daily recovery point for DAYS, in at most BYTES (0: no limit). While the link is "+
			"missing or broken, the last value applies")
	Retained = ofMember("resource-R/actual-H/timeline", timelineState, marsd, Ours,
		"the recovery window of R on H, and why it is shorter than the retention")
	Mark = ofResourceKey("resource-R/mark-NAME", markedPosition, by("mark"), Ours,
		"a named restore point. Members with retention keep that position until `mark --delete` is run on them")
	Rewinding = ofMember("resource-R/actual-H/rewinding", rewindState, marsd, Ours,
		"H rolls R back, or its disk is in the middle of a rollback. As a primary it exports no device meanwhile")
)

// The types of these rows.
var (
	retention      = record(Format{Syntax: "SECONDS,DAYS,BYTES"}, parseRetention)
	timelineState  = record(Format{Syntax: "JSON object", tolerant: true}, parseTimelineState)
	markedPosition = record(Format{Syntax: "TS,POSITION", tolerant: true}, parseMarkedPosition)
	rewindState    = record(Format{Syntax: "`running`, `undoing`, `open` or `stuck`, then `,WHY`", tolerant: true}, parseRewindState)
)

// The files of snapshots.
var (
	SnapshotCatalog = ofMember("resource-R/local-H/snapshots", file, marsd, 0,
		"the snapshots of R on H ([SNAPSHOT-FORMAT](SNAPSHOT-FORMAT.md))")
	_ = other("resource-R/local-H/snapshots-spare", file, marsd, 0, "a second copy of `snapshots`")
	_ = other("resource-R/local-H/snapshots-position", file, marsd, 0, "the log position of the disk to which the snapshots belong")
	_ = other("resource-R/local-H/snapshots-interim", file, marsd, 0, "replaces `snapshots` while that file has the format of a later release")
	_ = other("resource-R/local-H/snapshot-KEY.index", file, marsd, 0, "a part of the index of the saved blocks, beside the files that have them")
	_ = other("resource-R/local-H/snapshot-KEY.old", file, marsd, 0,
		"the blocks that were overwritten after a snapshot, unless `--snapshot-dir` names another place")
	_ = other("resource-R/local-H/snapshot-KEY.new", file, marsd, 0, "the writes to a writable snapshot, likewise")
	_ = other("resource-R/local-H/snapshot-KEY.sum", file, marsd, 0, "the checksums of these writes, likewise")
	_ = other("resource-R/local-H/snapshot-KEY.log", file, marsd, 0, "a part of a log that retention keeps, likewise")
)

// Snapshots and failover tests. Requests are not replicated, so no peer can take or delete a snapshot.
var (
	SnapshotAsk = ofHostKeys("local-H/snapshot-R.TOKEN",
		snapshotRequest, by("snapshot, snapshot-delete, rehearse, bisect, clone"), Request,
		"take or delete a snapshot of R. It counts while it is touched every 10 seconds; "+
			"a temporary snapshot is deleted with it")
	SnapshotReply = ofHostKeys("local-H/snapshotted-R.TOKEN", snapshotAnswer, marsd, 0,
		"the answer. It stays as long as the request, which is carried out only once")
	SnapshotDevice = ofMemberKey("resource-R/local-H/nbd-device-NAME", snapshotIndex, marsd, 0,
		"/dev/nbdINDEX is the device of the snapshot NAME since that boot. The next marsd serves that of a writable snapshot only "+
			"if all its writes were flushed")
	Snapshot = ofMemberKey("resource-R/actual-H/snapshot-NAME", snapshotState, marsd, Ours,
		"the snapshot NAME on H: its position, its space, its device and users, or why it was dropped")
	Rehearsed = ofMember("resource-R/actual-H/rehearsed", rehearsal, by("rehearse"), Ours,
		"when the last failover test on H has ended, how long it took, its exit code, and the position of its snapshot")
)

// The types of these rows.
var (
	snapshotRequest = record(Format{Syntax: "ORDER,NAME, then `,ro` or `,rw`, and for a point in time `,at=MOMENT`"}, parseSnapshotRequest)
	snapshotAnswer  = record(
		Format{Syntax: "`wait`, `taken`, `deleted`, `done`, `exists`, `in-use`, `no` or `ended`, then `,WHY`",
			tolerant: true}, parseSnapshotAnswer)
	snapshotIndex = record(Format{Syntax: "INDEX,BOOT or `flushed,INDEX,BOOT`", tolerant: true}, parseSnapshotIndex)
	snapshotState = record(Format{Syntax: "JSON object", tolerant: true}, parseSnapshotState)
	rehearsal     = record(Format{Syntax: "TS,SECONDS,CODE,POSITION", tolerant: true}, parseRehearsal)
)
