package finding

// PITRConditions is the part of status.Conditions about snapshots, rehearsals, retention and rewinds.
var PITRConditions = []Row{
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
	{"protected-removed", Warning, "", "another node has removed {host} from {res}, and {host} protects its past",
		"{host} gets no new data, and its past does not expire. marsadm join-resource --force with the same disk makes it a member again; " +
			"marsadm set-protection {res} off completes the removal",
		"marsadm timeline {res}", "{host}"},
	{"snapshot-ended", Warning, "", "snapshot {name} on {member} has ended: {cause}{others}",
		"its content is lost, and its readers have got I/O errors. Replication is not affected",
		"marsadm snapshot-delete {res} {names}", "{member}"},
	{"snapshot-not-exported", Warning, "", "snapshot {name} on {member} lacks its socket or its block device: {cause}",
		"its content is kept, and marsd tries again", "journalctl -u marsd -n 20", "{member}"},
	{"rehearsal-failed", Warning, "", "the last rehearsal on {member} has failed with exit code {code} after {took}",
		"the application may not start after a failover to {member}. Repair the cause. " +
			"The warning ends when a rehearsal passes there",
		"marsadm rehearse {res} -- COMMAND", "{member}"},
	{"retention-short", Warning, "", "{member} keeps less of the past than {wanted}: {cause}",
		"{range}. Replication is not affected. Give it more space, or set another retention, which also ends this warning",
		"marsadm timeline {res}", "{member}"},
	{"mark-not-kept", Warning, "", "{member} cannot keep mark {name}{others}: {cause}",
		"the mark expires there with the retention, and marsd tries again until then. Remove the cause, or delete the mark",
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
}
