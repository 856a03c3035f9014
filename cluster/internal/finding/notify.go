package finding

import (
	"maps"
	"slices"

	"mars/cluster/internal/model/notice"
	"mars/internal/format/schema"
)

// NotifyFailing is the name of the condition about a destination of notifications.
const NotifyFailing = "notify-failing"

// NotifyConditions is the part of status.Conditions about notifications.
var NotifyConditions = []Row{
	{NotifyFailing, Warning, "", "{host} cannot send notifications to {destination}: {cause}",
		"problems can go unnoticed, unless another node reaches this destination. " +
			"Repair it, or correct the setting in /etc/mars/marsd.conf and reload marsd. " +
			"The action tries it again, and ends this warning if it works",
		"marsadm notify-test", "{host}"},
}

// FindFailingDestinations reports the destinations to which the host cannot deliver.
func FindFailingDestinations(x *Finder) {
	states := notice.Published(x.Tree, x.Host)
	for _, id := range slices.Sorted(maps.Keys(states)) {
		if state := states[id]; state.Error != "" {
			x.Add(NotifyFailing, schema.Notifier.Of(x.Host, id).Path, "destination", state.Name, "cause", state.Error)
		}
	}
}
