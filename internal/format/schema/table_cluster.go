package schema

// The directories in the root.
var (
	AddressDir      = single("ips/", directory, marsadm, 0, "the nodes and their addresses")
	DefaultsDir     = single("defaults/", directory, marsadm, 0, "settings of all nodes")
	HostDefaultsDir = ofHost("defaults-H/", directory, marsadm, 0, "settings of H")
	HostStatusDir   = ofHost("actual-H/", directory, marsd, Authored, "the status of H")
	OrdersDir       = single("todo-global/", directory, marsadm, 0, "requests to all nodes")
	UserspaceDir    = single("userspace/", directory, by("set-link"), 0, "free for administrators")
	_               = other("lost+found/", directory, original, Local, "belongs to the file system")
)

// Membership and settings of the cluster.
var (
	UUID = single("uuid", uuid, by("create-cluster, join-cluster, merge-cluster"), KeepsName,
		"the identity of the cluster; `(any)` while the node joins. Trees of different clusters are never mixed")
	Address = ofHost("ips/ip-H", address, by("create-cluster, join-cluster, lowlevel-set-host-ip"), KeptWhileOpen,
		"H is a node of the cluster, reachable there. marsd adds the address of a node that joins")
	MergedUUID = ofKey("todo-global/uuid-UUID", text, by("merge-cluster"), Ours,
		"the cluster UUID became part of this one, and its nodes are admitted")
	SystemdGlobalTrigger = single("todo-global/systemd-global-trigger", text, marsadm, 0,
		"the templates of units have to be read again")
	OldDeleted = ofHost("todo-global/deleted-H", text, by("leave-cluster"), 0,
		"its tombstone tells that H has left the cluster cleanly; a value is of old versions, and ignored")
	OldDelete       = ofKey("todo-global/delete-KEY", text, original, 0, "of old versions; ignored, removed by cron")
	NetCompressions = single("defaults/enabled-net-compressions", mask, by("set-global-enabled-net-compressions"), 0,
		"compressions of log and resync traffic: marsd compresses if the bit of LZ4 is set or the link is missing")
	LogCompressions = single("defaults/enabled-log-compressions", mask, by("set-global-enabled-log-compressions"), 0,
		"for nodes of the original; marsd chooses for itself")
	DisabledLogDigests = single("defaults/disabled-log-digests", mask, by("set-global-disabled-log-digests"), 0,
		"for nodes of the original; marsd chooses for itself")
	DisabledNetDigests = single("defaults/disabled-net-digests", mask, by("set-global-disabled-net-digests"), 0,
		"for nodes of the original; marsd chooses for itself")
	DefaultExport = single("defaults/nbd-default-export", name, by("set-global-nbd-default-export"), Ours,
		"the resource for clients of `--nbd-tcp` that name no export. marsd sets it when the first such client comes and the cluster has "+
			"exactly one resource. It stays when the resource is deleted; nodes that do not serve the resource refuse such clients")
	Default   = ofKey("defaults/KEY", text, by("set-link --force"), 0, "settings of other programs")
	SyncLimit = ofHost("defaults-H/sync-limit", setting, by("create-cluster, join-cluster, set-global-sync-limit-value"), 0,
		"how many initial syncs and resyncs H runs at a time; 0: no limit")
	SyncOrder = ofHost("defaults-H/sync-pref-list", list, by("create-cluster, join-cluster"), 0,
		"the resources that H resyncs first, or `(none)`")
	TrafficLimit = ofHostKey("defaults-H/traffic-limit-CLASS", setting, by("set-traffic-limit"), Ours,
		"KiB/s that H sends of the class log, sync or tree to each peer; 0: no limit")
	PeerTrafficLimit = ofHostKeys("defaults-H/traffic-limit-CLASS-P", setting, by("set-traffic-limit"), Ours,
		"replaces that limit for the peer P")
	Userspace = ofKey("userspace/NAME", text, by("set-link"), 0,
		"free for administrators; the regular file `systemd-trigger` stays local")
)

