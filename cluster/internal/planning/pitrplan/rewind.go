package pitrplan

import (
	"mars/cluster/internal/planning"
	"mars/cluster/internal/planning/remoteplan"
	"mars/cluster/internal/planning/serviceplan"
)

// RewindReason is why a device refuses new clients before a rollback.
const RewindReason = "the device is being rolled back"

// The actions before a rollback.
type (
	// CloseDevice removes the unused device.
	CloseDevice struct{}
	// RefuseRewind tells the rollback that the device is in use.
	RefuseRewind struct{}
)

func (CloseDevice) String() string  { return "close-device" }
func (RefuseRewind) String() string { return "refuse rewind" }

// PrepareRewind removes the device for a rollback, unless it is in use after the service has stopped.
func PrepareRewind(d *planning.Decision) {
	if !d.Parts.Rewind.AwaitsClose || d.Busy {
		return
	}
	if serviceplan.IsStopping(d) {
		return
	}
	getsAttachment := planning.Plans[remoteplan.StartHandover](d)
	if d.Parts.Rewind.InUse || getsAttachment || d.ServiceHoldsRole {
		d.Emit(RefuseRewind{})
		return
	}
	d.Preempt(CloseDevice{})
}
