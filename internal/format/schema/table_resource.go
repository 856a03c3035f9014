package schema

import "mars/internal/format/value"

// The directories of a resource.
var (
	ResourceDir          = ofResource("resource-R/", directory, marsadm, 0, "a resource")
	StatusDir            = ofMember("resource-R/actual-H/", directory, marsd, Authored, "the status of R on H")
	TodoDir              = ofMember("resource-R/todo-H/", directory, marsadm, KeptWhilePrimary, "the desired state of R on H")
	ResourceDefaultsDir  = ofResource("resource-R/defaults/", directory, marsadm, 0, "settings of R")
	MemberDefaultsDir    = ofMember("resource-R/defaults-H/", directory, marsadm, 0, "settings of R on H")
	ResourceUserspaceDir = ofResource("resource-R/userspace/", directory, by("set-link"), 0,
		"the history of R; free for administrators")
	MemberLocalDir = ofMember("resource-R/local-H/", directory, marsd, Local, "what H keeps for itself about R")
)

// The resource as a whole.
var (
	Size = ofResource("resource-R/size", layoutSize, by("create-resource, resize"), KeptWhilePrimary,
		"the size of the device, a multiple of 4096. marsd sets it when the device grows, and raises it again if it is smaller than a "+
			"complete replica")
	GrowTo = ofResource("resource-R/grow-to", layoutSize, by("resize"), Ours,
		"members with a complete replica zero their disks up to here; then the primary sets `grown-by-zeroes` and `size`. It counts while "+
			"it is newer than `size`")
	GrownByZeroes = ofResource("resource-R/grown-by-zeroes", byteRange, marsd, Ours,
		"this part of the device began as zeroes, so a complete replica of at least FROM bytes need not copy it. The name sorts before "+
			"`size`, so peers merge it first")
	Primary = ofResource("resource-R/primary", name,
		by("create-resource, primary, secondary, failover, and commands that use these; marsd in a live handover or an automatic failover"),
		Designates|KeptWhilePrimary, "the designated primary")
	MaxNr = ofResource("resource-R/maxnr", count, by("create-resource, log-rotate, cron"), 0,
		"the highest number of a log, also set by the primary. It survives delete-resource until `cron` finds that all nodes know of the "+
			"deletion")
	SyncMode = ofResource("resource-R/sync-mode", syncMode, by("set-sync-mode"), Ours,
		"a FLUSH or FUA waits until so many other members have received all writes before it, at most so long; missing: `async`")
	SyncDurable = ofResource("resource-R/defaults/sync-durable", onUnlessOff, by("set-sync-durable"), Ours,
		"1: the members confirm only writes that are durable on them; since version 0.7, which takes a missing link as off")
	CheckLimits = ofResource("resource-R/defaults/check-limits", text, by("set-check-limits"), Ours,
		"NAME=WARN:CRIT[,...]: the thresholds from which `why` and `check` report R")
	RPO = ofResource("resource-R/defaults/rpo", count, by("set-rpo"), Ours,
		"the RPO target of `marsadm report` in seconds; missing or 0: it follows from other settings; since version 0.8")
	RTO = ofResource("resource-R/defaults/rto", count, by("set-rto"), Ours,
		"the RTO target of `marsadm report` in seconds; missing or 0: there is none; since version 0.8")
	BlockSize = ofResource("resource-R/defaults/block-size", blockSize, by("create-resource, set-block-size"), Ours,
		"the logical block size of the block devices of R. The primary sets it if it is missing, or overridden by `--nbd-block-size`")
	DisabledDigests = ofResource("resource-R/defaults/disabled-digests", mask, by("set-disabled-digests"), 0,
		"for nodes of the original; marsd chooses for itself")
	ResourceDefault = ofResourceKey("resource-R/defaults/KEY", text, by("set-link --force"), 0, "settings of other programs")
	StartUnit       = ofResource("resource-R/systemd-start-unit", text, by("set-systemd-unit"), 0,
		"the unit that starts the services where R is primary")
	StopUnit    = ofResource("resource-R/systemd-stop-unit", text, by("set-systemd-unit"), 0, "the unit that stops them")
	SystemdWant = ofResource("resource-R/systemd-want", name, by("primary, secondary, set-systemd-want"), 0,
		"the host on which the services have to run")
	SystemdTrigger = ofResource("resource-R/systemd-trigger", file, marsd, Local, "wakes systemd of this host")
	LastPrimary    = ofResource("resource-R/userspace/last-primary", name,
		by("create-resource, primary, secondary, failover, and commands that use these; marsd"), 0, "the host that was designated last")
	PrevPrimary = ofResource("resource-R/userspace/prev-primary", name,
		by("primary, secondary, failover, and commands that use these; marsd"), 0, "the host that was designated before")
	UnitStatus = ofMemberKey("resource-R/userspace/systemd-status-CLASS-H", exitCode, by("marsadm on H"), Authored,
		"the result of the last start or stop of the unit on H")
	ResourceUserspace = ofResourceKey("resource-R/userspace/NAME", text, by("set-link"), 0, "free for administrators")
)

