package plan

import (
	"slices"

	"mars/cluster/model/member"
	"mars/internal/format/schema"
)

// This file decides when a member tries to repair its bad blocks. internal/storage/badblocks has the design.

// RepairBadBlocks reads the bad blocks again, from this disk and from the other members.
type RepairBadBlocks struct {
	Suppliers []string // the members that can supply data now
	Changed   bool     // the last attempt had others, so the pauses begin again with the shortest one
}

func (RepairBadBlocks) String() string { return "heal lost ranges" }

// InheritBadBlocks records the ranges that the source of a clone lacks as bad blocks.
type InheritBadBlocks struct{ Order schema.LossOrder }

func (InheritBadBlocks) String() string { return "record the lost ranges of the source" }

// planBadBlocks requests an attempt after each pause, and at once if a member has come or gone. An incomplete clone first gets
// the bad blocks of its source.
func planBadBlocks(d *Decision) {
	facts := d.Facts.BadBlocks
	if facts == nil || facts.Repairing || d.Facts.Closing || !d.Self.Usable() {
		return
	}
	if order, inherits := member.InheritedBadBlocks(d.Tree, d.Res); inherits {
		if order.Token != facts.Inherited && d.Self.Consistent() && !facts.Pausing {
			d.Emit(InheritBadBlocks{order})
		}
		return
	}
	present := suppliers(d)
	changed := !slices.Equal(present, facts.Asked)
	if changed || !facts.Pausing {
		d.Emit(RepairBadBlocks{Suppliers: present, Changed: changed})
	}
}

// suppliers returns the other members that answer, and may supply blocks.
func suppliers(d *Decision) (list []string) {
	for _, s := range d.MemberStates().Others(d.Facts.Node) {
		if d.Facts.Alive[s.Host] && s.Allows(member.Supply) {
			list = append(list, s.Host)
		}
	}
	return list
}