// The status of a node.
var (
	Time  = ofHost("actual-H/time", stamp, marsd, 0, "the Lamport time of H: its heartbeat, each second and on request")
	Heard = ofHost("actual-H/heard", stamp, marsd, Ours,
		"H has heard all other hosts since then, and knows what was deleted before; `cron` keeps younger tombstones. Written at the start "+
			"and on request, a minute apart")
	Answered = ofHost("actual-H/answered", stamp, marsd, Ours,
		"when H began to read its tree for its last answer to a request for changes. A node that has this link and a newer `time` has all "+
			"that was written on H before")
	NewestEvent = ofHost("actual-H/events", stamp, marsd, Ours,
		"the number of the newest entry of H in the event log. Nodes that lack it copy the events of H")
	Alive              = ofHost("actual-H/alive", boolean, marsd, 0, "whether marsd runs; it stays 1 during `marsd reload`")
	TreeVersion        = ofHost("actual-H/tree", release, marsd, 0, "the version of this schema: `0.1`")
	Features           = ofHost("actual-H/features", features, marsd, 0, "what H can do")
	Usable             = ofHost("actual-H/usable", features, marsd, 0, "what H can use")
	DefaultExportInUse = ofHost("actual-H/nbd-default-export", name, marsd, Ours,
		"the default export that H uses. marsd writes `defaults/nbd-default-export` only while no node uses another one")
	Secrets = ofHost("actual-H/secrets", list, marsd, Ours,
		"fingerprints of the cluster secrets that H uses, the presented one first; two during `marsadm rotate-secret`")
	Buildtag = ofHost("actual-H/buildtag", text, marsd, 0,
		"the software of H: `marsd-userspace[v0.3.0]`, with no digit directly before `(` or at the end. Older releases all write "+
			"`marsd-userspace-v0.1.x`")
	Capability = ofHost("actual-H/capability", jsonType[Capable]("JSON object"), marsd, Ours,
		"`level` is one number for all features of a release: 6 for version 0.6, 7 for 0.7, 8 for 0.8. It is valid while `tag` equals "+
			"`buildtag`. The stamp tells since when no other release has run on H. `era`, from version 0.7 on, is the stamp in "+
			"nanoseconds since which only releases with a level have run; missing: the stamp of the link")
	CompatAlivelinks = ofHost("actual-H/compat-alivelinks", onOff, marsd, 0,
		"0: the links of old versions in the root may be removed")
	SpaceLevel = ofHost("actual-H/emergency", count, marsd, 0, "how full the file system of the tree is, 0 to 4; 4 begins emergency mode")
	RestSpace  = ofHost("actual-H/rest-space", count, marsd, 0, "GiB of free space without the reserves")
	TotalSpace = ofHost("actual-H/total-space", count, marsd, 0, "GiB of total space without the reserves")
	LogRoom    = ofHost("actual-H/log-room", jsonType[Room]("JSON object"), marsd, Ours,
		"`bytes` that the logs on H can take in a file system of `total` bytes, both within an eighth. `short`: H needs the space "+
			"of replayed logs, which its `resources` share. It is valid while `capability` is")
	UsedInodes = ofHost("actual-H/used-inodes", count, marsd, Ours,
		"percent of the inodes in use in the file system of the tree; missing if it has no limit")
	UsedLogDigest      = ofHost("actual-H/used-log-digest", count, marsd, 0, "mask of the digest that H uses in logs")
	UsedLogCompression = ofHost("actual-H/used-log-compression", count, marsd, 0, "mask of the compression that H uses in logs")
	UsedNetDigest      = ofHost("actual-H/used-net-digest", count, marsd, 0, "mask of the digest that H uses on the network")
	UsedNetCompression = ofHost("actual-H/used-net-compression", count, marsd, 0,
		"mask of the compression that H uses on the network; the bit of LZ4 also stands for zstd")
	Sent = ofHost("actual-H/sent", jsonType[SentBytes]("JSON object"), marsd, Ours,
		"bytes of logs and resyncs that H has sent since marsd started, before and after compression; missing below 1 MiB")
	AdmVersion = ofHost("actual-H/marsadm-version", release, by("create-cluster, join-cluster, cron"), 0,
		"the version of marsadm on H: `2.9`")
	HostMessage = ofHostKey("actual-H/msg-KEY", message, marsd, 0,
		"a message of H. H sends `msg-err-tree` and `time` to its peers from memory when it cannot write its tree")
	HostReason = ofHostKey("actual-H/reason-KEY", text, marsd, Ours,
		"for programs: the two stamps of `msg-KEY`, then the code and the arguments of its reason")
	_ = other("actual-H/read-stamp", stamp, original, Local, "when the original last read the links of H")
)

// SentBytes is the value of the link Sent.
type SentBytes struct {
	Content int64 `json:"content"`
	Line    int64 `json:"line"`
}

// Room is the value of the link LogRoom.
type Room struct {
	Bytes     int64 `json:"bytes"` // the logs, and what they can still take until fetch stops or an emergency limit is reached
	Total     int64 `json:"total"` // the size of the file system
	Short     bool  `json:"short,omitempty"`
	Resources int   `json:"resources,omitempty"` // only with Short
}

// Capable is the value of the link Capability.
type Capable struct {
	Level int    `json:"level"`
	Tag   string `json:"tag"`                  // the buildtag of the marsd that has written it
	Era   int64  `json:"era,omitempty,string"` // the stamp of an earlier value, whose era continues; 0: an era begins
}
