package status

// admissionConditions is the part of Conditions about keys, secrets and the rights of nodes.
var admissionConditions table

// The conditions of admissionConditions.
var (
	condOldSecretStays = admissionConditions.add("old-secret-stays", Warning, "",
		"{member} cannot remove the old cluster secret from {file}: {cause}",
		"{member} uses only the new secret, but still stores the old one. "+
			"The action shows whether the file system is read-only. {repair}",
		"findmnt -T {file}", "{member}")
	condOldTrust = admissionConditions.add("old-trust", Info, "", "no key is pinned for {members}",
		"until all nodes run this release, each member can write the links of all others", "", "")
	condBackupNode = admissionConditions.add("backup-node", Info, "",
		"{host} is a backup node for {resources}", "it cannot administer the cluster", "", "")
	condKeyDiffers = admissionConditions.add("key-differs", Warning, "",
		"the node key of {member} differs from the one that the cluster has pinned",
		"the cluster refuses {member}. Run the action only if you know why the key has changed, for example because "+
			"the machine was reinstalled or has lost its key",
		"marsadm set-key {member} {key}", "{at}", reportedByEachNode)
	condReleaseDiffers = admissionConditions.add("release-differs", Critical, "",
		"{member} runs version {version}, and {host} runs version {own}: they refuse each other",
		"nodes work together only if they are at most one release apart. No data passes between these two, and "+
			"{member} can still be serving. Install the newer version on {older}, and then run the action",
		"systemctl restart marsd", "{older}")
	condKeyRevoked = admissionConditions.add("key-revoked", Warning, "",
		"the key of {member} is revoked, but {member} is still in the cluster",
		"{member} gets no data, and its resources keep their logs for it",
		"marsadm leave-cluster --host={member} --force", "{host}")
	condOwnKeyRevoked = admissionConditions.add("own-key-revoked", Warning, "", "the cluster has revoked the key of {host}",
		"{host} gets no data, and other nodes ignore its changes. "+
			"The action lists the link of the key, with the time of the revocation. "+
			"If {host} is still in the cluster, another node can accept it again: marsadm set-key {host} {key}",
		"ls -l {root}/todo-global", "{host}")
	condLinksRefused = admissionConditions.add("links-refused", Warning, "",
		"{member} sends links that it may not write, such as {link}",
		"{host} ignores them. If the link was set on {member} by mistake, the action removes it. "+
			"If {member} is not under your control: marsadm set-key {member} none",
		"marsadm delete-file {link} --force", "{member}")
	condManyLinks = admissionConditions.add("many-links", Warning, "", "there are too many links: {text}",
		"commands and the start of marsd get slower. At the limit max-links, new links of other nodes are refused. "+
			"The action counts the links of each directory. "+
			"Delete those that are not needed; marsadm cron removes their tombstones",
		"du --inodes -d 2 {root}", "{host}")
)
