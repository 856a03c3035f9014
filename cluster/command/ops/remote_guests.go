package ops

import (
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/internal/format/schema"
	"mars/internal/sys/linux"
)

// maxGuests keeps the list within the length of a link. Two names prove that no guest is the only one.
const maxGuests = 2

// SetGuests publishes the guests that use the resource on this node.
func SetGuests(s *control.Session, names []string) error {
	link := schema.Guests.Of(s.Res, s.Node)
	old := link.Get(s.Tree)
	if old.Boot != linux.BootID() {
		old.Names = nil
	}
	names = names[:min(len(names), maxGuests)]
	if slices.Equal(names, old.Names) {
		return nil
	}
	return s.Quietly().Apply([]change.Op{change.Set(link.To(schema.GuestList{Names: names, Boot: linux.BootID(), Changed: s.Tree.Clock().Now()}))})
}

// planNoActivation keeps udev on the target of a migration from assembling the RAIDs and volume groups of its guest,
// unless the administrator has chosen that.
func planNoActivation(s *control.Session, order schema.Attachment) []change.Op {
	if link := schema.Activation.Of(s.Res); order.Migrate && order.Owner != "" && !link.Exists(s.Tree) {
		return []change.Op{change.Set(link.To(false))}
	}
	return nil
}
