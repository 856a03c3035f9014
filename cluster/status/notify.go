package status

import (
	"maps"
	"slices"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
)

// notifyConditions is the part of Conditions about notifications.
var notifyConditions table

// The conditions of notifyConditions.
var (
	CondNotifyFailing = notifyConditions.add("notify-failing", Warning, "",
		"{host} cannot send notifications to {destination}: {cause}",
		"problems can go unnoticed, unless another node reaches this destination. "+
			"Repair it, or correct the setting in /etc/mars/marsd.conf and reload marsd. "+
			"The action tries it again, and ends this warning if it works",
		"marsadm notify-test", "{host}")
)

// findFailingDestinations reports the destinations to which the host cannot deliver.
func findFailingDestinations(x *finder) {
	states := message.PublishedNotices(x.Tree, x.Host)
	for _, id := range slices.Sorted(maps.Keys(states)) {
		if state := states[id]; state.Error != "" {
			x.Add(CondNotifyFailing, schema.Notifier.Of(x.Host, id).Path, "destination", state.Name, "cause", state.Error)
		}
	}
}
