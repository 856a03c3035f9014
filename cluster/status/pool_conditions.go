package status

// poolConditions is the part of Conditions about pools and copies.
var poolConditions table

// The conditions of poolConditions.
var (
	condPoolBroken = poolConditions.add("pool-broken", Warning, "", "{host} cannot use its pool {pool}: {cause}",
		"marsd cannot create, enlarge or delete disks there. Check that the action lists the storage of the pool. "+
			"If you have replaced that storage: marsadm reset-pool {pool}",
		"{command}", "{host}")
	condPoolLow = poolConditions.add("pool-low", Warning, "",
		"the storage of the pool {pool} on {host} is running out of space: {free} free for data",
		"the pool gets no new disks. When its data or metadata is full, writes to its disks fail. "+
			"The action shows how full it is. Enlarge it, or move replicas",
		"{command}", "{host}")
	condPoolDiskUnused = poolConditions.add("pool-disk-unused", Warning, "",
		"the pool {pool} on {host} has disks without a replica ({count}), such as {path}",
		"they take space. The action shows the size and the date of one. "+
			"If you do not need their data, delete them with rm or lvremove",
		"ls -lL {path}", "{host}")
	condPoolDiskAwaited = poolConditions.add("pool-disk-awaited", Info, "",
		"{member} has not joined with a disk of its pool {pool} yet",
		"marsd continues by itself. A new resource starts when all its nodes have created their disks",
		"", "")
	condPoolDiskFailed = poolConditions.add("pool-disk-failed", Warning, "",
		"{member} cannot provide a disk in its pool {pool}: {cause}",
		"marsd tries again. Look in the journal for an error about the pool. "+
			"Repair the pool, or repeat the command that requested the disk. "+
			"If a disk is lost, make sure that another member is primary, and run on {member}: marsadm join-resource "+
			"{res} --pool {pool}",
		"journalctl -u marsd -n 20", "{member}")
	condPoolCopyStopped = poolConditions.add("pool-copy-stopped", Warning, "",
		"{member} has stopped syncing, because the other disks of its pool {pool} need the remaining space",
		"syncing continues when you enlarge the pool. The action shows the free space. "+
			"Otherwise cancel the move, or remove that replica",
		"df -h", "{member}")
	condEvacuated = poolConditions.add("evacuated", Info, "", "{host} is evacuated",
		"it gets a new replica only from a command that names it, until: marsadm evacuate {host} --lift", "", "")
	CondCopiesMissing = poolConditions.add("copies-missing", Warning, "", "only {count} of {wanted} copies are healthy{states}",
		"one more failure can lose the data. {hint}",
		"{command}", "{on}", aboutCopies, tooFewMembers, PassingShortage)
	CondCopiesNotSpread = poolConditions.add("copies-not-spread", Warning, "",
		"the healthy copies are not spread over {wanted} different values of {label}{states}",
		"one failure can hit several copies. {hint}",
		"{command}", "{on}", aboutCopies, PassingShortage)
	CondCopiesSurplus = poolConditions.add("copies-surplus", Warning, "", "there are {count} healthy copies instead of {wanted}",
		"the surplus takes space and bandwidth. marsd removes no replica by itself",
		"{command}", "{on}", aboutCopies, PassingShortage)
	condCopyInOtherPool = poolConditions.add("copy-in-other-pool", Info, "",
		"the copy on {member} stays in the pool {pool}, although {wanted} is asked for",
		"marsd moves no copy by itself. {hint}", "{command}", "{on}")
	condCopyStalled = poolConditions.add("copy-stalled", Warning, "", "the new copy on {member} makes no progress",
		"it counts as lost until it continues, so marsd chooses another node. "+
			"The action shows what it is waiting for",
		"marsadm why {res}", "{member}")
	condPoolOrderUnfinished = poolConditions.add("pool-order-unfinished", Warning, "",
		"the pools have disks of {size} for {device}, but the command has not finished",
		"the new space is not used", "{command}", "{host}")
	condCloneRunning = poolConditions.add("clone-running", Info, "", "{member} is cloning the resource from {source}",
		"the clone is complete when all replicas have the data",
		"", "")
	condCloneIncomplete = poolConditions.add("clone-incomplete", Warning, "", "the resource is an incomplete clone of {source}",
		"it has no device. The action continues the copy; marsadm delete-resource {res} frees its disks",
		"{command}", "{member}")
	condRestoreRunning = poolConditions.add("restore-running", Info, "", "{member} is restoring the resource from {source}",
		"it has no device until all replicas have the data",
		"", "")
	condRestoreIncomplete = poolConditions.add("restore-incomplete", Warning, "",
		"the resource is an incomplete restore from {source}",
		"it has no device. The action continues the restore; marsadm delete-resource {res} cancels it",
		"{command}", "{member}")
	CondMoveUnfinished = poolConditions.add("move-unfinished", Warning, "",
		"the move from {from} to {to} has not finished", "both nodes keep a replica{hint}",
		"marsadm move {res} {nodes}", "{host}", PassingShortage)
	condMoveRemoving = poolConditions.add("move-removing", Warning, "",
		"the {what} from {from} to {to} has not finished removing the replica on {leaver}",
		"that replica may be detached. The action completes the removal; marsadm move {res} {keeper} {leaver} keeps "+
			"a replica there instead",
		"marsadm move {res} {leaver} {keeper}", "{host}")
)
