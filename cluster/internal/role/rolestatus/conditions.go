// Package rolestatus finds the conditions of the primary role: why a resource has no primary, or another one than wanted.
package rolestatus

import "mars/cluster/internal/state/condition"

// Conditions is the part of status.Conditions that this package finds.
var Conditions = []condition.Row{
	{"no-primary", condition.Warning, "replication", "no host is designated to be primary", "nothing is written or replicated",
		"marsadm primary {res}", "{host}"},
	{"no-such-primary", condition.Critical, "replication", "the designated primary {primary} is no member. Members: {members}",
		"no node is primary", "marsadm primary {res}", "{last}"},
	{"several-primaries", condition.Critical, "", "several hosts are primary: {primaries}",
		"their data diverge", "{command}", "{other}"},
	{"remains-primary", condition.Warning, "", "{host} is no longer designated, but its device is still in use (open-count {opens})",
		"no other host can become primary until the device is closed", "{command}", "{host}"},
	{"primary-in-use", condition.Warning, "replication", "{host} is designated as primary, but the device is still in use on {other}",
		"the handover waits", "{command}", "{other}"},
	{"primary-retires", condition.Warning, "replication",
		"{host} is designated as primary, and {other} still is: it closes its device",
		"the handover waits", "marsadm wait-resource {res} is-device", "{host}"},
	{"primary-syncing", condition.Critical, "replication", "{host} is designated as primary, but its disk is not synced: {left} left",
		"no node serves {res}, and {host} has no source to copy{hint}", "{command}", "{at}"},
	{"primary-recovering", condition.Warning, "replication", "{host} is designated as primary, and is not ready yet{reason}",
		"no node serves {res} until then", "marsadm wait-resource {res} is-device", "{host}"},
	{"state-kept", condition.Info, "", "{member} keeps its consistent state of {age} ago until its sync has ended, in {size}",
		"if no better copy is left, marsadm failover --force {res} on {member} returns to that state", "", ""},
	{"kept-state-only", condition.Warning, "", "the best reachable copy is the state of {age} ago, which {member} keeps during its sync",
		"if {primary} is lost for good, marsadm failover --force {res} on {member} returns to that state. The action shows what that loses",
		"marsadm failover --force --dry-run {res}", "{member}"},
	{"kept-state-restoring", condition.Warning, "", "{member} has given up its sync, and restores its state of {age} ago",
		"afterwards {member} is consistent, and marsadm failover --force {res} takes over", "marsadm wait-resource {res} is-consistent", "{member}"},
	{"kept-state-failed", condition.Warning, "", "{member} could not restore its state of {age} ago: {cause}",
		"marsadm failover --force {res} on {member} tries again. If {primary} is back, the action begins a new sync",
		"marsadm invalidate {res}", "{member}"},
	{"kept-state-wrong", condition.Info, "", "verify had found wrong content in the state that {member} keeps",
		"after a failover to that state, applications read that content", "", ""},
	{"kept-state-lost", condition.Warning, "", "{member} has lost its consistent state of {age} ago: {cause}",
		"the sync goes on, and {member} cannot take over until it has ended, not even by force", "marsadm view --watch {res}", "{member}"},
	{"clients-refused", condition.Warning, "", "{host} refuses former clients, because they may have seen writes that are gone: {clients}",
		"they get I/O errors instead of older data. Stop these clients before you admit them",
		"marsadm admit-clients {res}", "{host}"},
}
