// Package poolstatus reports on pools and copies, and finds their conditions.
package poolstatus

import "mars/cluster/internal/state/condition"

// Conditions is the part of status.Conditions that this package finds.
var Conditions = []condition.Row{
	{"pool-broken", condition.Warning, "", "{host} cannot use its pool {pool}: {cause}",
		"no disk is made, enlarged or deleted there. If you have replaced its storage: marsadm reset-pool {pool}", "{command}", "{host}"},
	{"pool-low", condition.Warning, "", "the space below the pool {pool} on {host} runs out: {free} free for data",
		"the pool gets no new disks. When its data or metadata is full, writes to its disks fail. " +
			"Enlarge it, or move replicas",
		"{command}", "{host}"},
	{"pool-disk-unused", condition.Warning, "", "the pool {pool} on {host} has disks without a replica ({count}), such as {path}",
		"they take space. If you do not need their data, delete them with rm or lvremove", "ls -lL {path}", "{host}"},
	{"pool-disk-awaited", condition.Info, "", "{member} has not joined {res} with a disk of its pool {pool} yet",
		"marsd goes on by itself. A new resource begins when all its nodes have made their disks", "", ""},
	{"pool-disk-failed", condition.Warning, "", "{member} cannot provide a disk for {res} in its pool {pool}: {cause}",
		"marsd tries again. Repair the pool, or repeat the command that has ordered the disk. If a disk is lost, " +
			"make sure that another member is primary, and run on {member}: marsadm join-resource {res} --pool {pool}",
		"journalctl -u marsd -n 20", "{member}"},
	{"pool-copy-stopped", condition.Warning, "", "{member} has stopped its copy of {res}: the other disks of its pool {pool} need the remaining space",
		"the copy continues when you enlarge the pool. Otherwise cancel the move, or let that replica leave", "df -h", "{member}"},
	{"evacuated", condition.Info, "", "{host} is evacuated",
		"it gets a new replica only from a command that names it, until: marsadm evacuate {host} --lift", "", ""},
	{"copies-missing", condition.Warning, "", "{res} has {sound} of {wanted} sound copies{states}",
		"a further failure can lose it. {hint}", "{command}", "{on}"},
	{"copies-not-spread", condition.Warning, "", "the sound copies of {res} do not have {wanted} different values of {label}{states}",
		"one failure can hit several copies. {hint}", "{command}", "{on}"},
	{"copies-surplus", condition.Warning, "", "{res} has a surplus: {sound} sound copies instead of {wanted}",
		"they take space and bandwidth. marsd removes no replica by itself", "{command}", "{on}"},
	{"copy-stalled", condition.Warning, "", "the new copy of {res} on {member} makes no progress",
		"it counts as lost until it continues, so marsd chooses another node", "marsadm why {res}", "{member}"},
	{"copy-given-up", condition.Info, "", "marsd has given up the copy of {res} on {member}",
		"no logs are kept for it. If it returns, it can need a sync", "", ""},
	{"copy-outdated", condition.Critical, "", "the copy of {res} on {member} was given up, and the logs that it needs are deleted",
		"it gets no new data. With --replace-after, marsd runs the action after that span, unless that could lose data",
		"marsadm invalidate {res}", "{member}"},
	{"pool-order-unfinished", condition.Warning, "",
		"the pools have disks of {size} for {device}, but the command has not finished",
		"the new space is not used", "{command}", "{host}"},
	{"clone-running", condition.Info, "", "{member} copies {source} to {res}", "the clone is complete when all replicas have the data", "", ""},
	{"clone-incomplete", condition.Warning, "", "{res} is an incomplete clone of {source}",
		"it has no device. The action continues the copy; marsadm delete-resource {res} frees its disks", "{command}", "{member}"},
	{"restore-running", condition.Info, "", "{member} restores {res} from {source}", "it has no device until all replicas have the data", "", ""},
	{"restore-incomplete", condition.Warning, "", "{res} is an incomplete restore from {source}",
		"it has no device. The action continues the restore; marsadm delete-resource {res} cancels it", "{command}", "{member}"},
	{"move-unfinished", condition.Warning, "", "the move of {res} from {from} to {to} has not finished",
		"both nodes keep a replica{hint}", "marsadm move {res} {nodes}", "{host}"},
	{"move-removing", condition.Warning, "", "the {what} of {res} from {from} to {to} has not finished removing the replica on {leaver}",
		"that replica can be switched off. The action continues; marsadm move {res} {keeper} {leaver} keeps a replica there instead",
		"marsadm move {res} {leaver} {keeper}", "{host}"},
}