// The logs.
var (
	Log = ofLog("resource-R/log-N-ORIGIN", file, marsdAnd("create-resource, log-rotate"), KeptWhileNeeded,
		"a logfile. Members fetch its content; the tree replicates only its tombstone")
	Lineage = ofLog("resource-R/lineage-N-ORIGIN", logLineage, marsd, Ours|Authored,
		"the identity of the log, and what it continues. Only compaction changes it. It stays until `cron` deletes the version "+
			"links of that number")
	Version = ofLog("resource-R/version-N-H", version, marsdAnd("create-resource, join-resource, invalidate"),
		OwnWhileOpen|ProvesLog|Expires|Authored|Orderable,
		"how much H has of log N. The rest of the value follows from `lineage-N-ORIGIN`, for the original and for older releases")
	_ = other("resource-R/given-up-log-N-ORIGIN", file, marsd, Ours|Local,
		"a damaged log of this node that was discarded; you may remove it. An empty one marks the end of a log of which the disk can have "+
			"parts; marsd removes it when a full resync begins")
	_ = other("resource-R/discarded-log-N-ORIGIN,TIME", file, marsd, Ours|Local,
		"a log of a discarded branch, or the records of a log after the fork, moved aside at TIME (UTC). "+
			"`,stale` follows if ORIGIN has given the name to another log. `cron` "+
			"deletes it after `--keep-backup-hours`, marsd when space is low")
	_ = other("resource-R/excess-log-N-ORIGIN,OFFSET", file, marsd, Ours|Local,
		"empty: the log could not be synced. Its part after OFFSET begins the next log, and it is about to be cut there")
)

