package status

import (
	"maps"
	"slices"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
)

// NotifyFailing is the name of the condition about a destination of notifications.
const NotifyFailing = "notify-failing"

// NotifyConditions is the part of Conditions about notifications.
var NotifyConditions = []Row{
	{NotifyFailing, FindingWarning, "", "{host} cannot send notifications to {destination}: {cause}",
		"problems can go unnoticed, unless another node reaches this destination. " +
			"Repair it, or correct the setting in /etc/mars/marsd.conf and reload marsd. " +
			"The action tries it again, and ends this warning if it works",
		"marsadm notify-test", "{host}"},
}

// FindFailingDestinations reports the destinations to which the host cannot deliver.
func FindFailingDestinations(x *Finder) {
	states := message.PublishedNotices(x.Tree, x.Host)
	for _, id := range slices.Sorted(maps.Keys(states)) {
		if state := states[id]; state.Error != "" {
			x.Add(NotifyFailing, schema.Notifier.Of(x.Host, id).Path, "destination", state.Name, "cause", state.Error)
		}
	}
}
