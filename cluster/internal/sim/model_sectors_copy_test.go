package sim

import (
	"slices"

	"mars/cluster/internal/cli/adm"
	"mars/internal/format/extent"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// This file has the operations of the step "sectors" that copy a moment with lost blocks.

func (x *wornResource) cloneWithLoss(extent.Range) {
	name := x.unique("w")
	x.must(x.leader, "clone", name)
	x.checkCopy(name)
}

// restoreWithLoss uses a new target, because an earlier backup could have a block that is lost now.
func (x *wornResource) restoreWithLoss(extent.Range) {
	name := x.unique("w")
	target := serverMount + "/" + name
	_, backup := x.try(x.leader, "backup", target)
	if code, text := x.leader.marsadm(5*scenarioTimeout, "restore", target, "--as", name); code != adm.ExitDone {
		x.w.violation("P31-blocks", "the restore of %s ends with %d: %s; its backup has said: %s", x.name, code, text, backup)
	}
	x.checkCopy(name)
}

// checkCopy: each member of a new resource has the content and the lost blocks of this one, until a write ends the loss.
func (x *wornResource) checkCopy(name string) {
	if x.w.failed() {
		return
	}
	made := &wornResource{model: x.model, name: symlinktree.Resource(name), content: slices.Clone(x.content), leader: x.leader}
	made.lost = x.lostWholeBlocks()
	made.holders = lists.Map(symlinktree.Members(x.leader.snapshot(), made.name), x.w.named)
	made.awaitCopies()
	made.checkDevice()
	made.checkPublished()
	made.checkDisks()
	made.endLoss(extent.Range{Len: scenarioSize})
	made.checkDevice()
	made.checkPublished()
	made.must(made.leader, "delete-resource", "--force")
}

// rewindToLoss undoes writes on both sides of a block, and then one to the block. If that is lost, its rewind needs
// --force, and leaves it as it is.
func (x *wornResource) rewindToLoss(block extent.Range) {
	before := slices.Clone(x.content)
	name := x.unique("s")
	x.must(x.leader, "snapshot", name)
	around := extent.Ranges{extent.Between(max(0, block.Off-blockSize), block.End()+blockSize)}.Subtract(x.lostWholeBlocks())
	writeAround := func() {
		for _, r := range around {
			x.overwriteAhead(r)
		}
	}
	writeAround()
	x.must(x.leader, "rewind", "--to", name)
	x.awaitCopies()
	if x.lost.Overlaps(block) {
		writeAround()
		x.overwrite(block)
		copy(before[block.Off:block.End()], x.content[block.Off:])
		if code, text := x.try(x.leader, "rewind", "--to", name); code == adm.ExitDone {
			x.w.violation("P31-silent", "a rewind of %s passes the lost block at %d: %s", x.name, block.Off, text)
		}
		x.awaitCopies()
		x.must(x.leader, "rewind", "--to", name, "--force")
	}
	x.must(x.leader, "snapshot-delete", name)
	x.content = before
}
