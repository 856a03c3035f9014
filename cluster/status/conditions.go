package status

import (
	"cmp"
	"strings"

	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
)

// Severity rates a condition. The numbers are the exit codes of monitoring plugins.
type Severity int

// Info only explains a state and is not a problem.
const (
	Info Severity = iota
	Warning
	Critical
	Undecided // the state could not be determined
)

func (s Severity) String() string { return [...]string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[s] }

// Condition is a row of the table of everything that can be wrong with a node or a resource. Words in braces stand for
// values: {host} is the host of the report, {res} the resource, {disk} its disk there, {primary} the designated
// primary.
type Condition struct {
	Name     string
	Severity Severity
	State    string // "disk" or "replication": `marsadm check` puts the word that views show for this state in front
	Problem  string
	Effect   string
	Action   string // a command
	On       string // the host to type it on, or several: "b, c"
}

// Conditions is the table of all conditions. docs/CONDITIONS.md is generated from it.
var Conditions = []Condition{
	// marsd
	{"daemon-awaited", Info, "", "{host} has just become known here, and its first sign of life has not arrived yet",
		"", "", ""},
	{"daemon-never", Critical, "", "marsd has never run on {host}", "{host} replicates nothing",
		"systemctl start marsd", "{host}"},
	{"daemon-stopped", Critical, "", "marsd does not run on {host}", "{host} replicates nothing and serves no devices",
		"systemctl start marsd", "{host}"},
	{"daemon-silent", Warning, "", "no sign of life of marsd on {host} for {age}",
		"the state of {host} is unknown since then", "systemctl restart marsd", "{host}"},
	{"tree-unwritable", Critical, "", "{member} cannot write its tree: {cause}",
		"{member} takes no orders and stores no changes of other nodes. " +
			"Its disks get no new data, and writes to its devices can stand still. {repair}", "{command}", "{member}"},
	{"broken-link", Warning, "", "broken link {error}", "marsd ignores the link. The value before it stays in force{value}",
		"{command}", "{at}"},
	{"clock-off", Warning, "", "{text}", "logs and messages show wrong times. Set the clock, and keep it right by NTP",
		"timedatectl set-ntp true", "{member}"},
	{"old-secret-stays", Warning, "", "{member} cannot remove the old cluster secret from {file}: {cause}",
		"{member} uses only the new secret, but still stores the old one. {repair}", "findmnt -T {file}", "{member}"},
	{"emergency-level", Warning, "", "the filesystem of the tree is {fill} (emergency level {level})",
		"at level 3 secondaries stop fetching, at level 4 primaries enter emergency mode{use}", "{command}", "{at}"},
	{"space-used", Warning, "", "the filesystem of the tree is {fill}",
		"when it is full, primaries enter emergency mode, and secondaries get no new data{use}", "{command}", "{at}"},
	{"space-free", Warning, "", "the filesystem of the tree is {fill}",
		"when it is full, primaries enter emergency mode, and secondaries get no new data{use}", "{command}", "{at}"},
	{"inodes-used", Warning, "", "the filesystem of the tree on {host} uses {percent} % of its inodes",
		"when none is left, {host} cannot write its tree. The action shows what uses them", "{command}", "{host}"},
	{"message", Warning, "", "{key}: {text}", "", "journalctl -u marsd -n 20", "{host}"},

	// Keys and rights
	{"old-trust", Info, "", "no key is pinned for {members}",
		"until all nodes run this release, each member can write the links of all others", "", ""},
	{"backup-node", Info, "", "{host} is a backup node for {resources}", "other nodes take no orders from it", "", ""},
	{"key-differs", Warning, "", "{member} has another key than the one that the cluster has pinned",
		"{member} is refused. Run the action only if you know why: its machine was installed again, or has lost its key",
		"marsadm set-key {member} {key}", "{at}"},
	{"key-revoked", Warning, "", "the key of {member} is revoked, but {member} is still in the cluster",
		"{member} gets no data, and its resources keep their logs for it",
		"marsadm leave-cluster --host={member} --force", "{host}"},
	{"own-key-revoked", Warning, "", "the cluster has revoked the key of {host}",
		"{host} gets no data, and other nodes ignore its changes. If it is still in the cluster, " +
			"a member can accept it again: marsadm set-key {host} {key}",
		"ls -l {root}/todo-global", "{host}"},
	{"links-refused", Warning, "", "{member} sends links that it may not write, such as {link}",
		"{host} ignores them. If the link was set on {member} by mistake, the action removes it. " +
			"If {member} is not under your control: marsadm set-key {member} none",
		"marsadm delete-file {link} --force", "{member}"},
	{"many-links", Warning, "", "{text}",
		"commands and the start of marsd get slower. At the limit max-links, new links of other nodes are refused. " +
			"Delete those that are not needed; marsadm cron removes their tombstones",
		"du --inodes -d 2 {root}", "{host}"},
	{"protection-holds", Warning, "", "{member} protects its past of {res}, and stands still: {cause}",
		"{member} gets no new data, and the members keep their logs for it. Make room or change the order; " +
			"the action lets {member} follow, which can end moments",
		"marsadm set-protection {res} off", "{member}"},
	{"last-copy-elsewhere", Info, "", "{host} protects the last copy of the deleted {resources}",
		"marsadm timeline and marsadm snapshot open it there", "", ""},
	{"last-copy", Warning, "", "{res} was deleted on the other nodes, and {host} protects its last copy",
		"{host} gets no new data, and its past does not expire. Copy what you need from marsadm snapshot; " +
			"marsadm set-protection {res} off completes the deletion",
		"marsadm timeline {res}", "{host}"},

	// Pools
	{"pool-broken", Warning, "", "{host} cannot use its pool {pool}: {cause}",
		"no disk is made, enlarged or deleted there. If you have replaced its storage: marsadm reset-pool {pool}", "{command}", "{host}"},
	{"pool-low", Warning, "", "the space below the pool {pool} on {host} runs out: {free} free for data",
		"the pool gets no new disks. When its data or metadata is full, writes to its disks fail. " +
			"Enlarge it, or move replicas",
		"{command}", "{host}"},
	{"pool-disk-unused", Warning, "", "the pool {pool} on {host} has disks without a replica ({count}), such as {path}",
		"they take space. If you do not need their data, delete them with rm or lvremove", "ls -lL {path}", "{host}"},
	{"pool-disk-awaited", Info, "", "{member} has not joined {res} with a disk of its pool {pool} yet",
		"marsd goes on by itself. A new resource begins when all its nodes have made their disks", "", ""},
	{"pool-disk-failed", Warning, "", "{member} cannot provide a disk for {res} in its pool {pool}: {cause}",
		"marsd tries again. Repair the pool, or repeat the command that has ordered the disk. If a disk is lost, " +
			"make sure that another member is primary, and run on {member}: marsadm join-resource {res} --pool {pool}",
		"journalctl -u marsd -n 20", "{member}"},
	{"pool-copy-stopped", Warning, "", "{member} has stopped its copy of {res}: the other disks of its pool {pool} need the remaining space",
		"the copy continues when you enlarge the pool. Otherwise cancel the move, or let that replica leave", "df -h", "{member}"},
	{"evacuated", Info, "", "{host} is evacuated",
		"it gets a new replica only from a command that names it, until: marsadm evacuate {host} --lift", "", ""},
	{"copies-missing", Warning, "", "{res} has {sound} of {wanted} sound copies{states}",
		"a further failure can lose it. {hint}", "{command}", "{on}"},
	{"copies-not-spread", Warning, "", "the sound copies of {res} do not have {wanted} different values of {label}{states}",
		"one failure can hit several copies. {hint}", "{command}", "{on}"},
	{"copies-surplus", Warning, "", "{res} has a surplus: {sound} sound copies instead of {wanted}",
		"they take space and bandwidth. marsd removes no replica by itself", "{command}", "{on}"},
	{"no-living-copy", Critical, "", "no running node can serve {res}. Members: {members}",
		"its data are not available until a member with a complete copy returns", "marsadm status {res}", "{host}"},
	{"pool-order-unfinished", Warning, "",
		"the pools have disks of {size} for {device}, but the command has not finished",
		"the new space is not used", "{command}", "{host}"},
	{"move-unfinished", Warning, "", "the move of {res} from {from} to {to} has not finished",
		"both nodes keep a replica{hint}", "marsadm move {res} {nodes}", "{host}"},

	// Membership
	{"not-in-cluster", Critical, "", "{host} is not in the cluster: it has left, or was taken out while it was away",
		"{host} gets no new data, and what it serves is replicated nowhere. To come back: stop marsd, empty {root}, " +
			"start marsd, then the action",
		"marsadm join-cluster {peer} {addr}", "{host}"},
	{"guest", Info, "", "{host} is a guest of {res}: it has no disk for it", "{host} cannot take over",
		"marsadm join-resource {res} {disks}", "{host}"},
	{"outsider", Info, "", "{host} has nothing to do with {res}. Members: {members}",
		"", "marsadm join-resource {res} {disks}", "{host}"},
	{"unconfirmed", Critical, "disk", "the disk of {member} is not known to be a replica: " +
		"the machine was installed again or restored, or an old tree came back",
		"the disk is not used. The action overwrites {memberdisk} with {res}, where they differ. " +
			"If that disk is in other use now, or {res} was deleted: marsadm leave-resource {res}",
		"marsadm join-resource {res} {memberdisk}", "{member}"},
	{"primary-replaced", Critical, "", "the primary {lost} was installed again or restored, and does not use its disk. " +
		"{best} has everything that {lost} had published",
		"no node serves {res}. After the action run on {lost}: marsadm join-resource {res} {lostdisk}. " +
			"If the resource was deleted and an old tree has brought it back, run on {lost}: marsadm leave-resource {res}",
		"marsadm primary {res}", "{best}"},
	{"primary-replaced-ahead", Critical, "",
		"the primary {lost} was installed again or restored, and does not use its disk. " +
			"{best} lacks {missing} that {lost} had written",
		"no node serves {res}. The action adopts the old disk {lostdisk}. " +
			"If that disk is lost, go on without these writes, on {best}: marsadm pause-fetch {res}; " +
			"marsadm primary --force {res}",
		"marsadm primary --force {res}", "{lost}"},
	{"primary-replaced-behind", Critical, "", "the primary {lost} was restored from an older state than that of {best}. " +
		"{best} lacks {missing} that {lost} had written since",
		"no node serves {res}. If only the tree of {lost} was restored, its disk {lostdisk} can still have them: " +
			"copy that disk before anything else. The action goes on without them",
		"marsadm pause-fetch {res}; marsadm primary --force {res}", "{best}"},
	{"primary-replaced-alone", Critical, "",
		"the primary {lost} was installed again or restored, or an old tree came back, " +
			"and no other member has a usable copy",
		"no node serves {res}. The action adopts the old disk {lostdisk}. If the resource was deleted, " +
			"run on {lost}: marsadm leave-resource {res}",
		"marsadm primary --force {res}", "{lost}"},

	// Disk
	{"disk-missing", Critical, "disk", "the disk {disk} is not there, or is neither a block device nor a regular file",
		"{host} has no replica", "ls -l {disk}", "{host}"},
	{"disk-lost-primary", Critical, "disk", "the primary {host} has lost its disk {disk}; {sound} has a sound copy",
		"{host} cannot serve {res} after its next restart. After the action replace the disk: " +
			"leave-resource, then join-resource with the new one",
		"marsadm primary {res}", "{sound}"},
	{"primary-without-disk", Critical, "",
		"no node serves {res}: the designated primary {lost} cannot use its disk{reason}",
		"applications have no device. {sound} has everything that {lost} had written, or gets the rest from the log there",
		"marsadm primary {res}", "{sound}"},
	{"primary-without-disk-ahead",
		Critical, "", "no node serves {res}: the designated primary {lost} cannot use its disk{reason}",
		"applications have no device. {lacks}. To keep these writes, give {lost} its disk {lostdisk} back. " +
			"The action goes on without them",
		forcedTakeover, "{sound}"},
	{"primary-without-disk-alone",
		Critical, "", "no node serves {res}: the designated primary {lost} cannot use its disk{reason}",
		"applications have no device, and no other member has a sound copy. Give {lost} its disk back",
		"ls -l {lostdisk}", "{lost}"},
	{"disk-full", Critical, "", "disk {disk}: no space left in its file system or thin pool",
		"new writes stay in the log. Enlarge the pool, or delete files in the device and run fstrim",
		"df -h {disks}", "{host}"},
	{"resize-disk-small", Critical, "", "the disk {disk} of {host} has {have}, but the new size of {res} is {size}",
		"{host} cannot store the new part. Enlarge the disk to {bytes} bytes; marsd then goes on by itself",
		"ls -l {disk}", "{host}"},
	{"resize-zeroing", Info, "", "{host} prepares its disk {disk} for the new size of {size}{progress}",
		"until then the device has its old size on {host}, and writes to the new part wait in the log", "", ""},
	{"disk-failed-primary", Critical, "", "disk {disk} of the primary {host} failed: {error}",
		"the copy of {sound} is sound. After the action replace the disk: " +
			"leave-resource, then join-resource with the new one",
		"marsadm primary {res}", "{sound}"},
	{"disk-failed", Critical, "", "disk {disk} of {host} failed: {error}",
		"{host} cannot take over. Replace the disk: leave-resource, then join-resource with the new one. " +
			"If it is sound again: marsadm clear-disk-error {res}",
		"dmesg | tail", "{host}"},
	{"disk-failed-last", Critical, "", "disk {disk} of {host} failed: {error}. No other member has a sound copy",
		"a total loss is possible. Let another member join before you replace the disk. If it is sound again: " +
			"marsadm clear-disk-error {res}",
		"dmesg | tail", "{host}"},
	{"disk-exchanged", Critical, "disk",
		"the disk {disk} is not the one that {host} has written: {differ} of {places} sampled places differ",
		"the disk is not used. Give {host} its own disk back, or overwrite this one by the action",
		"marsadm invalidate {res}", "{host}"},
	{"disk-exchanged-primary", Critical, "disk",
		"the disk {disk} is not the one that {host} has written: {differ} of {places} sampled places differ",
		"no node serves {res}. Give {host} its own disk back; or let {sound} take over by the action, " +
			"and copy its disk, on {host}: marsadm invalidate {res}",
		"marsadm primary {res}", "{sound}"},
	{"disk-exchanged-last", Critical, "disk",
		"the disk {disk} is not the one that {host} has written: {differ} of {places} sampled places differ",
		"no node serves {res}. Give {host} its own disk back. The action goes on with this one: what differs is lost",
		"marsadm primary --force {res}", "{host}"},
	{"detaching", Warning, "disk", "{host} is detaching its disk", "the data in the log are being written to the disk",
		"marsadm wait-resource {res} is-attach-off", "{host}"},
	{"detached", Warning, "disk", "the disk of {host} is detached", "{host} replicates nothing",
		"marsadm up {res}", "{host}"},
	{"not-attached", Critical, "disk", "marsd has not opened the disk {disk}{reason}", "{host} replicates nothing",
		"journalctl -u marsd -n 20", "{host}"},

	// Volumes
	{"volume-no-disk", Warning, "", "{member} has no disk for the volume {volume} ({size})",
		"{takeover}", "marsadm add-volume {res} {volume} DISK", "{member}"},
	{"volume-disk-unusable", Warning, "", "{member} cannot use its disk for the volume {volume}: {error}",
		"{takeover}. When {volumedisk} is there and has {bytes} bytes, marsd copies the volume by itself",
		"ls -l {volumedisk}", "{member}"},
	{"volume-copying", Warning, "", "{host} copies {volumes}{progress}",
		"until then {host} can take over only without {volumes}", "marsadm view --watch {res}", "{host}"},
	{"volume-copy-paused", Warning, "replication", "the copy of {volumes} to {host} is paused, {left} left",
		"{host} can take over only without {volumes}", "marsadm resume-sync {res}", "{host}"},
	{"volume-copy-waiting", Warning, "", "the copy of {volumes} to {host} waits, {left} left{reason}",
		"{host} can take over only without {volumes}{hint}", "{command}", "{at}"},
	{"volumes-differ", Critical, "",
		"the volumes on {member} do not fit those of {res}, for example after changes on both sides of a split brain",
		"{member} gets no new data. The action compares all its disks with those of the primary {primary}, " +
			"and overwrites what differs",
		"marsadm invalidate {res}", "{member}"},
	{"volumes-differ-primary", Critical, "", "{member} is designated as primary, but its volumes do not fit those of {res}",
		"no node serves {res}. {choice}", "{command}", "{at}"},
	{"volumes-older-release", Critical, "", "marsd on {member} is a release that knows no volumes",
		"{member} does not open its disks for {res}, and gets no new data. " +
			"Install the release of the other members there before the action",
		"systemctl restart marsd", "{member}"},
	{"primary-lacks-volume", Critical, "replication", "{host} is designated as primary, but has no copy of {volumes}",
		"no node serves {res}. {choice}", "{command}", "{at}"},

	// Histories
	{"split-brain", Critical, "", "split brain: {reason}. {sides}",
		"nothing is replicated between them. The action keeps the data of {keep} and discards {loses}{hint}",
		"marsadm invalidate {res}", "{losers}"},
	{"split-brain-empty", Critical, "", "split brain: {lose} was made primary by force, and has written nothing. {sides}",
		"nothing is replicated between them. The action makes {taker} primary. " +
			"Afterwards run on {losers}, which discards {loses}: marsadm invalidate {res}{hint}. " +
			"To go on with {primary} and discard the writes that it lacks, run on {others}: marsadm invalidate {res}",
		forcedTakeover, "{taker}"},
	{"split-brain-no-primary", Critical, "", "split brain: {reason}. {sides}, and no host is designated to be primary",
		"no node serves {res}. The action goes on with the data of {taker}. Afterwards run on {losers}, " +
			"which discards {loses}: marsadm invalidate {res}{hint}",
		forcedTakeover, "{taker}"},
	{"split-brain-silent", Warning, "", "{lose} has {loses} that {keep} lacks, and has been silent for {age}",
		"go on with {keep}. When {lose} is back, a split brain is reported: decide then whose data to keep",
		"marsadm view --watch {res}", "{keep}"},
	{"created-twice", Critical, "", "split brain: {keep} and {lose} have both created {res}, each from its own disk",
		"nothing is replicated between them. " +
			"The action keeps the disk of {keep} and overwrites all {size} of {losedisk}{hint}. " +
			"To keep both, run on {creator}: marsadm down {res}; marsadm leave-resource {res}; " +
			"marsadm create-resource OTHERNAME {losedisk}",
		"marsadm invalidate {res}", "{losers}"},
	{"history-unknown", Warning, "", "history unknown: {reason}",
		"a split brain would not be seen. Members publish their histories again when they are connected",
		"marsadm wait-cluster", "{host}"},
	{"before-gap", Critical, "disk",
		"{behind} is out of date: it ends at {position}, and later data of {writer} are in no log (after emergency mode, " +
			"a discarded log end or a change of disks)",
		"{behind} gets no new data. The data that it has are consistent",
		"marsadm invalidate {res}", "{behind}"},
	{"emergency", Critical, "disk", "{writer} is in emergency mode: {reason}",
		"{writer} logs nothing, and the other members get no new data{use}. Afterwards run on each of them: " +
			"marsadm invalidate {res}", "{command}", "{at}"},
	{"log-refused", Critical, "disk", "replay on {host} has refused a log: {text}",
		"the disk of {host} is unchanged and gets no new data. The action copies the disk of the primary {primary}",
		"marsadm invalidate {res}", "{host}"},
	{"log-refused-primary", Critical, "disk", "replay on {host} has refused a log: {text}",
		"no node serves {res}, and the disk of {host} is unchanged. The action makes {best} primary, " +
			"which has a usable copy{hint}. Afterwards run on {host}: marsadm invalidate {res}", "{command}", "{best}"},
	{"log-refused-last", Critical, "disk", "replay on {host} has refused a log: {text}",
		"no node serves {res}, and no other member has a usable copy. The action continues with the unchanged disk " +
			"of {host}, and discards the writes of the refused log and of later ones",
		forcedTakeover, "{host}"},
	{"log-missing", Critical, "disk", "the log at {position}, where replay goes on, is not on {host}",
		"{host} gets no new data unless a member still has this log. " +
			"The action copies the disk of the primary {primary} instead",
		"marsadm invalidate {res}", "{host}"},
	{"log-damaged-primary", Critical, "", "the log of {host} is damaged at {position}, with {bytes} bytes of log after it",
		"no node serves {res}. If another member has these bytes, make it primary instead. The action discards them",
		"marsadm primary --force {res}", "{host}"},
	{"log-damaged-elsewhere", Critical, "",
		"the log of {host} is damaged at {position}. {best} has everything that {host} had published",
		"no node serves {res}. Afterwards run on {host}: marsadm invalidate {res}", forcedTakeover, "{best}"},
	{"log-damaged", Critical, "", "the log of {host} is damaged at {position}, with {bytes} bytes of log after it",
		"{host} gets no new data from the primary {primary}", "marsadm invalidate {res}", "{host}"},
	{"replay-refetch", Critical, "disk", "replay stopped at {position}: {error}",
		"marsd fetches the log again from there, which repairs a copy that is damaged only on {host}{hint}",
		"{command}", "{at}"},
	{"replay-damaged-paused", Critical, "disk",
		"replay stopped at {position}: {error}. Fetching is paused, so that no sound copy can come",
		"{host} gets no new data", "marsadm resume-fetch {res}", "{host}"},
	{"replay-damaged-elsewhere",
		Critical, "disk", "replay stopped at {position}: {error}. {where}. {best} has what is after it",
		"no node serves {res}", "marsadm primary {res}", "{best}"},
	{"replay-damaged-primary", Critical, "disk", "replay stopped at {position}: {error}. {where}",
		"no node serves {res}. If another member has what is after the damage, make it primary instead. " +
			"The action discards that",
		forcedTakeover, "{host}"},
	{"replay-damaged-source", Critical, "disk",
		"replay stopped at {position}: {error}. {where}, and {primary} still writes it",
		"{host} gets no new data. The action begins a new log. Afterwards run on {host}: marsadm invalidate {res}",
		"marsadm log-rotate {res}", "{primary}"},
	{"replay-damaged", Critical, "disk", "replay stopped at {position}: {error}. {where}",
		"{host} gets no new data. The action copies the disk of the primary {primary} instead",
		"marsadm invalidate {res}", "{host}"},

	// Roles
	{"no-primary", Warning, "replication", "no host is designated to be primary", "nothing is written or replicated",
		"marsadm primary {res}", "{host}"},
	{"size-missing", Critical, "", "the link with the size of {res} is missing",
		"no member can open its disk after a restart of marsd", "{command}", "{at}"},
	{"no-such-primary", Critical, "replication", "the designated primary {primary} is no member. Members: {members}",
		"no node is primary", "marsadm primary {res}", "{last}"},
	{"several-primaries", Critical, "", "several hosts are primary: {primaries}",
		"their data diverge", "{command}", "{other}"},
	{"old-primary-silent", Warning, "", "no contact with the old primary {member} ({addr}) for {age}{reason}",
		"what {member} has written since is only on its own disk. " +
			"When it is back, it follows {host}, or a split brain is reported", "{command}", "{at}"},
	{"remains-primary", Warning, "", "{host} is no longer designated, but its device is still in use (open-count {opens})",
		"no other host can become primary until the device is closed", "{command}", "{host}"},
	{"primary-in-use", Warning, "replication", "{host} is designated as primary, but the device is still in use on {other}",
		"the handover waits", "{command}", "{other}"},
	{"primary-retires", Warning, "replication",
		"{host} is designated as primary, and {other} still is: it closes its device",
		"the handover waits", "marsadm wait-resource {res} is-device", "{host}"},
	{"primary-syncing", Critical, "replication", "{host} is designated as primary, but its disk is not synced: {left} left",
		"no node serves {res}, and {host} has no source to copy{hint}", "{command}", "{at}"},
	{"primary-recovering", Warning, "replication", "{host} is designated as primary, and is not ready yet{reason}",
		"no node serves {res} until then", "marsadm wait-resource {res} is-device", "{host}"},

	// Replication
	{"secret-differs", Warning, "", "the cluster secret of {wrong} differs from that of {right}",
		"{wrong} and {right} refuse each other, and no data get from one to the other",
		"scp {right}:/etc/mars/secret /etc/mars/secret", "{wrong}"},
	{"primary-silent", Warning, "", "the primary {primary} ({addr}) has been silent for {age}{reason}",
		"what {primary} has written since is unknown on {host}{hint}. If {primary} stays dead, take over on {taker}: " +
			"marsadm failover {res}", "{command}", "{at}"},
	{"primary-silent-partial", Warning, "", "the primary {primary} ({addr}) has been silent for {age}{reason}",
		"no other member has all volumes{hint}. If {primary} stays dead, take over on {taker}, " +
			"which removes {volumes} from {res}: marsadm failover {res}", "{command}", "{at}"},
	{"primary-silent-last", Warning, "", "the primary {primary} ({addr}) has been silent for {age}{reason}",
		"no other member has a complete copy, so none can take over{hint}", "{command}", "{at}"},
	{"primary-unheard", Warning, "", "nothing was heard of the primary {primary} ({addr}) yet{reason}",
		"what {primary} writes is unknown on {host}{hint}", "{command}", "{at}"},
	{"sync-paused", Critical, "replication", "the full sync of {host} is paused at {done}, {left} left",
		"{host} cannot take over", "marsadm resume-sync {res}", "{host}"},
	{"sync-running", Warning, "disk", "the full sync of {host} is running, {left} left{remaining}",
		"{host} cannot take over until then", "marsadm view --watch {res}", "{host}"},
	{"sync-starting", Warning, "disk", "the full sync of {host} starts, {left} left",
		"{host} cannot take over until it has ended", "marsadm view --watch {res}", "{host}"},
	{"sync-queued", Warning, "disk", "the full sync of {host} waits for its turn, {left} left",
		"{host} cannot take over until it has ended. How many run at once: marsadm set-global-sync-limit-value",
		"marsadm view --watch {res}", "{host}"},
	{"sync-waiting", Critical, "disk", "the full sync of {host} waits, {left} left{reason}",
		"{host} cannot take over{hint}", "{command}", "{at}"},
	{"source-unreadable", Critical, "",
		"disk {sourcedisk} of the primary {primary} failed: {error}. No other member has a sound copy of these parts",
		"the full sync of {host} stops there", "dmesg | tail", "{primary}"},
	{"source-failing", Warning, "", "disk {sourcedisk} of the primary {primary} failed: {error}",
		"the full sync takes these parts from {sound}, whose copy is sound", "marsadm primary {res}", "{sound}"},
	{"fetch-paused", Warning, "replication", "fetching is paused on {host}, {left} are known to be missing",
		"{host} gets no new data", "marsadm resume-fetch {res}", "{host}"},
	{"fetch-paused-silent", Warning, "replication", "fetching is paused on {host}, {left} are known to be missing, " +
		"and the primary {primary} has been silent for {age}",
		"if {primary} stays dead, take over on {host}: marsadm failover {res}. If {primary} comes back instead: " +
			"marsadm resume-fetch {res}{hint}", "{command}", "{at}"},
	{"fetch-stalled", Warning, "", "{host} lacks {left} of log and fetches nothing{reason}",
		"{host} gets no new data{hint}", "{command}", "{at}"},
	{"fetch-running", Info, "", "{host} fetches {left} of log{remaining}", "", "marsadm view --watch {res}", "{host}"},
	{"replay-paused", Warning, "replication", "replay is paused on {host}, {left} of fetched log wait",
		"the data of {host} get older, and all members keep logs for it. A takeover by {host} has to replay them first",
		"marsadm resume-replay {res}", "{host}"},
	{"replay-stalled", Critical, "", "{host} has {left} of log to replay and replays nothing",
		"the data of {host} get older", "journalctl -u marsd -n 20", "{host}"},
	{"replay-running", Info, "", "{host} replays {left} of log{remaining}", "", "marsadm view --watch {res}", "{host}"},
	{"not-consistent", Critical, "disk", "the disk of {host} is not consistent yet: replay has to pass the end of the sync",
		"{host} cannot take over until then", "marsadm view --watch {res}", "{host}"},
	{"behind", Warning, "", "{host} is {age} behind the primary",
		"a forced takeover by {host} would lose the writes of that time", "marsadm view --watch {res}", "{host}"},
	{"not-replayed", Warning, "", "the disk of {host} is {age} behind the primary. Its log is {log}",
		"a takeover by {host} has to replay the log first", "marsadm view --watch {res}", "{host}"},
	{"backlog", Warning, "", "{left} of log not replayed on {host}", "a takeover by {host} has to replay them first",
		"marsadm view --watch {res}", "{host}"},

	// Device
	{"device-failed", Critical, "", "the device {device} failed: {error}", "applications get I/O errors",
		"journalctl -u marsd -n 20", "{host}"},
	{"device-hangs", Warning, "", "{count} requests on {device} hang for {age}",
		"applications wait", "iostat -x 1 3", "{host}"},
	{"clients-refused", Warning, "", "{host} refuses former clients, because they may have seen writes that are gone: {clients}",
		"they get I/O errors instead of older data. Stop these clients before you admit them",
		"marsadm admit-clients {res}", "{host}"},
	{"swap-on-device", Warning, "", "{host} swaps to {device}",
		"{host} can hang when memory is short, because marsd needs memory to write. Move the swap area to another disk",
		"swapon --show", "{host}"},

	// Other members
	{"replica-before-gap", Critical, "",
		"the replica on {member} is out of date: later data of {host} are in no log (after emergency mode, a " +
			"discarded log end or a change of disks)",
		"{member} gets no new data", "marsadm invalidate {res}", "{member}"},
	{"replica-unusable", Critical, "", "the replica on {member} has an error: {state}", "{member} cannot take over",
		"marsadm why {res}", "{member}"},
	{"replica-full", Critical, "", "the filesystem of the tree on {member} is full (emergency level {level})",
		"{member} gets no new data, and logs are kept for it", "marsadm why {res}", "{member}"},
	{"member-tree-unwritable", Critical, "", "{member} runs, but cannot write its tree: {cause}",
		"the state of {member} is out of date. It can neither hand over nor take over, " +
			"and writes to its devices can stand still. {repair}", "{command}", "{member}"},
	{"replica-stopped", Warning, "", "marsd on {member} is stopped",
		"its replica gets no new data, and logs are kept for it", "systemctl start marsd", "{member}"},
	{"replica-unheard", Warning, "", "nothing was heard of the replica on {member} ({addr}) yet{reason}",
		"{member} cannot take over{hint}", "{command}", "{at}"},
	{"replica-silent", Warning, "", "the replica on {member} ({addr}) has been silent for {age}{reason}",
		"it gets no new data, and logs are kept for it{hint}", "{command}", "{at}"},
	{"not-connected", Warning, "", "{from} cannot connect to {to} ({addr}){reason}",
		"{from} can get no data from {to}, now or after a handover{hint}", "{command}", "{at}"},
	{"replica-behind", Warning, "", "the replica on {member} is {age} behind the primary",
		"a forced takeover by {member} would lose the writes of that time", "marsadm why {res}", "{member}"},
	{"replica-not-replayed", Warning, "", "the disk of {member} is {age} behind the primary. Its log is {log}",
		"a takeover by {member} has to replay the log first. Logs are kept for it", "marsadm why {res}", "{member}"},

	// Verify
	{"copy-differs", Critical, "", "the copy of {member} differs from the majority in {ranges}",
		"applications read wrong data there while {member} is primary. " +
			"The action writes the content of the majority to these ranges",
		"marsadm verify --repair {res}", "{host}"},
	{"copies-differ", Critical, "", "the copies of {members} differ in {ranges}, and no majority tells which one is right",
		"a handover changes the data there. The action keeps the copy that agrees with the log, or else that of the primary " +
			"{primary}. To keep that of another member, add --from HOST",
		"marsadm verify --repair {res}", "{host}"},
	{"copy-unreadable", Critical, "", "the copy of {member} {defect}",
		"applications get I/O errors there while {member} is primary. The action writes these ranges again from " +
			"another copy. If they stay unreadable, replace the disk",
		"marsadm verify --repair {res}", "{host}"},
	{"verify-overdue", Warning, "",
		"verify is scheduled every {interval}, but has not proven {members} equal for two intervals{hint}",
		"a difference or a bad sector would stay unnoticed. " +
			"If a verify takes longer than the interval, raise the setting verify-rate",
		"marsadm verify {res}", "{host}"},

	// Sync modes
	{"flush-waits", Critical, "", "applications on {primary} wait for FLUSH: sync mode {mode} needs {needed}, but {cause}",
		"they stand still until enough members have the log{hint}", "{command}", "{at}"},
	{"flush-will-wait", Warning, "", "sync mode {mode} cannot be met: it needs {needed}, but {cause}",
		"applications on {primary} will stand still at their next FLUSH{hint}", "{command}", "{at}"},

	// Snapshots
	{"snapshot-ended", Warning, "", "snapshot {name} on {member} has ended: {cause}{others}",
		"its content is lost, and its readers have got I/O errors. Replication is not affected",
		"marsadm snapshot-delete {res} {names}", "{member}"},
	{"snapshot-not-exported", Warning, "", "snapshot {name} on {member} lacks its socket or its block device: {cause}",
		"its content is kept, and marsd tries again", "journalctl -u marsd -n 20", "{member}"},
	{"rehearsal-failed", Warning, "", "the last rehearsal on {member} has failed with exit code {code} after {took}",
		"the application may not start after a failover to {member}. Repair the cause. " +
			"The warning ends when a rehearsal passes there",
		"marsadm rehearse {res} -- COMMAND", "{member}"},

	// The past
	{"retention-short", Warning, "", "{member} keeps less of the past than {wanted}: {cause}",
		"{range}. Replication is not affected. Give it more space, or set another retention, which also ends this warning",
		"marsadm timeline {res}", "{member}"},
	{"snapshot-dir-missing", Critical, "", "{member} cannot open its snapshots and its past: {cause}",
		"writes to its disk wait until two minutes after the start of marsd. Then they end the snapshots and the past, " +
			"unless these are protected",
		"findmnt", "{member}"},
	{"retention-damaged", Warning, "", "{member} has lost a part of the past: {cause}",
		"{range}. Replication is not affected. The warning ends when that part would have expired, " +
			"or with another retention",
		"marsadm timeline {res}", "{member}"},
	{"rewind-running", Warning, "", "{member} {does}: {progress}", "the device appears when that is complete",
		"marsadm wait-resource {res} is-device", "{member}"},
	{"rewind-stuck", Critical, "", "{member} is inside an interrupted rewind, and cannot undo it: {cause}",
		"its disk can be a mixture of two moments, so it exports no device as a primary. " +
			"Rewind again, or accept the content with marsadm rewind {res} --keep-content --force",
		"marsadm rewind {res} --to MOMENT", "{primary}"},

	// Nothing is wrong.
	{"primary-fine", Info, "", "no problem: {host} is primary, its device {device} is ready and {use}", "", "", ""},
	{"secondary-fine", Info, "", "no problem: everything that {primary} is known to have written is on the disk",
		"", "", ""},
}

