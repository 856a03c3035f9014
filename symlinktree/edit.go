package symlinktree

// OnEdit makes the tree call report with each replicated link that an administrator changes or removes by hand from now
// on. report must not block, and must not call the tree.
func (t *Tree) OnEdit(report func(Entry)) { t.edited.Store(&report) }

// reportEdit passes a change by hand to the function of OnEdit.
func (t *Tree) reportEdit(e Entry) {
	if report := t.edited.Load(); report != nil && Replicated(e.Path) {
		(*report)(e)
	}
}
