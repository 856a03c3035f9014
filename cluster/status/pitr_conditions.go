package status

// pitrConditions is the part of Conditions about snapshots, failover tests, retention and rollbacks.
var pitrConditions table

// The conditions of pitrConditions.
var (
	condProtectionHolds = pitrConditions.add("protection-holds", Warning, "",
		"{member} has stopped replicating to protect its recovery window: {cause}",
		"{member} gets no new data, and the members keep their logs for it. "+
			"Free some space, or withdraw the request. The action lifts the protection, which can delete recovery points",
		"marsadm set-protection {res} off", "{member}")
	condLastCopyElsewhere = pitrConditions.add("last-copy-elsewhere", Info, "",
		"{host} protects the last copy of the deleted {resources}",
		"marsadm timeline and marsadm snapshot open it there",
		"", "")
	condLastCopy = pitrConditions.add("last-copy", Warning, "",
		"the resource was deleted on the other nodes, and {host} protects its last copy",
		"{host} gets no new data, and its recovery points do not expire. The action lists them. "+
			"Copy what you need from marsadm snapshot; marsadm set-protection {res} off deletes this copy and its recovery points",
		"marsadm timeline {res}", "{host}")
	condProtectedRemoved = pitrConditions.add("protected-removed", Warning, "",
		"another node has removed {host} from the resource, and {host} protects its recovery window",
		"{host} gets no new data, and its recovery points do not expire. The action lists them. "+
			"marsadm join-resource --force with the same disk makes it a member again; marsadm set-protection {res} off "+
			"deletes its snapshots and its recovery points",
		"marsadm timeline {res}", "{host}")
	condSnapshotEnded = pitrConditions.add("snapshot-ended", Warning, "",
		"snapshot {name} on {member} is no longer usable: {cause}{others}",
		"its content is lost, and its readers got I/O errors. Replication is not affected",
		"marsadm snapshot-delete {res} {names}", "{member}")
	condSnapshotNotExported = pitrConditions.add("snapshot-not-exported", Warning, "",
		"snapshot {name} on {member} lacks its socket or its block device: {cause}",
		"its content is kept, and marsd tries again. Look in the journal for an error about this snapshot",
		"journalctl -u marsd -n 20", "{member}")
	condRehearsalFailed = pitrConditions.add("rehearsal-failed", Warning, "",
		"the last failover test on {member} has failed with exit code {code} after {took}",
		"the application may not start after a failover to {member}. Repair the cause. "+
			"The warning clears when a test passes there",
		"marsadm rehearse {res} -- COMMAND", "{member}")
	condDrillFailed = pitrConditions.add("drill-failed", Warning, "", "the last drill on {member} has failed: {cause}",
		"the application may not start after a failover to {member}, which has the output in {file}. "+
			"Repair the cause. The action repeats the drill, which marsd also does within a day",
		"marsadm rehearse {res}", "{member}")
	condDrillOverdue = pitrConditions.add("drill-overdue", Warning, "",
		"the drill that is scheduled every {interval} is overdue: {cause}",
		"nothing shows that a failover would work. Remove the cause. The action runs the drill at once",
		"marsadm rehearse {res}", "{on}")
	condRetentionShort = pitrConditions.add("retention-short", Warning, "",
		"the recovery window on {member} is shorter than its retention of {wanted}: {cause}",
		"{range}. Replication is not affected. The action shows the window and the space that it uses. "+
			"Give it more space, or set another retention, which also clears this warning",
		"marsadm timeline {res}", "{member}")
	condMarkNotKept = pitrConditions.add("mark-not-kept", Warning, "",
		"{member} cannot keep the restore point {name}{others}: {cause}",
		"the restore point expires there with the retention, and marsd tries again until then. "+
			"The action shows how far back the recovery window reaches. Remove the cause, or delete the restore point",
		"marsadm timeline {res}", "{member}")
	condSnapshotDirMissing = pitrConditions.add("snapshot-dir-missing", Critical, "",
		"{member} cannot open its snapshots and its recovery window: {cause}",
		"writes to its disk wait until two minutes after the start of marsd. "+
			"Then they destroy the snapshots and the recovery window, unless these are protected. "+
			"Check that the file system of the snapshots is mounted",
		"findmnt", "{member}")
	condRetentionDamaged = pitrConditions.add("retention-damaged", Warning, "",
		"{member} has lost a part of its recovery window: {cause}",
		"{range}. Replication is not affected. The action shows what is left. "+
			"The warning clears when the lost part would have expired, or when you set another retention",
		"marsadm timeline {res}", "{member}")
	CondRewindRunning = pitrConditions.add("rewind-running", Warning, "",
		"{member} {does}: {progress}", "the device appears when that is complete",
		"marsadm wait-resource {res} is-device", "{member}", InProgress)
	condRewindStuck = pitrConditions.add("rewind-stuck", Critical, "",
		"a rollback was interrupted on {member}, and marsd cannot undo it: {cause}",
		"the disk may be a mixture of two points in time, so {member} exports no device as a primary. "+
			"Roll back again, or accept the content with marsadm rewind {res} --keep-content --force",
		"marsadm rewind {res} --to TIME", "{primary}")
)
