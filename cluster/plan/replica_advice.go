package plan

import (
	"fmt"
	"strings"

	"mars/cluster/model/loss"
	"mars/symlinktree"
)

// sayOtherDisk reports that the disk does not have what was written to it, and what the operator can do.
func (d *decision) sayOtherDisk() {
	o, node := d.Facts.OtherDisk, d.Facts.Node
	do := fmt.Sprintf("to overwrite it with a new copy, run marsadm invalidate %s on %s", d.Res, node)
	if d.isEdited() {
		d.Say(ReasonOtherDisk, "%s was changed while it was closed, and a scrub has found it different, so it is not used; %s",
			d.Self.Disk, do)
		return
	}
	if d.Primary == node {
		do = fmt.Sprintf(
			"to go on with it as it is, run marsadm primary --force %s on %s: all others have to be copied from it then",
			d.Res, node)
		if list := d.CompleteMembers(); len(list) > 0 {
			do = fmt.Sprintf("or run marsadm primary %s on %s, then marsadm invalidate %s on %s; %s",
				d.Res, strings.Join(list, " or "), d.Res, node, do)
		}
	}
	d.Say(ReasonOtherDisk, "%s does not have what %s has written to the disk of %s: %d of %d sampled places differ. "+
		"It was exchanged, or changed by another program, so it is not used. Give %s its own disk back, in its present state; %s",
		d.Self.Disk, node, d.Res, o.Differ, o.Places, node, do)
}

// sayRestored reports that this node was restored from an older state, until its replay is at the former position
// again.
func (d *decision) sayRestored() {
	if to := d.Facts.Restored; to.Seq > 0 && d.Self.PosOK && symlinktree.CompareReplay(d.Self.Pos, to) < 0 {
		d.Say(ReasonRestored,
			"%s was restored from an older state of its disk or its tree: it stands at %s and was at %s before. "+
				"It is consistent when its replay has got there again; if the logs are gone: marsadm invalidate %s",
			d.Facts.Node, d.Self.Pos, fmt.Sprintf("%s,%d", to.Log(), to.Min), d.Res)
	}
}

// splitAdvice tells how the split brain of this node ends.
func (d *decision) splitAdvice() string {
	if loss.RejoinExpected(d.Tree, d.Res, d.Facts.Node) {
		return "marsd saves the lost writes, and rejoins without a command"
	}
	return fmt.Sprintf("decide for one side, then marsadm invalidate %s on the other", d.Res)
}
