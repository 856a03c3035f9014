package volumeplan

import "mars/cluster/internal/planning"

// DetachFuse removes one block device of marsadm attach-fuse. The socket of its volume stays.
type DetachFuse struct{}

func (DetachFuse) String() string { return "detach-fuse" }

// RemoveUnwantedFuse carries out marsadm detach-fuse.
func RemoveUnwantedFuse(d *planning.Decision) {
	if d.Parts.FuseUnwanted && d.MayTransition() {
		d.Preempt(DetachFuse{})
	}
}
