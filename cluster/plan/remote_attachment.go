package plan

import (
	"slices"

	"mars/cluster/model/remote"
)

// steerAttachment makes the devices of this node's remote attachment appear, follow the layout and disappear.
func (p *remotePlanner) steerAttachment() {
	if p.Own == nil {
		return
	}
	primaryKeepsDevices := p.logging && !p.Own.Stale
	switch {
	case p.Facts.Closing:
		p.leave()
	case !p.attachmentEnds() || !p.Unused:
		p.serve()
	case primaryKeepsDevices && p.awaitsWritableBlocks():
		p.restoreWritableBlocks()
	case primaryKeepsDevices:
		p.passDevicesToPrimary()
	case !p.Own.HasDevice && !p.Own.Flushed:
		p.Emit(FlushAttachment{})
	case !p.Own.HasDevice:
		p.Emit(EndAttachment{})
	case p.MayTransition() && (p.Facts.Held || p.Facts.Exported):
		p.Preempt(CloseDevice{Leftover: p.Facts.Held})
	}
}

// attachmentEnds reports whether the attachment of this node ends as soon as its device has no users.
func (p *remotePlanner) attachmentEnds() bool {
	if p.order.ID != p.Own.ID {
		return true // it is revoked
	}
	if p.logging && !p.designated {
		return false // without the attachment a new client would prevent the demotion
	}
	hasNoRight := p.Own.Primary != "" && !p.Own.Writes
	abandoned := p.order.Migrate && p.Own.Rebooted && hasNoRight // its user has ended with that boot
	handoverEnded := p.order.Auto && !p.handsOver
	return p.order.Closing || p.guestMigrates() || abandoned || handoverEnded
}

// guestMigrates reports whether the attachment of a guest succeeds that of this node.
func (p *remotePlanner) guestMigrates() bool {
	if p.order.Auto || p.order.ReadOnly {
		return false
	}
	return slices.ContainsFunc(p.Attachments, func(o remote.Attachment) bool {
		return o.Owner != "" && o.ID > p.order.ID && !o.Closing
	})
}

// serve exports the volumes as soon as requests get an answer, even if that is an error.
func (p *remotePlanner) serve() {
	fails := p.Own.Stale || (p.Own.Overdue && p.Own.HasDevice)
	if p.Own.Primary == "" && !fails {
		return
	}
	p.Emit(ServeAttachment{})
	if p.Own.EpochFailed || p.RetryWaits {
		return
	}
	needsRemake := p.Own.LooksReadOnly && p.Own.WritableBlock // the attachment has got the devices of the primary
	switch {
	case p.Own.LayoutChanged:
		p.Preempt(CloseVolumes{})
	case needsRemake && p.Unused:
		p.Preempt(RemakeBlock{ReadOnly: true})
	}
}

// awaitsWritableBlocks reports whether the end of a read-only attachment would leave the primary without a writable
// device.
func (p *remotePlanner) awaitsWritableBlocks() bool {
	return p.Own.LooksReadOnly && (p.Facts.Held || p.Own.ReadOnlyBlock || p.Own.Attaching)
}

// restoreWritableBlocks replaces the read-only block devices. Those of an earlier marsd have to be served first.
func (p *remotePlanner) restoreWritableBlocks() {
	switch {
	case p.Facts.Held:
		p.serve()
	case p.Own.ReadOnlyBlock && !p.RetryWaits:
		p.Preempt(RemakeBlock{ReadOnly: false})
	}
}

// passDevicesToPrimary ends the attachment of a primary. A hidden user passes to the device of the primary only
// together with the right to write.
func (p *remotePlanner) passDevicesToPrimary() {
	switch {
	case !p.Own.Flushed:
		p.Emit(FlushAttachment{})
	case p.Own.Primary == p.node && (p.Own.Writes || p.Claimed):
		p.Emit(EndAttachment{NeedsClaim: !p.Own.Writes})
	}
}

// leave gives the devices up because marsd stops.
func (p *remotePlanner) leave() {
	awaitsDisk := p.Own.DeviceStays && p.Own.DiskOpen // Detach comes first, or Demote leaves the devices itself
	if p.Facts.Exported && !awaitsDisk {
		p.Preempt(LeaveAsClient{DeviceStays: p.Own.DeviceStays})
	}
}
