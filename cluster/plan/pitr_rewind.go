package plan

// RewindReason is why a device refuses new clients before a rollback.
const RewindReason = "the device is being rolled back"

// The actions before a rollback.
type (
	// CloseForRewind removes the unused device.
	CloseForRewind struct{}
	// RefuseRewind tells the rollback that the device is in use.
	RefuseRewind struct{}
)

func (CloseForRewind) String() string { return "close-device" }
func (RefuseRewind) String() string   { return "refuse rewind" }

// prepareRewind removes the device for a rollback, unless it is in use after the service has stopped.
func prepareRewind(d *Decision) {
	if !d.Facts.Rewind.AwaitsClose || d.Busy {
		return
	}
	if serviceIsStopping(d) {
		return
	}
	getsAttachment := plans[StartHandover](d)
	if d.Facts.Rewind.InUse || getsAttachment || d.ServiceHoldsRole {
		d.Emit(RefuseRewind{})
		return
	}
	d.Preempt(CloseForRewind{})
}
