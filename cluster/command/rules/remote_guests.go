package rules

import (
	"strings"

	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// checkGuests refuses a migration if a virtual machine (guest) other than its owner uses the resource on the source.
// All volumes of a resource share one right to write, so one of the two guests could not write. The guest of the target
// stands in for a missing owner.
func checkGuests(t symlinktree.Reader, r symlinktree.Resource, source, target, owner string) error {
	if incoming := schema.Guests.Of(r, target).Get(t).Names; owner == "" && len(incoming) == 1 {
		owner = incoming[0]
	}
	ownerName, ownerUUID, _ := strings.Cut(owner, "/")
	for _, guest := range schema.Guests.Of(r, source).Get(t).Names {
		// A migration can rename its guest.
		if name, uuid, _ := strings.Cut(guest, "/"); name != ownerName && (uuid == "" || uuid != ownerUUID) {
			return refusal.InUse.New("shut that guest down first, or give each guest its own resource", "the guest %s uses it on %s", name, source)
		}
	}
	return nil
}

// CheckResume refuses if the content is known to have changed since the last guest has stopped on host.
func CheckResume(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	ended := schema.Guests.Of(r, host).Get(t).Changed
	if ended == 0 { // a hook of an earlier release has saved the memory
		return nil
	}
	for at := range schema.Guests.Row.In(t.List(r.Dir())) {
		if schema.Guests.Of(r, at.Host).Get(t).Changed > ended {
			return refusal.WouldLoseData.New("", "a guest has used it on %s since the memory was saved", at.Host)
		}
	}
	for _, member := range symlinktree.Members(t, r) {
		if schema.Epoch.Of(r, member).Get(t) > ended {
			return refusal.WouldLoseData.New("", "it has had a failover or a rollback since the memory was saved")
		}
	}
	return nil
}
