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
	{"clients-refused", condition.Warning, "", "{host} refuses former clients, because they may have seen writes that are gone: {clients}",
		"they get I/O errors instead of older data. Stop these clients before you admit them",
		"marsadm admit-clients {res}", "{host}"},
}
