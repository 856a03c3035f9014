package sim

import (
	"slices"
	"strings"

	"mars/cmd/marsadm/cli"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// This file has the operations of the step "sectors" that copy a moment with lost blocks.

// exitOfCopy returns the exit code of a command that copies the present content.
func (x *wornResource) exitOfCopy() int {
	if len(x.lost) > 0 {
		return cli.ExitSalvaged
	}
	return cli.ExitDone
}

func (x *wornResource) cloneWithLoss(extent.Range) {
	name := x.unique("w")
	if code, text := x.try(x.leader, "clone", name); code != x.exitOfCopy() {
		x.w.violation("P31-blocks", "%s has lost %v, and its clone ends with %d: %s", x.name, x.lost, code, text)
	}
	x.checkCopy(name)
}

// storeOutdated gives a target outdated content of a block. The target is new, because an earlier backup could have the
// present content of a block that is lost now.
func (x *wornResource) storeOutdated(block extent.Range) {
	x.target = serverMount + "/" + x.unique("w")
	if code, text := x.try(x.leader, "backup", x.target); code != x.exitOfCopy() {
		x.w.violation("P31-blocks", "%s has lost %v, and its backup ends with %d: %s", x.name, x.lost, code, text)
	}
	x.overwrite(block)
}

func (x *wornResource) restoreWithLoss(extent.Range) {
	name := x.unique("w")
	_, backup := x.try(x.leader, "backup", x.target)
	if code, text := x.leader.marsadm(5*scenarioTimeout, "restore", x.target, "--as", name); code != x.exitOfCopy() {
		x.w.violation("P31-blocks", "the restore of %s ends with %d: %s; its backup has said: %s", x.name, code, text, backup)
	}
	x.checkCopy(name)
}

// checkCopy: each member of a new resource has the content and the lost blocks of this one, until a write ends the loss.
// That includes a member that joins right after the copy.
func (x *wornResource) checkCopy(name string) {
	if x.w.failed() {
		return
	}
	made := &wornResource{model: x.model, name: symlinktree.Resource(name), content: slices.Clone(x.content), leader: x.leader}
	made.lost = x.lostWholeBlocks()
	made.holders = lists.Map(symlinktree.Members(x.leader.snapshot(), made.name), x.w.named)
	made.awaitCopies()
	if len(made.lost) > 0 && len(made.holders) < len(x.w.nodes) {
		made.join(extent.Range{})
		made.awaitCopies()
	}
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
		if code, text := x.try(x.leader, "rewind", "--to", name); code == cli.ExitDone {
			x.w.violation("P31-silent", "a rewind of %s passes the lost block at %d: %s", x.name, block.Off, text)
		}
		x.awaitCopies()
		code, text := x.try(x.leader, "rewind", "--to", name, "--force")
		if code != cli.ExitSalvaged || !strings.Contains(text, "the rollback has left out") {
			x.w.violation("P31-silent", "a forced rewind of %s over the lost block at %d ends with %d: %s", x.name, block.Off, code, text)
		}
	}
	x.must(x.leader, "snapshot-delete", name)
	x.content = before
}
