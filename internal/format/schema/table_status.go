package schema

// The status of a member.
var (
	IsAttached   = ofMember("resource-R/actual-H/is-attached", boolean, marsd, 0, "the disk is open")
	IsPrimary    = ofMember("resource-R/actual-H/is-primary", boolean, marsd, Designates, "H is the actual primary")
	IsReplaying  = ofMember("resource-R/actual-H/is-replaying", boolean, marsd, 0, "replay runs")
	IsCopying    = ofMember("resource-R/actual-H/is-copying", boolean, marsd, 0, "fetch runs")
	IsSyncing    = ofMember("resource-R/actual-H/is-syncing", boolean, marsd, 0, "the initial sync or a resync runs")
	IsEmergency  = ofMember("resource-R/actual-H/is-emergency", boolean, marsd, 0, "logging has stopped for lack of space")
	HasEmergency = ofMember("resource-R/actual-H/has-emergency", boolean, marsd, 0, "logging has to stop for lack of space")
	KnownOrder   = ofMember("resource-R/actual-H/known-order", stamp, marsd, Ours,
		"the stamp of the link `primary` that H follows; no older one makes H primary any more")
	Fetched = ofMember("resource-R/actual-H/fetched", position, marsd, Ours,
		"the end of the logs that H has without a gap after the one that it replays")
	Lagging = ofMember("resource-R/actual-H/lagging", jsonType[LaggingMembers]("JSON object"), marsd, Ours,
		"for each member that is more than two seconds behind the primary H: the time of the oldest write that it lacks; since version 0.8")
	ReplayCode   = ofMember("resource-R/actual-H/replay-code", replayCode, marsd, 0, "0 running, 1 finished, 2 incomplete, < 0 -errno")
	ReplayPaused = ofMember("resource-R/actual-H/replay-paused", stampOrZero, marsd, Ours,
		"the stamp of the link `allow-replay` that has stopped replay; the disk of H equals one log position and stays there")
	DiskClosed = ofMember("resource-R/actual-H/disk-closed", stamp, marsd, Ours,
		"the stamp of the last link `attach` with the value 0 that H has followed: the disk is closed, and stays so until that link "+
			"changes; since version 0.8")
	ReplicaSize = ofMember("resource-R/actual-H/replica-size", layoutSize, marsd, Ours,
		"the largest size with which H has opened its disk, durable before H writes there. It is ignored if it is older than "+
			"`skip-check-H`, or after an older release has run on H")
	DiskError = ofMember("resource-R/actual-H/disk-error", errno, marsd, 0, "the error of the disk")
	LogError  = ofMember("resource-R/actual-H/if-state", errno, marsd, 0, "the error of the log")
	LogDamage = ofMember("resource-R/actual-H/log-damage", damage, marsd, Ours,
		"H cannot recover its log beyond POSITION; BYTES of log follow")
	LogRecovered = ofMember("resource-R/actual-H/log-recovered", boolean, marsd, Ours,
		"0 while H does not know the real end of its logs")
	OtherLog = ofMember("resource-R/actual-H/other-log", logName, marsd, Ours,
		"the copy of LOG on H is another log than its writer has under this name: a split brain")
	Unconfirmed = ofMember("resource-R/actual-H/unconfirmed", boolean, marsd, Ours,
		"1: the disk of H is not known to be what other nodes remember of it, and is not used")
	RestoredAt = ofMember("resource-R/actual-H/restored-at", position, marsd, Ours,
		"H was restored from a snapshot as a primary, and has its data up to POSITION; only while `unconfirmed` is 1")
	DiskDiffers = ofMember("resource-R/actual-H/disk-differs", difference, marsd, Ours,
		"H does not use its disk, because so many of the sampled places are not what H has written up to POSITION")
	SyncModeInForce = ofMember("resource-R/actual-H/sync-mode", syncMode, marsd, Ours,
		"the mode in force on H; only if R has a `sync-mode`")
	ConfirmsDurably = ofMember("resource-R/actual-H/sync-durable", onOff, marsd, Ours,
		"1: H confirms only writes that are durable on it; missing if it has never done so; since version 0.7")
	SyncDegraded = ofMember("resource-R/actual-H/sync-degraded", since, marsd, Ours,
		"since when a FLUSH has confirmed what fewer members have than the mode asks for: they were too slow (near), or have not caught "+
			"up since H became primary or the mode changed")
	SyncMembers = ofMember("resource-R/actual-H/sync-members", list, marsd, Ours,
		"the members when `sync-degraded` was last 0: no confirmed write depends on another host; since version 0.5")
	SyncPromise = ofMember("resource-R/local-H/sync-promise", jsonType[Promise]("JSON object"), marsd, EndsWithMember,
		"the last mode `sync` of H as primary, which it keeps when another member is designated; since version 0.5")
	SyncWaiting = ofMember("resource-R/actual-H/sync-waiting", count, marsd, Ours, "requests that wait for members")
	Batching    = ofMember("resource-R/actual-H/batching", boolean, marsd, Ours,
		"H batches the writeback and the progress links of a steady trickle of writes; since version 0.7")
	OpsRate    = ofMemberKey("resource-R/actual-H/ops-CLASS_rate", count, marsd, 0, "operations per second of replay, file, sync or if")
	AmountRate = ofMemberKey("resource-R/actual-H/amount-CLASS_rate", throughput, marsd, 0,
		"throughput of replay, file, sync or if; ours: write, which is if without reads")
	Message = ofMemberKey("resource-R/actual-H/msg-KEY", message, marsd, 0,
		"a message of H about R; KEY begins with inf-, wrn- or err-")
	Reason = ofMemberKey("resource-R/actual-H/reason-KEY", text, marsd, Ours,
		"for programs: the two stamps of `msg-KEY`, then the code and the arguments of its reason")
	_ = other("resource-R/actual-H/prosumer-on", text, original, 0, "of other branches of the original; ignored")
	_ = other("resource-R/actual-H/logfile-KEY", text, original, 0, "of other branches of the original; ignored")
)

