package plan

// AttachFuse gives each exported volume the block device that it lacks.
type AttachFuse struct{}

func (AttachFuse) String() string { return "attach-fuse" }

// addMissingFuse carries out marsadm attach-fuse.
func addMissingFuse(d *Decision) {
	if d.Facts.FuseMissing && !d.Busy {
		d.Emit(AttachFuse{})
	}
}

// DetachFuse removes one block device of marsadm attach-fuse. The socket of its volume stays.
type DetachFuse struct{}

func (DetachFuse) String() string { return "detach-fuse" }

// removeUnwantedFuse carries out marsadm detach-fuse.
func removeUnwantedFuse(d *Decision) {
	if d.Facts.FuseUnwanted && d.MayTransition() && !serviceHoldsBlockDevice(d) {
		d.Preempt(DetachFuse{})
	}
}
