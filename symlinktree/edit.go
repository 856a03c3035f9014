package symlinktree

import "mars/internal/sys/vfs"

// OnEdit makes the tree call report with each replicated link that an administrator changes or removes by hand from now
// on. report must not block, and must not call the tree.
func (t *Tree) OnEdit(report func(Entry)) { t.edited.Store(&report) }

// reportEdit passes a change by hand to the function of OnEdit.
func (t *Tree) reportEdit(e Entry) {
	if report := t.edited.Load(); report != nil && Replicated(e.Path) {
		(*report)(e)
	}
}

// isSetByHand reports whether another program than those of MARS has written the link on the disk. It is false without a
// function of OnEdit.
func (t *Tree) isSetByHand(path string) bool {
	return t.edited.Load() != nil && vfs.HasKernelTime(t.disk.fs, t.disk.abs(path))
}
