package status

import (
	"slices"

	"mars/cluster/internal/finding"
	"mars/cluster/internal/model/message"
)

// Conditions is the table of all conditions. docs/reference/CONDITIONS.md is generated from it.
var Conditions, byName = joinTables(
	replicationConditions,
	finding.ForecastConditions,
	finding.RoleConditions,
	finding.VolumeConditions,
	finding.PITRConditions,
	finding.ArchiveConditions,
	finding.PolicyConditions,
	finding.TargetConditions,
	finding.UnfinishedConditions,
	finding.DrainConditions,
	finding.BadBlockConditions,
	finding.VerifyConditions,
	finding.PoolConditions,
	finding.AbsenceConditions,
	finding.AdmissionConditions,
	finding.AttachmentConditions,
	finding.ReplicaConditions,
	finding.AutoFailoverConditions,
	finding.ServiceConditions,
)

func joinTables(tables ...[]finding.Row) ([]Condition, map[string]*finding.Row) {
	rows := slices.Concat(tables...)
	all, index := make([]Condition, len(rows)), make(map[string]*finding.Row, len(rows))
	for i, row := range rows {
		all[i], index[row.Name] = row, (*finding.Row)(&all[i])
	}
	return all, index
}

var replicationConditions = []finding.Row{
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
	{"emergency-level", Warning, "", "the filesystem of the tree is {fill} (emergency level {level})",
		"at level 3 secondaries stop fetching, at level 4 primaries enter emergency mode{use}", "{command}", "{at}"},
	{"space-used", Warning, "", "the filesystem of the tree is {fill}",
		"when it is full, primaries enter emergency mode, and secondaries get no new data{use}", "{command}", "{at}"},
	{"space-free", Warning, "", "the filesystem of the tree is {fill}",
		"when it is full, primaries enter emergency mode, and secondaries get no new data{use}", "{command}", "{at}"},
	{"inodes-used", Warning, "", "the filesystem of the tree on {host} uses {percent} % of its inodes",
		"when none is left, {host} cannot write its tree. The action shows what uses them", "{command}", "{host}"},
	{"message", Warning, "", "{key}: {text}", "", "journalctl -u marsd -n 20", "{host}"},

	// Membership
	{"not-in-cluster", Critical, "", "{host} is not in the cluster: it has left, or was taken out while it was away",
		"{host} gets no new data, and what it serves is replicated nowhere. To come back: stop marsd, empty {root}, " +
			"start marsd, then the action",
		"marsadm join-cluster {peer} {addr}", "{host}"},
	{"guest", Info, "", "{host} is a guest of {res}: it has no disk for it", "{host} cannot take over",
		"marsadm join-resource {res} {disks}", "{host}"},
	{"outsider", Info, "", "{host} has no copy of {res}. Members: {members}",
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
		"{host} cannot serve {res} after its next restart. If a mount only hides the disk, unmount that instead. " +
			"After the action replace the disk: leave-resource, then join-resource with the new one",
		"marsadm primary {res}{live}", "{sound}"},
	{"primary-without-disk", Critical, "",
		"no node serves {res}: the designated primary {lost} cannot use its disk{reason}",
		"applications have no device. {sound} has everything that {lost} had written, or gets the rest from the log there",
		"marsadm primary {res}", "{sound}"},
	{"primary-without-disk-ahead",
		Critical, "", "no node serves {res}: the designated primary {lost} cannot use its disk{reason}",
		"applications have no device. {lacks}. To keep these writes, give {lost} its disk {lostdisk} back. " +
			"The action goes on without them",
		finding.ForcedFailover, "{sound}"},
	{"primary-without-disk-alone",
		Critical, "", "no node serves {res}: the designated primary {lost} cannot use its disk{reason}",
		"applications have no device, and no other reachable member has a sound copy. Give {lost} its disk back",
		"ls -l {lostdisk}", "{lost}"},
	{"disk-full", Critical, "", "disk {disk}: no space left in its file system or thin pool",
		"new writes stay in the log{reserve}. Enlarge that file system or pool, or free space in it{escape}",
		"df -h {disks}", "{host}"},
	{"disk-failed-primary", Critical, "", "disk {disk} of the primary {host} failed: {error}",
		"the copy of {sound} is sound{reserve}. After the action replace the disk: " +
			"leave-resource, then join-resource with the new one",
		"marsadm primary {res}{live}", "{sound}"},
	{"disk-failed", Critical, "", "disk {disk} of {host} failed: {error}",
		"{host} cannot take over. Replace the disk: leave-resource, then join-resource with the new one. " +
			"If it is sound again: marsadm clear-disk-error {res}",
		"dmesg | tail", "{host}"},
	{"disk-failed-last", Critical, "", "disk {disk} of {host} failed: {error}. No other reachable member has a sound copy",
		"a total loss is possible{reserve}. Bring an absent member back, or let another one join, before you replace the disk. " +
			"If it is sound again: marsadm clear-disk-error {res}",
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

	// Histories
	{"split-brain", Critical, "", "split brain: {reason}. {sides}",
		"nothing is replicated between them. The action keeps the data of {keep} and discards {loses}{hint}",
		"marsadm invalidate {res}", "{losers}"},
	{"split-brain-empty", Critical, "", "split brain: {lose} {how}, and has written nothing. {sides}",
		"nothing is replicated between them. The action makes {taker} primary. " +
			"Afterwards run on {losers}, which discards {loses}: marsadm invalidate {res}{hint}. " +
			"To go on with {primary} and discard the writes that it lacks, run on {others}: marsadm invalidate {res}",
		finding.ForcedFailover, "{taker}"},
	{"split-brain-no-primary", Critical, "", "split brain: {reason}. {sides}, and no host is designated to be primary",
		"no node serves {res}. The action goes on with the data of {taker}. Afterwards run on {losers}, " +
			"which discards {loses}: marsadm invalidate {res}{hint}",
		finding.ForcedFailover, "{taker}"},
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
		finding.ForcedFailover, "{host}"},
	{"log-missing", Critical, "disk", "the log at {position}, where replay goes on, is not on {host}",
		"{host} gets no new data unless a member still has this log. " +
			"The action copies the disk of the primary {primary} instead",
		"marsadm invalidate {res}", "{host}"},
	{"log-damaged-primary", Critical, "", "the log of {host} is damaged at {position}, with {bytes} bytes of log after it",
		"no node serves {res}. If another member has these bytes, make it primary instead. The action discards them",
		"marsadm primary --force {res}", "{host}"},
	{"log-damaged-elsewhere", Critical, "",
		"the log of {host} is damaged at {position}. {best} has everything that {host} had published",
		"no node serves {res}. Afterwards run on {host}: marsadm invalidate {res}", finding.ForcedFailover, "{best}"},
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
		finding.ForcedFailover, "{host}"},
	{"replay-damaged-source", Critical, "disk",
		"replay stopped at {position}: {error}. {where}, and {primary} still writes it",
		"{host} gets no new data. The action begins a new log. Afterwards run on {host}: marsadm invalidate {res}",
		"marsadm log-rotate {res}", "{primary}"},
	{"replay-damaged", Critical, "disk", "replay stopped at {position}: {error}. {where}",
		"{host} gets no new data. The action copies the disk of the primary {primary} instead",
		"marsadm invalidate {res}", "{host}"},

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
		"disk {sourcedisk} of the primary {primary} failed: {error}. No other reachable member has a sound copy of these parts",
		"the full sync of {host} stops there", "dmesg | tail", "{primary}"},
	{"source-failing", Warning, "", "disk {sourcedisk} of the primary {primary} failed: {error}",
		"the full sync takes these parts from {sound}, whose copy is sound", "marsadm primary {res}{live}", "{sound}"},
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
	{"swap-on-device", Warning, "", "{host} swaps to {device}",
		"{host} can hang when memory is short, because marsd needs memory to write. Move the swap area to another disk",
		"swapon --show", "{host}"},

	// Other members
	{"no-living-copy", Critical, "", "no running node can serve {res}. Members: {members}",
		"its data are not available until a member with a complete copy returns", "marsadm status {res}", "{host}"},
	{"old-primary-silent", Warning, "", "no contact with the old primary {member} ({addr}) for {age}{reason}",
		"what {member} has written since is only on its own disk. " +
			"When it is back, it follows {host}, or a split brain is reported", "{command}", "{at}"},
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
		"its replica gets no new data" + logsKept, "systemctl start marsd", "{member}"},
	{"replica-unheard", Warning, "", "nothing was heard of the replica on {member} ({addr}) yet{reason}",
		"{member} cannot take over{hint}", "{command}", "{at}"},
	{"replica-silent", Warning, "", "the replica on {member} ({addr}) has been silent for {age}{reason}",
		"it gets no new data" + logsKept + "{hint}", "{command}", "{at}"},
	{"not-connected", Warning, "", "{from} cannot connect to {to} ({addr}){reason}",
		"{from} can get no data from {to}, now or after a handover{hint}", "{command}", "{at}"},
	{"replica-behind", Warning, "", "the replica on {member} is {age} behind the primary",
		"a forced takeover by {member} would lose the writes of that time", "marsadm why {res}", "{member}"},
	{"replica-not-replayed", Warning, "", "the disk of {member} is {age} behind the primary. Its log is {log}",
		"a takeover by {member} has to replay the log first. Logs are kept for it", "marsadm why {res}", "{member}"},

	// Sync modes
	{"flush-waits", Critical, "", "applications on {primary} wait for FLUSH: sync mode {mode} needs {needed}, but {cause}",
		"they stand still until enough members have the log{hint}", "{command}", "{at}"},
	{"flush-will-wait", Warning, "", "sync mode {mode} cannot be met: it needs {needed}, but {cause}",
		"applications on {primary} will stand still at their next FLUSH{hint}", "{command}", "{at}"},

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
	"err-transition":             {"disk-missing", "not-attached", "primary-without-disk", "log-refused"},
	message.KeyRefused:           {"log-refused"},
	"err-log":                    {"device-failed"},
	message.KeyDisk:              {"disk-", "not-attached", "primary-without-disk"},
	message.KeyDiskState:         {"disk-", "not-attached", "primary-without-disk"},
	message.KeyResize:            {"resize-disk-small"},
	message.KeyVolumes:           {"volumes-differ", "split-brain", "created-twice"},
	"wrn-volume-disk":            {"volume-disk-unusable"},
	"err-other-disk":             {"disk-exchanged"},
	"err-unconfirmed-member":     {"unconfirmed", "primary-replaced"},
	message.KeyProtected:         {"protection-holds"},
	message.KeyPreResyncSnapshot: {"kept-state-full"},
	"err-left-cluster":           {"not-in-cluster"},
	"err-splitbrain-detected":    {"split-brain", "created-twice"},
	"err-log-not-contiguous":     {"before-gap", "emergency", "split-brain"},
	message.KeyEmergency:         {"emergency"},
	"err-space-low":              {"emergency"},
	"wrn-space-low":              {"emergency"},
	message.KeyReplayStop:        {"log-", "replay-damaged", "replay-refetch", "before-gap", "split-brain"},
	"wrn-log-refetch":            {"replay-damaged", "replay-refetch"},
	message.KeyInconsistent:      {"primary-syncing", "primary-lacks-volume", "not-consistent", "sync-"},
	"wrn-sync-stalled":           {"sync-", "source-", "volume-copy"},
	message.KeyFetchStalled: {"fetch-", "primary-silent", "secret-differs", "not-connected", "log-missing",
		"replay-damaged", "copy-outdated", "copy-sync-refused"},
	"wrn-device-slow":   {"device-hangs", "flush-waits", "fenced"},
	waitingMessage:      {"flush-waits", "fenced"},
	"wrn-sync-degraded": {"no-standby"},
}
