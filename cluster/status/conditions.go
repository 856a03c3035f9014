package status

import (
	"mars/cluster/model/message"
)

// replicationConditions is the part of Conditions about marsd, disks, logs and the links between the members.
var replicationConditions table

// The conditions of replicationConditions.
var (
	// marsd
	condDaemonAwaited = replicationConditions.add("daemon-awaited", Info, "",
		"{host} has just become known here, and its first heartbeat has not arrived yet", "",
		"", "", aboutDaemon)
	condDaemonNever = replicationConditions.add("daemon-never", Critical, "",
		"marsd has never run on {host}", "{host} replicates nothing",
		"systemctl start marsd", "{host}", aboutDaemon, lostContact)
	condDaemonStopped = replicationConditions.add("daemon-stopped", Critical, "",
		"marsd does not run on {host}", "{host} replicates nothing and serves no devices",
		"systemctl start marsd", "{host}", aboutDaemon, lostContact, expectedInDrain)
	condDaemonSilent = replicationConditions.add("daemon-silent", Warning, "", "marsd on {host} has sent no heartbeat for {age}",
		"the current state of {host} is unknown",
		"systemctl restart marsd", "{host}", aboutDaemon, lostContact, expectedInDrain)
	CondTreeUnwritable = replicationConditions.add("tree-unwritable", Critical, "", "{member} cannot write its tree: {cause}",
		"{member} accepts no commands and stores no changes from other nodes. "+
			"Its disks get no new data, and writes to its devices can stall. {repair}",
		"{command}", "{member}", aboutDaemon)
	CondBrokenLink = replicationConditions.add("broken-link", Warning, "", "broken link {error}",
		"marsd ignores the link, and its previous value stays in force{value}",
		"{command}", "{at}", reportedByEachNode)
	CondClockOff = replicationConditions.add("clock-off", Warning, "", "a clock is wrong: {text}",
		"logs and messages show wrong times. Set the clock, and keep it synchronized with NTP",
		"timedatectl set-ntp true", "{member}")
	condEmergencyLevel = replicationConditions.add("emergency-level", Warning, "",
		"the file system for logs on {host} is {fill} (emergency level {level})",
		"at level 3 secondaries stop fetching. At level 4 primaries enter emergency mode: "+
			"they write without a log, so their secondaries need a resync{use}",
		"{command}", "{at}", aboutSpace)
	condSpaceUsed = replicationConditions.add("space-used", Warning, "", "the file system for logs on {host} is {fill}",
		"when it is full, primaries enter emergency mode, and secondaries get no new data{use}",
		"{command}", "{at}", aboutSpace)
	condSpaceFree = replicationConditions.add("space-free", Warning, "", "the file system for logs on {host} is {fill}",
		"when it is full, primaries enter emergency mode, and secondaries get no new data{use}",
		"{command}", "{at}", aboutSpace)
	condInodesUsed = replicationConditions.add("inodes-used", Warning, "",
		"the file system for logs on {host} uses {percent} % of its inodes",
		"when none is left, {host} cannot write its tree. The action shows what uses them",
		"{command}", "{host}")
	CondMessage = replicationConditions.add("message", Warning, "", "{host} reports {key}: {text}",
		"look in the journal for the errors that led to this message",
		"journalctl -u marsd -n 20", "{host}")

	// Membership
	condNotInCluster = replicationConditions.add("not-in-cluster", Critical, "",
		"{host} is not in the cluster: it has left, or was removed while it was unreachable",
		"{host} gets no new data, and writes to its devices are not replicated. "+
			"To rejoin, stop marsd, empty {root}, start marsd, and then run the action",
		"marsadm join-cluster {peer} {addr}", "{host}")
	condGuest = replicationConditions.add("guest", Info, "",
		"{host} is a guest: it has no disk for the resource", "{host} cannot be promoted",
		"marsadm join-resource {res} {disks}", "{host}")
	CondOutsider = replicationConditions.add("outsider", Info, "", "{host} has no copy of the resource. Members: {members}", "",
		"marsadm join-resource {res} {disks}", "{host}")
	condUnconfirmed = replicationConditions.add("unconfirmed", Critical, "disk",
		"the disk of {member} is not known to be a replica, because the machine was reinstalled or restored, "+
			"or a node has brought back outdated cluster metadata",
		"marsd does not use the disk. The action resyncs {memberdisk}, which overwrites the blocks that differ. "+
			"If that disk has another use now, or the resource was deleted, run instead: marsadm leave-resource {res}",
		"marsadm join-resource {res} {memberdisk}", "{member}")
	condPrimaryReplaced = replicationConditions.add("primary-replaced", Critical, "",
		"the primary {lost} was reinstalled or restored, and does not use its disk. "+
			"{best} has every write that {lost} had reported to the cluster",
		"the resource is down. The action promotes {best}. "+
			"Afterwards run on {lost}: marsadm join-resource {res} {lostdisk}. "+
			"If the resource was deleted, and a node with outdated cluster metadata has brought it back, "+
			"run on {lost}: marsadm leave-resource {res}",
		"marsadm primary {res}", "{best}", NotServed)
	condPrimaryReplacedAhead = replicationConditions.add("primary-replaced-ahead", Critical, "",
		"the primary {lost} was reinstalled or restored, and does not use its disk. "+
			"{best} lacks {missing} that {lost} had written",
		"the resource is down. The action adopts the old disk {lostdisk}. "+
			"If that disk is lost, continue without these writes, on {best}: marsadm pause-fetch {res}; marsadm primary "+
			"--force {res}",
		"marsadm primary --force {res}", "{lost}", NotServed)
	condPrimaryReplacedBehind = replicationConditions.add("primary-replaced-behind", Critical, "",
		"the primary {lost} was restored from an older state than that of {best}. "+
			"{best} lacks {missing} that {lost} had written since",
		"the resource is down. If only the cluster metadata of {lost} was restored, its disk {lostdisk} may "+
			"still have these writes, so copy that disk first. The action promotes {best} without them",
		"marsadm pause-fetch {res}; marsadm primary --force {res}", "{best}", NotServed)
	condPrimaryReplacedAlone = replicationConditions.add("primary-replaced-alone", Critical, "",
		"the primary {lost} was reinstalled or restored, or a node has brought back outdated cluster metadata, "+
			"and no other member has a usable copy",
		"the resource is down. The action adopts the old disk {lostdisk}. "+
			"If the resource was deleted, run on {lost}: marsadm leave-resource {res}",
		"marsadm primary --force {res}", "{lost}", lastCopy, NotServed)

	// Disk
	condDiskMissing = replicationConditions.add("disk-missing", Critical, "disk",
		"the disk {disk} of {host} is missing, or is neither a block device nor a regular file",
		"{host} has no replica. Check that the path exists and leads to the right disk",
		"ls -l {disk}", "{host}")
	condDiskLostPrimary = replicationConditions.add("disk-lost-primary", Critical, "disk",
		"the primary {host} has lost its disk {disk}; {replica} has a healthy copy",
		"{host} cannot serve the resource after its next restart. If a mount only hides the disk, unmount it. "+
			"Otherwise hand over with the action, and then replace the disk: leave-resource, then join-resource with "+
			"the new one",
		"marsadm primary {res}{live}", "{replica}")
	condPrimaryWithoutDisk = replicationConditions.add("primary-without-disk", Critical, "",
		"the designated primary {lost} cannot use its disk{reason}",
		"the resource is down. The action promotes {replica}, which has every write of {lost}, or fetches the rest "+
			"from its log",
		"marsadm primary {res}", "{replica}", NotServed)
	condPrimaryWithoutDiskAhead = replicationConditions.add("primary-without-disk-ahead", Critical, "",
		"the designated primary {lost} cannot use its disk{reason}",
		"the resource is down. {lacks}. To keep these writes, give {lost} its disk {lostdisk} back. "+
			"The action promotes {replica} without them",
		forcedFailover, "{replica}", NotServed)
	condPrimaryWithoutDiskAlone = replicationConditions.add("primary-without-disk-alone", Critical, "",
		"the designated primary {lost} cannot use its disk{reason}",
		"the resource is down, and no other reachable member has a healthy copy. Give {lost} its disk back. "+
			"The action shows whether the path exists",
		"ls -l {lostdisk}", "{lost}", lastCopy, withoutSuccessor, NotServed)
	condDiskFull = replicationConditions.add("disk-full", Critical, "",
		"disk {disk} of {host} has no space left in its file system or thin pool",
		"new writes stay in the log{reserve}. The action shows the free space. "+
			"Enlarge that file system or pool, or free space in it{escape}",
		"df -h {disks}", "{host}")
	condDiskFailedPrimary = replicationConditions.add("disk-failed-primary", Critical, "",
		"disk {disk} of the primary {host} failed: {error}",
		"{replica} has a healthy copy{reserve}. Hand over with the action, and then replace the disk: "+
			"leave-resource, then join-resource with the new one",
		"marsadm primary {res}{live}", "{replica}")
	condDiskFailed = replicationConditions.add("disk-failed", Critical, "", "disk {disk} of {host} failed: {error}",
		"{host} cannot be promoted. Look for I/O errors in the kernel log. "+
			"To replace the disk, run leave-resource, then join-resource with the new one. "+
			"If the disk works again: marsadm clear-disk-error {res}",
		"dmesg | tail", "{host}")
	condDiskFailedLast = replicationConditions.add("disk-failed-last", Critical, "",
		"disk {disk} of {host} failed: {error}. No other reachable member has a healthy copy",
		"all data are at risk{reserve}. Look for I/O errors in the kernel log. "+
			"Before you replace the disk, bring an absent member back, or let another node join. "+
			"If the disk works again: marsadm clear-disk-error {res}",
		"dmesg | tail", "{host}", lastCopy)
	CondDiskExchanged = replicationConditions.add("disk-exchanged", Critical, "disk",
		"the disk {disk} was exchanged, or changed by another program: {differ} of {places} sampled places differ",
		"marsd does not use the disk. Give {host} its own disk back, or overwrite this one with the action",
		"marsadm invalidate {res}", "{host}", RepairedByInvalidate)
	condDiskExchangedPrimary = replicationConditions.add("disk-exchanged-primary", Critical, "disk",
		"the disk {disk} was exchanged, or changed by another program: {differ} of {places} sampled places differ",
		"the resource is down. Give {host} its own disk back. "+
			"Or promote {replica} with the action, and then resync, on {host}: marsadm invalidate {res}",
		"marsadm primary {res}", "{replica}", NotServed)
	condDiskExchangedLast = replicationConditions.add("disk-exchanged-last", Critical, "disk",
		"the disk {disk} was exchanged, or changed by another program: {differ} of {places} sampled places differ",
		"the resource is down. Give {host} its own disk back. "+
			"The action accepts this disk as it is instead, and loses what MARS has written where it differs",
		"marsadm primary --force {res}", "{host}", lastCopy, NotServed)
	CondDiskEdited = replicationConditions.add("disk-edited", Critical, "disk",
		"the disk {disk} of {host} was changed while it was closed, and a scrub has found it different",
		"marsd does not use the disk. The action overwrites it with the content of the primary, which discards the change",
		"marsadm invalidate {res}", "{host}", RepairedByInvalidate)
	condDetaching = replicationConditions.add("detaching", Warning, "disk",
		"{host} is detaching its disk", "marsd is writing the rest of the log to the disk",
		"marsadm wait-resource {res} is-attach-off", "{host}")
	condDetached = replicationConditions.add("detached", Warning, "disk",
		"the disk of {host} is detached", "{host} replicates nothing",
		"marsadm up {res}", "{host}")
	condNotAttached = replicationConditions.add("not-attached", Critical, "disk",
		"marsd on {host} has not opened the disk {disk}{reason}",
		"{host} replicates nothing. Look in the journal for an error about this disk",
		"journalctl -u marsd -n 20", "{host}")

	// Histories
	CondSplitBrain = replicationConditions.add("split-brain", Critical, "", "split brain: {reason}. {sides}",
		"nothing is replicated between the sides. The action keeps the data of {keep} and discards {loses}{hint}",
		"marsadm invalidate {res}", "{losers}", RepairedByInvalidate)
	condSplitBrainEmpty = replicationConditions.add("split-brain-empty", Critical, "",
		"split brain: {lose} {how}, and has written nothing. {sides}",
		"nothing is replicated between the sides. The action makes {taker} primary. "+
			"Afterwards run on {losers}, which discards {loses}: marsadm invalidate {res}{hint}. "+
			"To continue with {primary} and discard the writes that it lacks, run on {others}: marsadm invalidate {res}",
		forcedFailover, "{taker}")
	condSplitBrainNoPrimary = replicationConditions.add("split-brain-no-primary", Critical, "",
		"split brain: {reason}. {sides}, and no host is designated to be primary",
		"the resource is down. The action continues with the data of {taker}. "+
			"Afterwards run on {losers}, which discards {loses}: marsadm invalidate {res}{hint}",
		forcedFailover, "{taker}", NotServed)
	condSplitBrainSilent = replicationConditions.add("split-brain-silent", Warning, "",
		"{lose} has {loses} that {keep} lacks, and has been unreachable for {age}",
		"continue with {keep}, and watch for {lose} to return. "+
			"MARS then reports a split brain, and you decide whose data to keep",
		"marsadm view --watch {res}", "{keep}", effectOfSilence)
	CondCreatedTwice = replicationConditions.add("created-twice", Critical, "",
		"split brain: {keep} and {lose} have both created the resource, each from its own disk",
		"nothing is replicated between the sides. The action keeps the disk of {keep} and overwrites all {size} of "+
			"{losedisk}{hint}. To keep both, run on {creator}: marsadm down {res}; marsadm leave-resource {res}; "+
			"marsadm create-resource OTHERNAME {losedisk}",
		"marsadm invalidate {res}", "{losers}", RepairedByInvalidate)
	condHistoryUnknown = replicationConditions.add("history-unknown", Warning, "",
		"the histories of the members cannot be compared: {reason}",
		"a split brain would go unnoticed. Members publish their histories again when they are connected",
		"marsadm wait-cluster", "{host}")
	CondBeforeGap = replicationConditions.add("before-gap", Critical, "disk",
		"{behind} needs a resync: its copy ends at {position}, and later writes of {writer} are in no log (after "+
			"emergency mode, a discarded log end or a change of disks)",
		"{behind} gets no new data, but its copy is consistent. The action starts the resync, if auto-resync does not",
		"marsadm invalidate {res}", "{behind}", RepairedByInvalidate)
	CondEmergency = replicationConditions.add("emergency", Critical, "disk", "{writer} is in emergency mode: {reason}",
		"{writer} logs nothing, and the other members get no new data{use}. "+
			"When emergency mode has ended, they resync automatically. If auto-resync is off, resync each of them: marsadm invalidate {res}",
		"{command}", "{at}")
	CondLogRefused = replicationConditions.add("log-refused", Critical, "disk", "replay on {host} has refused a log: {text}",
		"the disk of {host} is unchanged and gets no new data. The action resyncs it from the primary {primary}",
		"marsadm invalidate {res}", "{host}", RepairedByInvalidate)
	condLogRefusedPrimary = replicationConditions.add("log-refused-primary", Critical, "disk",
		"replay on {host} has refused a log: {text}",
		"the resource is down, and the disk of {host} is unchanged. "+
			"The action promotes {best}, which has a usable copy{hint}. "+
			"Afterwards run on {host}: marsadm invalidate {res}",
		"{command}", "{best}", NotServed)
	condLogRefusedLast = replicationConditions.add("log-refused-last", Critical, "disk",
		"replay on {host} has refused a log: {text}",
		"the resource is down, and no other member has a usable copy. "+
			"The action continues with the unchanged disk of {host}, and discards the writes of the refused log and of "+
			"later ones",
		forcedFailover, "{host}", lastCopy, NotServed)
	CondLogMissing = replicationConditions.add("log-missing", Critical, "disk",
		"{host} lacks the log that replay needs next, at {position}",
		"{host} gets no new data unless a member still has this log. "+
			"The action resyncs the disk from the primary {primary} instead",
		"marsadm invalidate {res}", "{host}", RepairedByInvalidate)
	condLogDamagedPrimary = replicationConditions.add("log-damaged-primary", Critical, "",
		"the log of {host} is damaged at {position}, with {bytes} bytes of log after it",
		"the resource is down. If another member has these bytes, promote that member instead. "+
			"The action promotes {host}, and discards the log after the damage",
		"marsadm primary --force {res}", "{host}", NotServed)
	condLogDamagedElsewhere = replicationConditions.add("log-damaged-elsewhere", Critical, "",
		"the log of {host} is damaged at {position}. {best} has every write that {host} had reported to the cluster",
		"the resource is down. The action promotes {best}. Afterwards run on {host}: marsadm invalidate {res}",
		forcedFailover, "{best}", NotServed)
	CondLogDamaged = replicationConditions.add("log-damaged", Critical, "",
		"the log of {host} is damaged at {position}, with {bytes} bytes of log after it",
		"{host} gets no new data from the primary {primary}. The action resyncs its disk",
		"marsadm invalidate {res}", "{host}", RepairedByInvalidate)
	condReplayRefetch = replicationConditions.add("replay-refetch", Critical, "disk",
		"replay stopped on {host} at {position}: {error}",
		"marsd fetches the log again from that position, which repairs it if it is damaged only on {host}{hint}",
		"{command}", "{at}")
	condReplayDamagedPaused = replicationConditions.add("replay-damaged-paused", Critical, "disk",
		"replay stopped on {host} at {position}: {error}. Fetching is paused, so marsd cannot get an intact log",
		"{host} gets no new data",
		"marsadm resume-fetch {res}", "{host}")
	condReplayDamagedElsewhere = replicationConditions.add("replay-damaged-elsewhere", Critical, "disk",
		"replay stopped on {host} at {position}: {error}. {where}. {best} has the writes after the damage",
		"the resource is down. The action promotes {best}",
		"marsadm primary {res}", "{best}", NotServed)
	condReplayDamagedPrimary = replicationConditions.add("replay-damaged-primary", Critical, "disk",
		"replay stopped on {host} at {position}: {error}. {where}",
		"the resource is down. If another member has the writes after the damage, promote that member instead. "+
			"The action promotes {host}, and discards these writes",
		forcedFailover, "{host}", NotServed)
	condReplayDamagedSource = replicationConditions.add("replay-damaged-source", Critical, "disk",
		"replay stopped on {host} at {position}: {error}. {where}, and {primary} still writes it",
		"{host} gets no new data. The action begins a new log. Afterwards run on {host}: marsadm invalidate {res}",
		"marsadm log-rotate {res}", "{primary}")
	CondReplayDamaged = replicationConditions.add("replay-damaged", Critical, "disk",
		"replay stopped on {host} at {position}: {error}. {where}",
		"{host} gets no new data. The action resyncs its disk from the primary {primary}",
		"marsadm invalidate {res}", "{host}", RepairedByInvalidate)

	// Replication
	CondSecretDiffers = replicationConditions.add("secret-differs", Warning, "",
		"the cluster secret of {wrong} differs from that of {right}",
		"{wrong} and {right} refuse each other's connections, so nothing is replicated between them",
		"scp {right}:/etc/mars/secret /etc/mars/secret", "{wrong}")
	CondPrimarySilent = replicationConditions.add("primary-silent", Warning, "",
		"the primary {primary} ({addr}) has been unreachable for {age}{reason}",
		"{host} does not know what {primary} has written since then{hint}. "+
			"If {primary} stays down, fail over on {taker}: marsadm failover {res}",
		"{command}", "{at}", lostContact, lostPrimary)
	condPrimarySilentPartial = replicationConditions.add("primary-silent-partial", Warning, "",
		"the primary {primary} ({addr}) has been unreachable for {age}{reason}",
		"no other member has all volumes{hint}. If {primary} stays down, fail over on {taker}, which removes "+
			"{volumes} from the resource: marsadm failover {res}",
		"{command}", "{at}", lostContact, lostPrimary)
	CondPrimarySilentLast = replicationConditions.add("primary-silent-last", Warning, "",
		"the primary {primary} ({addr}) has been unreachable for {age}{reason}",
		"no other member has a complete copy, so a failover is not possible{hint}",
		"{command}", "{at}", lostContact, lostPrimary, withoutSuccessor)
	CondPrimaryUnheard = replicationConditions.add("primary-unheard", Warning, "",
		"no heartbeat has arrived from the primary {primary} ({addr}) yet{reason}",
		"{host} does not know what {primary} writes{hint}",
		"{command}", "{at}", lostContact, lostPrimary)
	condSyncPaused = replicationConditions.add("sync-paused", Critical, "replication",
		"syncing is paused on {host} at {done}, {left} left",
		"{host} cannot be promoted",
		"marsadm resume-sync {res}", "{host}", hiddenByCause)
	CondSyncRunning = replicationConditions.add("sync-running", Warning, "disk",
		"{host} is syncing its disk, {left} left{remaining}",
		"{host} cannot be promoted until it has finished. Watch that the remaining amount shrinks",
		"marsadm view --watch {res}", "{host}", InProgress)
	CondSyncStarting = replicationConditions.add("sync-starting", Warning, "disk",
		"{host} is about to sync its disk, {left} left",
		"{host} cannot be promoted until it has finished. Watch for the state Syncing",
		"marsadm view --watch {res}", "{host}", InProgress)
	CondSyncQueued = replicationConditions.add("sync-queued", Warning, "disk",
		"{host} waits for its turn to sync its disk, {left} left",
		"{host} cannot be promoted until it has finished. Watch for the state Syncing. "+
			"To let more resources sync at once: marsadm set-global-sync-limit-value",
		"marsadm view --watch {res}", "{host}", InProgress)
	condSyncWaiting = replicationConditions.add("sync-waiting", Critical, "disk",
		"{host} is waiting to sync its disk, {left} left{reason}",
		"{host} cannot be promoted{hint}",
		"{command}", "{at}", hiddenByCause)
	condSourceUnreadable = replicationConditions.add("source-unreadable", Critical, "",
		"disk {sourcedisk} of the primary {primary} failed: {error}. "+
			"No other reachable member has an intact copy of these blocks",
		"{host} cannot sync beyond these blocks. Look for I/O errors in the kernel log",
		"dmesg | tail", "{primary}", aboutSource)
	condSourceFailing = replicationConditions.add("source-failing", Warning, "",
		"disk {sourcedisk} of the primary {primary} failed: {error}",
		"the resync reads these blocks from {replica}, which has a healthy copy. The action hands over to that member",
		"marsadm primary {res}{live}", "{replica}", aboutSource)
	condFetchPaused = replicationConditions.add("fetch-paused", Warning, "replication",
		"fetching is paused on {host}{unfetched}",
		"{host} gets no new data",
		"marsadm resume-fetch {res}", "{host}", hiddenByCause)
	condFetchPausedSilent = replicationConditions.add("fetch-paused-silent", Warning, "replication",
		"fetching is paused on {host}{unfetched}, and the primary {primary} has been unreachable for {age}",
		"if {primary} stays down, fail over on {host}: marsadm failover {res}. "+
			"If {primary} comes back instead: marsadm resume-fetch {res}{hint}",
		"{command}", "{at}", lostPrimary)
	condFetchStalled = replicationConditions.add("fetch-stalled", Warning, "",
		"{host} lacks {left} of log and fetches nothing{reason}",
		"{host} gets no new data{hint}", "{command}", "{at}", hiddenByCause)
	condFetchRunning = replicationConditions.add("fetch-running", Info, "", "{host} fetches {left} of log{remaining}",
		"this is normal. Watch that the backlog shrinks",
		"marsadm view --watch {res}", "{host}")
	condReplayPaused = replicationConditions.add("replay-paused", Warning, "replication",
		"replay is paused on {host}, with {left} of fetched log waiting",
		"the disk of {host} falls behind, and all members keep logs for it. "+
			"A failover to {host} has to replay them first",
		"marsadm resume-replay {res}", "{host}", hiddenByCause)
	condReplayStalled = replicationConditions.add("replay-stalled", Critical, "",
		"{host} has {left} of log to replay and replays nothing",
		"the disk of {host} falls behind. Look in the journal for an error of replay or of the disk",
		"journalctl -u marsd -n 20", "{host}", hiddenByCause)
	condReplayRunning = replicationConditions.add("replay-running", Info, "", "{host} replays {left} of log{remaining}",
		"this is normal. Watch that the disk keeps up with the fetched log",
		"marsadm view --watch {res}", "{host}")
	CondNotConsistent = replicationConditions.add("not-consistent", Critical, "disk",
		"the disk of {host} is not consistent yet: replay has to catch up with the writes that arrived while it was "+
			"syncing",
		"{host} cannot be promoted until then. Watch for the state InConsistent to end",
		"marsadm view --watch {res}", "{host}", InProgress)
	CondBehind = replicationConditions.add("behind", Warning, "", "{host} is {age} behind the primary",
		"a forced failover to {host} would lose the writes of that period. Watch whether the backlog shrinks",
		"marsadm view --watch {res}", "{host}", aboutLag, PassingLag)
	CondNotReplayed = replicationConditions.add("not-replayed", Warning, "",
		"the disk of {host} is {age} behind the primary. Its log is {log}",
		"a failover to {host} has to replay the log first. Watch whether the backlog shrinks",
		"marsadm view --watch {res}", "{host}", aboutLag, PassingLag)
	CondBacklog = replicationConditions.add("backlog", Warning, "",
		"{host} has a backlog of {left} of log that it has not replayed",
		"a failover to {host} has to replay it first. Watch whether the backlog shrinks",
		"marsadm view --watch {res}", "{host}", aboutLag, PassingLag)

	// Device
	condDeviceFailed = replicationConditions.add("device-failed", Critical, "", "the device {device} on {host} failed: {error}",
		"applications get I/O errors. Look in the journal for the first error in writing the log",
		"journalctl -u marsd -n 20", "{host}")
	condDeviceHangs = replicationConditions.add("device-hangs", Warning, "",
		"{count} requests on {device} of {host} have been hanging for {age}",
		"applications wait. Look for a disk with a high await or %util",
		"iostat -x 1 3", "{host}")
	condSwapOnDevice = replicationConditions.add("swap-on-device", Warning, "", "{host} swaps to {device}",
		"{host} can hang when memory is short, because marsd needs memory to write. "+
			"The action lists the swap areas. Move this one to another disk",
		"swapon --show", "{host}")

	// Other members
	CondNoLivingCopy = replicationConditions.add("no-living-copy", Critical, "",
		"no running node has a complete copy. Members: {members}",
		"the resource is down until a member with a complete copy returns. "+
			"The action shows which members are unreachable",
		"marsadm status {res}", "{host}", tooFewMembers, NotServed)
	CondOldPrimarySilent = replicationConditions.add("old-primary-silent", Warning, "",
		"the old primary {member} ({addr}) has been unreachable for {age}{reason}",
		"anything that {member} has written since then is only on its own disk. "+
			"When it is back, it follows {host}, or MARS reports a split brain",
		"{command}", "{at}", lostContact)
	CondReplicaBeforeGap = replicationConditions.add("replica-before-gap", Critical, "",
		"the replica on {member} needs a resync: later writes of {host} are in no log (after emergency mode, a "+
			"discarded log end or a change of disks)",
		"{member} gets no new data. The action starts the resync, if auto-resync does not",
		"marsadm invalidate {res}", "{member}", RepairedByInvalidate)
	condReplicaUnusable = replicationConditions.add("replica-unusable", Critical, "",
		"the replica on {member} has an error: {state}",
		"{member} cannot be promoted. The action shows the cause and the repair",
		"marsadm why {res}", "{member}")
	condReplicaFull = replicationConditions.add("replica-full", Critical, "",
		"the file system for logs on {member} is full (emergency level {level})",
		"{member} gets no new data, and logs are kept for it. The action shows what fills the file system",
		"marsadm why {res}", "{member}")
	condMemberTreeUnwritable = replicationConditions.add("member-tree-unwritable", Critical, "",
		"{member} runs, but cannot write its tree: {cause}",
		"the reported state of {member} is out of date. "+
			"It can neither hand over nor be promoted, and writes to its devices can stall. {repair}",
		"{command}", "{member}")
	CondReplicaStopped = replicationConditions.add("replica-stopped", Warning, "", "marsd on {member} is stopped",
		"its replica gets no new data"+logsKept, "systemctl start marsd", "{member}", lostContact, expectedInDrain)
	CondReplicaUnheard = replicationConditions.add("replica-unheard", Warning, "",
		"no heartbeat has arrived from the replica on {member} ({addr}) yet{reason}",
		"{member} cannot be promoted{hint}",
		"{command}", "{at}", lostContact, expectedInDrain)
	CondReplicaSilent = replicationConditions.add("replica-silent", Warning, "",
		"the replica on {member} ({addr}) has been unreachable for {age}{reason}",
		"it gets no new data"+logsKept+"{hint}",
		"{command}", "{at}", lostContact, expectedInDrain)
	CondNotConnected = replicationConditions.add("not-connected", Warning, "", "{from} cannot connect to {to} ({addr}){reason}",
		"{from} can get no data from {to}, now or after a handover{hint}", "{command}", "{at}")
	CondReplicaBehind = replicationConditions.add("replica-behind", Warning, "",
		"the replica on {member} is {age} behind the primary",
		"a forced failover to {member} would lose the writes of that period. "+
			"The action shows whether fetching or replay holds it up",
		"marsadm why {res}", "{member}", PassingLag)
	CondReplicaNotReplayed = replicationConditions.add("replica-not-replayed", Warning, "",
		"the disk of {member} is {age} behind the primary. Its log is {log}",
		"a failover to {member} has to replay the log first. Logs are kept for it. "+
			"The action shows what holds up replay",
		"marsadm why {res}", "{member}", PassingLag)

	// Sync modes
	CondFlushWaits = replicationConditions.add("flush-waits", Critical, "",
		"applications on {primary} wait for FLUSH, because sync mode {mode} needs {needed}, but {cause}",
		"commits stall until enough members have the log{hint}",
		"{command}", "{at}", blocksApplication, tooFewMembers)
	CondFlushWillWait = replicationConditions.add("flush-will-wait", Warning, "", "sync mode {mode} needs {needed}, but {cause}",
		"applications on {primary} will stall at their next FLUSH{hint}",
		"{command}", "{at}", blocksApplication, tooFewMembers)

	// Nothing is wrong.
	condPrimaryFine = replicationConditions.add("primary-fine", Info, "",
		"no problem: {host} is primary, its device {device} is ready and {use}", "", "", "", aboutLag)
	condSecondaryFine = replicationConditions.add("secondary-fine", Info, "",
		"no problem: everything that {primary} is known to have written is on the disk",
		"", "", "", aboutLag)
)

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
	"err-other-disk":             {"disk-exchanged", "disk-edited"},
	"err-unconfirmed-member":     {"unconfirmed", "primary-replaced"},
	message.KeyProtected:         {"protection-holds"},
	message.KeyPreResyncSnapshot: {"kept-state-full"},
	"err-left-cluster":           {"not-in-cluster"},
	"err-splitbrain-detected":    {"split-brain", "created-twice"},
	"err-log-not-contiguous":     {"before-gap", "emergency", "split-brain"},
	message.KeyEmergency:         {"emergency"},
	"err-space-low":              {"emergency"},
	"wrn-space-low":              {"emergency"},
	message.KeyReplayStop:        {"log-", "replay-damaged", "replay-refetch", "before-gap", "split-brain", "copy-outdated"},
	message.KeyRefetch:           {"replay-damaged", "replay-refetch", "copy-outdated"},
	message.KeyInconsistent:      {"primary-syncing", "primary-lacks-volume", "not-consistent", "sync-"},
	message.KeySyncStalled:       {"sync-", "source-", "volume-copy"},
	message.KeyFetchStalled: {"fetch-", "primary-silent", "secret-differs", "not-connected", "log-missing",
		"replay-damaged", "copy-outdated", "copy-sync-refused"},
	"wrn-device-slow":   {"device-hangs", "flush-waits", "fenced"},
	waitingMessage:      {"flush-waits", "fenced"},
	"wrn-sync-degraded": {"no-standby"},
}
