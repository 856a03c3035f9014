package status

// verifyConditions is the part of Conditions about scrubs.
var verifyConditions table

// The conditions of verifyConditions.
var (
	condCopyDiffers = verifyConditions.add("copy-differs", Critical, "",
		"the copy of {member} differs from the majority in {ranges}",
		"as primary, {member} would depend on a replica for correct data in these ranges. "+
			"The action overwrites them with the content of the majority",
		"marsadm verify --repair {res}", "{host}")
	condCopyChanged = verifyConditions.add("copy-changed", Critical, "",
		"the copy of {member} has changed without a write in {ranges}, and another copy has not",
		"as primary, {member} would depend on a replica for correct data in these ranges. "+
			"The action restores the content that a checksum, the majority or the log proves. Otherwise add --from HOST",
		"marsadm verify --repair {res}", "{host}")
	condContentChanged = verifyConditions.add("content-changed", Warning, "",
		"the copy of {member} has changed without a write in {ranges}",
		"its disk has corrupted these data, or another program has written there. "+
			"The action restores the content of the majority or of the log. "+
			"If neither has other content, it changes nothing: check these data, write them again if they are wrong, and accept them with --from {member}",
		"marsadm verify --repair {res}", "{host}")
	condCopiesDiffer = verifyConditions.add("copies-differ", Critical, "",
		"the copies of {members} differ in {ranges}, and no majority tells which one is right",
		"after a handover, applications would read different data there. "+
			"The action repairs the sectors that the log decides, and changes no other. "+
			"If a difference remains, add --from HOST, which overwrites the other copies with that of HOST",
		"marsadm verify --repair {res}", "{host}")
	condEditSuspected = verifyConditions.add("edit-suspected", Warning, "",
		"another program may have written to the disk of {member} while it was closed",
		"marsd compares that copy with the others, and repairs nothing until it has the result. "+
			"That needs a second member, and no long replay delay on {member}. The action waits for the result",
		"marsadm verify {res}", "{host}")
	condCopyEdited = verifyConditions.add("copy-edited", Critical, "",
		"the disk of {member} was changed while it was closed, and differs from other copies in {ranges}",
		"after a handover, applications would read different data there. marsd repairs nothing until you say which copy is right. "+
			"The action overwrites the other copies with that of HOST. Against a majority it also needs --force",
		"marsadm verify --repair {res} --from HOST", "{host}")
	condCopyUnreadable = verifyConditions.add("copy-unreadable", Critical, "", "the copy of {member} {defect}",
		"as primary, {member} would depend on a replica to read these ranges. "+
			"The action rewrites them from another copy. If they stay unreadable, replace the disk",
		"marsadm verify --repair {res}", "{host}")
	condVerifyOverdue = verifyConditions.add("verify-overdue", Warning, "",
		"a scrub is scheduled every {interval}, but none has confirmed the data of {members} for two intervals{hint}",
		"a difference or a bad sector would stay unnoticed. "+
			"If a scrub takes longer than the interval, raise the setting verify-rate",
		"marsadm verify {res}", "{host}")
)

// isAboutVerify reports whether a condition is about scrubs.
func isAboutVerify(name string) bool {
	return verifyConditions.has(name)
}
