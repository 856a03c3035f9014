package status

// roleConditions is the part of Conditions about the primary role.
var roleConditions table

// The conditions of roleConditions.
var (
	condNoPrimary = roleConditions.add("no-primary", Warning, "replication", "no host is designated to be primary",
		"the resource has no device, so nothing is written or replicated",
		"marsadm primary {res}", "{host}")
	condNoSuchPrimary = roleConditions.add("no-such-primary", Critical, "replication",
		"the designated primary {primary} is not a member. Members: {members}",
		"the resource is down, because no node is primary",
		"marsadm primary {res}", "{last}", NotServed)
	condSeveralPrimaries = roleConditions.add("several-primaries", Critical, "", "several hosts are primary: {primaries}",
		"their data diverge, which leads to a split brain. {other} has to close its device and be demoted",
		"{command}", "{other}")
	condRemainsPrimary = roleConditions.add("remains-primary", Warning, "",
		"{host} is no longer designated, but its device is still in use (open-count {opens})",
		"no other host can become primary until the device is closed", "{command}", "{host}")
	condPrimaryInUse = roleConditions.add("primary-in-use", Warning, "replication",
		"{host} is designated as primary, but the device is still in use on {other}",
		"the handover waits", "{command}", "{other}")
	condPrimaryRetires = roleConditions.add("primary-retires", Warning, "replication",
		"{host} is designated as primary, and waits for {other} to close its device and be demoted",
		"the handover waits",
		"marsadm wait-resource {res} is-device", "{host}")
	condPrimarySyncing = roleConditions.add("primary-syncing", Critical, "replication",
		"{host} is designated as primary, but its disk is not synced: {left} left",
		"the resource is down, and {host} has no source from which to sync{hint}",
		"{command}", "{at}", NotServed)
	condPrimaryAwaitsContact = roleConditions.add("primary-awaits-contact", Critical, "replication",
		"{host} does not serve: it has not heard from {members}, which can have been promoted while it was down",
		"the resource is down until there is contact. If you know that no other member was promoted, end the wait with the "+
			"action. It needs consent, because otherwise {host} serves old data, and its writes cause a split brain",
		"marsadm primary {res}", "{host}", NotServed)
	condPrimaryRecovering = roleConditions.add("primary-recovering", Warning, "replication",
		"{host} is designated as primary, and is not ready yet{reason}",
		"the resource is down until then",
		"marsadm wait-resource {res} is-device", "{host}", NotServed)
	condStateKept = roleConditions.add("state-kept", Info, "",
		"{member} keeps a pre-resync snapshot from {age} ago until its resync has finished, which takes {size}",
		"if no better copy is left, marsadm failover --force {res} on {member} returns to that snapshot",
		"", "")
	condKeptStateOnly = roleConditions.add("kept-state-only", Warning, "",
		"the best reachable copy is the pre-resync snapshot on {member}, from {age} ago",
		"if {primary} is lost for good, marsadm failover --force {res} on {member} returns to that snapshot. "+
			"The action shows which data that would lose",
		"marsadm failover --force --dry-run {res}", "{member}")
	CondKeptStateRestoring = roleConditions.add("kept-state-restoring", Warning, "",
		"{member} has cancelled its resync, and is restoring its pre-resync snapshot from {age} ago",
		"afterwards {member} is consistent, and marsadm failover --force {res} promotes it",
		"marsadm wait-resource {res} is-consistent", "{member}", InProgress)
	CondKeptStateFailed = roleConditions.add("kept-state-failed", Warning, "",
		"{member} has failed to restore its pre-resync snapshot from {age} ago: {cause}",
		"marsadm failover --force {res} on {member} tries again. "+
			"If {primary} is back, the action starts a new resync",
		"marsadm invalidate {res}", "{member}", RepairedByInvalidate)
	condKeptStateWrong = roleConditions.add("kept-state-wrong", Info, "",
		"a scrub had found wrong data in the pre-resync snapshot of {member}",
		"after a failover to that snapshot, applications read the wrong data",
		"", "")
	condKeptStateLost = roleConditions.add("kept-state-lost", Warning, "",
		"{member} has lost its pre-resync snapshot from {age} ago: {cause}",
		"the resync continues. Until it has finished, {member} cannot be promoted, not even by force. "+
			"Watch that the remaining amount shrinks",
		"marsadm view --watch {res}", "{member}")
	condClientsRefused = roleConditions.add("clients-refused", Warning, "",
		"{host} refuses former clients, because they may have seen writes that are gone: {clients}",
		"they get I/O errors instead of older data. Stop these clients before you admit them",
		"marsadm admit-clients {res}", "{host}")
	condClientsNeedRestart = roleConditions.add("clients-need-restart", Warning, "",
		"{host} still refuses processes that may have seen writes that are gone: {clients}",
		"they get I/O errors instead of older data until you restart them. marsadm admit-clients admits only addresses. "+
			"Restart them, and watch for this warning to clear",
		"marsadm view --watch {res}", "{host}")
)
