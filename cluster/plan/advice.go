package plan

import (
	"fmt"
	"strings"

	"mars/symlinktree"
)

// incompleteAdvice tells the operator what to do if the replica of the designated member is incomplete.
func (d *decision) incompleteAdvice() string {
	complete := d.completeMembers()
	switch {
	case len(complete) > 0:
		return fmt.Sprintf("run marsadm primary %s on %s", d.r, strings.Join(complete, " or "))
	case d.in.copied.From == d.f.Node: // see reportLostTail in package cluster
		return fmt.Sprintf("no other member has a complete copy; give the disk its size back and restart marsd, "+
			"then marsadm fake-sync %s accepts it with zeroes in the lost part", d.r)
	}
	return fmt.Sprintf("no member has a complete copy; if none will come back, "+
		"marsadm fake-sync %s accepts this one without what it lacks", d.r)
}

// completeMembers returns the other members with a complete replica.
func (d *decision) completeMembers() (list []string) {
	for _, m := range d.in.members {
		if in := ReadIntent(d.s, d.r, m); m != d.f.Node && in.Consistent() && !in.OtherDisk {
			list = append(list, m)
		}
	}
	return list
}

// sayOtherDisk reports that the disk does not have what was written to it, and what the operator can do.
func (d *decision) sayOtherDisk() {
	o, node := d.f.OtherDisk, d.f.Node
	do := fmt.Sprintf("to overwrite it with a new copy, run marsadm invalidate %s on %s", d.r, node)
	if d.primary == node {
		do = fmt.Sprintf(
			"to go on with it as it is, run marsadm primary --force %s on %s: all others have to be copied from it then",
			d.r, node)
		if list := d.completeMembers(); len(list) > 0 {
			do = fmt.Sprintf("or run marsadm primary %s on %s, then marsadm invalidate %s on %s; %s",
				d.r, strings.Join(list, " or "), d.r, node, do)
		}
	}
	d.say(ReasonOtherDisk, "%s does not have what %s has written to the disk of %s: %d of %d sampled places differ, "+
		"so it is not used. Give %s its own disk back, in its present state; %s",
		d.in.Disk, node, d.r, o.Differ, o.Places, node, do)
}

// sayRestored reports that this node was restored from an older state, until its replay is at the former position
// again.
func (d *decision) sayRestored() {
	if to := d.f.Restored; to.Seq > 0 && d.in.PosOK && symlinktree.CompareReplay(d.in.Pos, to) < 0 {
		d.say(ReasonRestored,
			"%s was restored from an older state of its disk or its tree: it stands at %s and was at %s before. "+
				"It is consistent when its replay has got there again; if the logs are gone: marsadm invalidate %s",
			d.f.Node, d.in.Pos, fmt.Sprintf("%s,%d", to.Log(), to.Min), d.r)
	}
}