// The replica of a member.
var (
	Disk = ofMember("resource-R/data-H", text, by("create-resource, join-resource, set-disk"), KeptWhileOpen|Membership|Expires|Authored,
		"the path of the backing disk; the link makes H a member")
	Device = ofMember("resource-R/device-H", bareName, by("create-resource, join-resource, activate-guest"), KeptWhileOpen|Expires,
		"the name of the device; H is a member or a guest")
	DiskSize = ofMember("resource-R/actsize-H", bytes, marsd, Expires|Authored, "the real size of the backing disk")
	Replay   = ofMember("resource-R/replay-H", replay, marsdAnd("create-resource, join-resource, invalidate, set-replay"),
		KeptWhileOpen|OwnWhileOpen|OwnPosition|Expires|Authored|Orderable,
		"the position of the disk of H")
	SkipCheck = ofMember("resource-R/skip-check-H", firstLog, by("join-resource, invalidate, set-replay"), Expires|Authored|Orderable,
		"the replica of H began with this log, at the stamp of the link; `,set-replay` follows if the disk was not copied. For nodes of "+
			"the original: the chain of H may jump to it once")
	SyncStatus = ofMember("resource-R/syncstatus-H", bytes,
		marsdAnd("create-resource, join-resource, invalidate, resize, fake-sync"),
		KeptWhileOpen|OwnPosition|Expires|Authored|Orderable,
		"the disk is synced up to here. It needs no resync if this has reached `size`, or `replica-size` while `grown-by-zeroes` covers the "+
			"rest")
	SyncPos = ofMember("resource-R/syncpos-H", replay, marsd, KeptWhileOpen|Expires|Authored,
		"H is consistent once `replay-H` has passed it")
	SyncSource = ofMember("resource-R/syncsource-H", source, marsd, Ours|Expires|Authored,
		"the host that the unfinished resync of H copies, and the end of its log when it was read last. The resync goes on only while HOST "+
			"has that in its history. H itself: its disk was truncated, and the next resync compares everything")
	Resync = ofMember("resource-R/resync-H", text, marsdAnd("invalidate"), Ours|Expires|Authored,
		"the unfinished resync of H compares only what can differ; the token names the map in `local-H/resync`")
	Faked = ofMember("resource-R/faked-H", faked, marsdAnd("fake-sync, set-replay, resize --keep-content"), Ours|Authored|Orderable,
		"1: the disk of H was declared correct without a comparison. `grown`: so was its part from OFFSET on, when H was primary and the "+
			"device grew with the content of its disk. Until a resync has compared all of it, invalidate compares everything")
	VerifyStatus     = ofMember("resource-R/verifystatus-H", verifyStatus, marsd, Expires|Authored, "the chunks of the last resync")
	PreferredSources = ofMember("resource-R/connect-H", list, by("set-connect-pref-list"), Expires,
		"H fetches logs from the first of these hosts that has as much as H")
	SyncFrom = ofMember("resource-R/syncfrom-H", name, original, Expires,
		"where the original resyncs from; marsd asks the primary")
	ResourceTrafficLimit = ofMemberKey("resource-R/defaults-H/traffic-limit-CLASS", setting, by("set-resource-traffic-limit"), Ours,
		"KiB/s that H sends of R in the class log or sync to all peers together; 0: no limit")
	MemberDefault = ofMemberKey("resource-R/defaults-H/KEY", text, by("set-link --force"), 0, "settings of other programs")
)

// The desired state of a member.
var (
	Attach         = ofMember("resource-R/todo-H/attach", onOff, by("attach, detach"), 0, "H opens its disk")
	Connect        = ofMember("resource-R/todo-H/connect", onOff, by("pause-fetch, resume-fetch"), 0, "H fetches logs")
	AllowReplay    = ofMember("resource-R/todo-H/allow-replay", onOff, by("pause-replay, resume-replay"), 0, "H replays logs")
	AllowSync      = ofMember("resource-R/todo-H/sync", onOff, by("pause-sync, resume-sync"), 0, "H runs the initial sync or a resync if it needs one")
	EmergencyLimit = ofMember("resource-R/todo-H/emergency-limit", percent, by("set-emergency-limit"), 0,
		"R enters emergency mode on H when less than this percentage of the space is left")
	ReplayDelay = ofMember("resource-R/todo-H/replay-delay", setting, by("set-replay-delay"), Ours,
		"H replays what is at least so many seconds old; it fetches the log at once")
	DiskErrorSeen = ofMember("resource-R/todo-H/disk-error-seen", onOff, by("clear-disk-error"), Ours,
		"errors of the disk of H from before the stamp of this link are not shown any more")
	StartAlone = ofMember("resource-R/todo-H/start-alone", onOff, by("primary, failover"), Ours,
		"1: H becomes primary without news of the members that can have been promoted while it was down. It counts if it is newer "+
			"than the start of marsd on H; since version 0.8")
	AcceptLoss = ofMember("resource-R/todo-H/accept-loss", position, by("failover, primary --force"), Ours,
		"once H has replayed up to there, it becomes primary with the logs that it has, and the rest is lost. It counts if it is newer "+
			"than the link `primary` that names H, until H has begun a log. "+
			"The sequence that released versions write counts, too: `connect` off, then "+
			"`primary`, then `last-primary`")
	GiveUp = ofMember("resource-R/todo-H/give-up", position, by("primary --force"), Ours,
		"H may end its damaged log exactly there and lose the rest, or go on with another disk that should have this position")
	_ = other("resource-R/todo-H/exports", text, original, 0, "the guests of the original, joined by `+`")
)

// DesignatedOrLast returns the designated primary, or the last one if the link primary names no host.
func DesignatedOrLast(t Reader, r value.Resource) string {
	if p := Primary.Of(r).Get(t); p != value.NoHost {
		return p
	}
	return LastPrimary.Of(r).Get(t)
}
