package plan

// AttachFuse gives each exported volume the block device that it lacks.
type AttachFuse struct{}

func (AttachFuse) String() string { return "attach-fuse" }

// AddMissingFuse carries out marsadm attach-fuse.
func AddMissingFuse(d *Decision) {
	if d.Parts.FuseMissing && !d.Busy {
		d.Emit(AttachFuse{})
	}
}

// DetachFuse removes one block device of marsadm attach-fuse. The socket of its volume stays.
type DetachFuse struct{}

func (DetachFuse) String() string { return "detach-fuse" }

// RemoveUnwantedFuse carries out marsadm detach-fuse.
func RemoveUnwantedFuse(d *Decision) {
	if d.Parts.FuseUnwanted && d.MayTransition() && !ServiceHoldsBlockDevice(d) {
		d.Preempt(DetachFuse{})
	}
}
