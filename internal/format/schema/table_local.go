package schema

// The directories in the root that peers do not exchange.
var (
	LocalDir  = ofHost("local-H/", directory, marsadm, Local, "requests to marsd of H, its answers and its files")
	ProbeDir  = ofHost("probe-H/", directory, marsd, Local, "what a node of another cluster knows")
	CacheDir  = ofHost("cache-H/", directory, original, Local, "of the original's marsadm; ignored")
	BackupDir = ofKey("backups-TIME/", directory, original, Local, "of the original's marsadm; removed by cron")
)

// Requests of marsadm to the marsd of the same node, and the answers.
var (
	Trigger = ofHost("local-H/trigger", text, marsadm, Request, "publish the time now, nudge every peer, pull from them, and wake all resources")
	Pull    = ofHost("local-H/pull", text, by("update-cluster, join-resource"), Request, "exchange the whole tree with this host")
	Merge   = ofHost("local-H/merge", text, by("merge-cluster"), Request,
		"admit this host and its cluster, as long as the link exists")
	ResyncRequest = ofHostResource("local-H/resync-R", position, by("invalidate"), Request,
		"find out which parts of the closed disk of R can differ from the primary's since this position")
	ResyncAnswer = ofHostResource("local-H/resynced-R", resyncOffer, marsd, 0,
		"the answer: the bytes that H has written since, and all bytes that the resync compares. A TOKEN that ends with `@LOG` "+
			"lets replay begin with that log, which brings the writes of the primary")
	HoldRequest = ofHostResource("local-H/hold-R", text, by("consistent"), Request,
		"a token: keep the disk of R at one log position, as long as the link exists and is touched every 10 seconds")
	HoldAnswer = ofHostResource("local-H/held-R", hold, marsd, 0,
		"the answer: the disk equals that position; not yet; refused; the disk has changed since")
	ProbeRequest = ofHost("local-H/probe", probe, by("merge-cluster, merge-cluster-check"), Request,
		"write into `probe-H` what this node of another cluster knows")
	ProbedUUID     = ofHost("probe-H/uuid", text, marsd, 0, "the identity of its cluster")
	ProbedAddress  = ofHostKey("probe-H/ip-P", text, marsd, 0, "the address of its node P")
	ProbedResource = ofHostResource("probe-H/resource-R", text, marsd, 0, "the size of its resource R")
	ProbeDone      = ofHostKey("probe-H/got-P", text, marsd, 0, "the token of the request: the answer of P is complete")
	ProbeError     = ofHostKey("probe-H/error-P", text, marsd, 0, "why P has not answered")
)

// The requests that replace Trigger in a command about single resources.
var (
	AskRequest  = ofHost("local-H/ask", text, marsadm, Request, "as `trigger`, but wake no resource")
	WakeRequest = ofHostResource("local-H/wake-R", text, marsadm, Request, "check the links and files of R now")
)

// What a node keeps for itself.
var (
	LockFile = single(".marsd.lock", file, marsd, Local,
		"locked by the marsd that runs here. It tells since when other nodes are unreachable, by the monotonic clock, and why the tree cannot "+
			"be written")
	LocalDefaultExport = ofHost("local-H/nbd-default-export", text, marsd, 0,
		"the default export that H has chosen while some nodes could not read `defaults/nbd-default-export`")
	SparseDisk = ofHostResource("local-H/disk-R", file, by("create-resource, join-resource"), 0,
		"the disk of R on H, if the command was given a size")
	TrendFile    = ofHost("local-H/trend", file, marsd, 0, "lag, rates and events of the last days, for `marsadm history`")
	EventsDir    = ofHost("local-H/events", file, marsd, 0, "a directory with the event log ([EVENT-FORMAT](EVENT-FORMAT.md))")
	LinkAgesFile = ofHost("local-H/ages", file, marsd, 0,
		"when the Lamport clock of H passed which stamp, by the monotonic clock; the ages of links follow from it")
	HostLastValidFile = ofHost("local-H/last-valid", file, marsd, 0,
		"JSON: the last valid value and stamp of each broken link of the cluster")
	LastValidFile = ofMember("resource-R/local-H/last-valid", file, marsd, 0, "the same for the links of R")
	AttachFuse    = ofMember("resource-R/local-H/attach-fuse", onOff, by("attach-fuse, detach-fuse"), 0,
		"H provides R as a block device with FUSE whenever it is primary")
	KernelDevice = ofMember("resource-R/local-H/nbd-device", kernelIndex, marsd, 0,
		"/dev/nbdINDEX is the device of R since that boot. A restarted marsd uses this link to find the device on kernels without backend identifiers (before 5.14)")
	MemberFile = ofMember("resource-R/local-H/member", file, marsd, 0,
		"the disk with which H has become a member, and whether `data-H` has come from another node since. A link that was made on H "+
			"counts, also by hand, by the original's `marsadm` or before this file existed; one that only peers have sent does not")
	ResyncFile = ofMember("resource-R/local-H/resync", file, marsd, EndsWithMember,
		"which parts of the disk of H can differ from that of the primary")
	HealedFile = ofMember("resource-R/local-H/healed", file, marsd, EndsWithMember,
		"the parts of the ranges that a scrub has found wrong on H, and that are correct again")
	WrittenFile = ofMember("resource-R/local-H/written", file, marsd, EndsWithMember,
		"in sectors of 512 bytes: in which log or gap each part of the disk was last written. A resync compares what the file cannot tell "+
			"for sure")
	WrittenFineFile = ofMember("resource-R/local-H/written-fine", file, marsd, EndsWithMember,
		"likewise: the dirty bitmap, with the writes that a member may need in a resync. It counts only while `written` says so")
	WrittenSectorsFile = ofMember("resource-R/local-H/written-sectors", file, marsd, EndsWithMember,
		"the same writes by sectors, while the disk is closed ([LOST-FORMAT](LOST-FORMAT.md))")
	SamplesFile = ofMember("resource-R/local-H/disk", file, marsd, 0,
		"in two slots of 2048 bytes: digests of sampled blocks. A disk that does not fit them is not that of H "+
			"([DISK-DETAILS](../reference/DISK-DETAILS.md))")
	EmptyFile = ofMember("resource-R/local-H/empty", file, marsd, EndsWithMember,
		"which blocks of a block device read as zeroes ([EMPTY-FORMAT](EMPTY-FORMAT.md))")
	NewEmptyFile = ofMember("resource-R/local-H/empty-new", file, marsd, EndsWithMember, "the next `empty`, while it is written")
	LineageFile  = ofMember("resource-R/local-H/lineage", file, marsd, EndsWithMember,
		"`v1 start=TS`, then name and lineage of the log that the disk is in, and of later ones. It is ignored if TS is not the stamp of "+
			"`skip-check-H`")
	LogAgesFile = ofMember("resource-R/local-H/ages", file, marsd, EndsWithMember,
		"when the logs reached which position, by the monotonic clock of H; lag and replay delay follow from it")
	_ = other("resource-R/local-H/KEY", text, original, 0, "of debug builds of the original; ignored")
	_ = other("cache-H/KEY", text, original, 0, "of the original's marsadm")
	_ = other("backups-TIME/KEY", text, original, 0, "of the original's marsadm")
)