// coveredBy maps the keys of marsd's messages to the conditions that say the same, by the beginnings of their names. A
// message is shown only if none of these conditions was found.
var coveredBy = map[string][]string{
	message.KeyBroken:             {"broken-link"},
	"err-replaylink-not-readable": {"broken-link"},
	"err-attach":                  {"not-attached", "disk-missing", "primary-without-disk"},
	// nothing can change without the disk or the log
	"err-transition":          {"disk-missing", "not-attached", "primary-without-disk", "log-refused"},
	message.KeyRefused:        {"log-refused"},
	"err-log":                 {"device-failed"},
	message.KeyDisk:           {"disk-", "not-attached", "primary-without-disk"},
	message.KeyResize:         {"resize-disk-small"},
	volumesMessage:            {"volumes-differ", "split-brain", "created-twice"},
	"wrn-volume-disk":         {"volume-disk-unusable"},
	"err-other-disk":          {"disk-exchanged"},
	"err-unconfirmed-member":  {"unconfirmed", "primary-replaced"},
	message.KeyProtected:      {"protection-holds"},
	"err-left-cluster":        {"not-in-cluster"},
	"err-splitbrain-detected": {"split-brain", "created-twice"},
	"err-log-not-contiguous":  {"before-gap", "emergency", "split-brain"},
	message.KeyEmergency:      {"emergency"},
	"err-space-low":           {"emergency"},
	"wrn-space-low":           {"emergency"},
	message.KeyReplayStop:     {"log-", "replay-damaged", "replay-refetch", "before-gap", "split-brain"},
	"wrn-log-refetch":         {"replay-damaged", "replay-refetch"},
	message.KeyInconsistent:   {"primary-syncing", "primary-lacks-volume", "not-consistent", "sync-"},
	"wrn-sync-stalled":        {"sync-", "source-", "volume-copy"},
	message.KeyFetchStalled: {"fetch-", "primary-silent", "secret-differs", "not-connected", "log-missing",
		"replay-damaged"},
	"wrn-device-slow": {"device-hangs", "flush-waits"},
	waitingMessage:    {"flush-waits"},
}

