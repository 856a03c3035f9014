package plan

import (
	"mars/cluster/internal/state/message"
	"mars/cluster/internal/volumes/growth"
	"mars/internal/format/schema"
)

// A protected member keeps its past and its snapshots whatever other nodes order or write. Where following them would
// end a moment, its replica stands still until its own administrator decides.

// threat returns what would end the past of a protected member; "" if nothing does.
func (d *decision) threat() string {
	switch {
	case !d.f.Protected || d.f.Mode == ModeLogging:
		return ""
	case d.primary == d.f.Node:
		return "it is designated as primary"
	case d.in.hasVolumes && !schema.Layout.Of(d.r).Get(d.s).Reads(growth.Layout(d.s, d.r, d.f.Node)):
		return "a volume is to be removed"
	}
	return d.f.PastLacksRoom
}

// standStill keeps the disk open, so that snapshots can be read, and stops everything that writes.
func (d *decision) standStill(threat string) {
	d.explain(message.KeyProtected, otherReason.With(message.Cause, threat),
		"%s protects its past of %s and stands still: %s", d.f.Node, d.r, threat)
	d.stopFetch()
	d.stopSync()
	switch d.f.Mode {
	case ModeDetached:
		d.attach()
	case ModeReplaying:
		d.transition(Replay{On: false})
	}
}