// The device of a member.
var (
	DeviceOn = ofMember("resource-R/actual-H/if-on", boolean, marsdAnd("create-resource, join-resource, activate-guest"), 0,
		"the device is present")
	DeviceSize  = ofMember("resource-R/actual-H/device-size", bytes, marsd, Ours, "the present size of the device")
	OpenCount   = ofMember("resource-R/actual-H/open-count", count, marsd, 0, "clients of the device")
	InFlight    = ofMember("resource-R/actual-H/if-flying", count, marsd, 0, "requests under way")
	SlowRequest = ofMember("resource-R/actual-H/if-completion-stamp", stamp, marsd, 0,
		"since when the oldest request has no answer, by the wall clock; missing while none takes long. The original writes its last "+
			"completion")
	Socket = ofMember("resource-R/actual-H/nbd-socket", text, marsd, Ours,
		"the path of the unix socket of the device, which exists while `if-on` is 1")
	BlockDevice = ofMember("resource-R/actual-H/block-device", textOrNone, marsd, Ours,
		"the path of the block device: `/dev/mars/r0`")
	DeviceUsers = ofMember("resource-R/actual-H/device-users", textOrNone, marsd, Ours,
		"the users of the block device in at most 204 bytes: `mounted on /srv (ext4)`. Two phrases are fixed: `swap area` comes first, "+
			"and `closed, but the kernel still writes` stands alone")
	DevicePause = ofMember("resource-R/actual-H/device-pause", seconds, marsd, Ours,
		"how long users of the block device last waited for a marsd that restarted or dropped its connections")
)

// Promise is the value of SyncPromise.
type Promise struct {
	Members int   `json:"members"`
	Ended   int64 `json:"ended,omitempty"` // stamp of the link sync-mode that has replaced it; 0: none has
}