var byName = func() map[string]*Condition {
	m := make(map[string]*Condition, len(Conditions))
	for i := range Conditions {
		m[Conditions[i].Name] = &Conditions[i]
	}
	return m
}()

// Finding is a condition that was found on a host.
type Finding struct {
	Condition
	Resource string // empty: the whole node
	Host     string // the host of the report
	About    string // the host whose state it is: Host or another member
	Link     string // the link that shows it, or empty

	logSpaceFull bool // the cause is a full file system of the logs
}

// newFinding fills in a row of the table. values are pairs of a word and its value.
func (c *Context) newFinding(host, name, link string, values ...string) Finding {
	f := Finding{Condition: *byName[name], Resource: c.Res, Host: host, About: host, Link: link}
	pairs := []string{"{host}", host, "{res}", c.Res, "{disk}", schema.Disk.Of(c.Resource(), host).Get(c.Tree),
		"{primary}", cmp.Or(c.Designated(), "(none)")}
	for i := 0; i+1 < len(values); i += 2 {
		if values[i] == "member" || name == "emergency" && values[i] == "writer" {
			f.About = values[i+1]
		}
		pairs = append([]string{"{" + values[i] + "}", values[i+1]}, pairs...)
	}
	r := strings.NewReplacer(pairs...)
	for _, s := range []*string{&f.Problem, &f.Effect, &f.Action, &f.On} {
		*s = r.Replace(*s)
	}
	return f
}

// Command returns the action. Unless it has to be typed only on node, it names the hosts: "on b, c: COMMAND".
func (f *Finding) Command(node string) string {
	if f.On == "" || f.On == node || f.Action == "" {
		return f.Action
	}
	return "on " + f.On + ": " + f.Action
}

// forcedTakeover is the action that makes a member primary without the writes that it lacks.
const forcedTakeover = "marsadm pause-fetch {res}; marsadm primary --force {res}; marsadm resume-fetch {res}"

// forcedTakeoverOf returns forcedTakeover for a resource.
func forcedTakeoverOf(res string) string { return strings.ReplaceAll(forcedTakeover, "{res}", res) }
