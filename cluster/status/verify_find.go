package status

import (
	"slices"
	"strings"

	"mars/cluster/model/member"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// findVerify reports the copies that differ, cannot be read or may have been edited, and those that the schedule has not
// proven equal.
func findVerify(x *finder, r *schema.VerifyReport) {
	for _, m := range verifystate.WithEdit(x.Tree, x.Res, verifystate.EditSuspected) {
		x.Add(condEditSuspected, schema.EditSign.Of(x.Res, m).Path, "member", m)
	}
	if r == nil {
		return
	}
	edited := verifystate.WithEdit(x.Tree, x.Res, verifystate.EditFound)
	var tied, overdue []schema.VerifiedCopy
	for _, c := range r.Copies {
		link := schema.Verified.Of(x.Res, c.Host).Path
		if c.Defect == nil {
			findChanged(x, c.Host)
		}
		switch {
		case c.Overdue:
			overdue = append(overdue, c)
		case c.Defect == nil:
		case isClosedForEdit(x, c.Host): // its member reports disk-edited
		case slices.Contains(edited, c.Host):
			x.Add(condCopyEdited, link, "member", c.Host, "ranges", rangesText(c.Defect))
		case c.Defect.Kind == schema.DefectTie:
			tied = append(tied, c)
		case member.BeyondRepair(x.Tree, x.Res, c.Host): // findBadBlocks reports it
		case c.Defect.Kind == schema.DefectUnreadable:
			x.Add(condCopyUnreadable, link, "member", c.Host, "defect", defectText(c.Defect))
		case c.Defect.Kind == schema.DefectChanged:
			x.Add(condCopyChanged, link, "member", c.Host, "ranges", rangesText(c.Defect))
		default:
			x.Add(condCopyDiffers, link, "member", c.Host, "ranges", rangesText(c.Defect))
		}
	}
	if len(tied) > 0 && len(edited) == 0 { // an edit explains the tie
		x.Add(condCopiesDiffer, schema.Verified.Of(x.Res, tied[0].Host).Path, "members", hostsOf(tied),
			"ranges", rangesText(tied[0].Defect))
	}
	if len(overdue) > 0 {
		hint := ""
		for _, c := range overdue {
			if c.Reason != "" {
				hint = ". Last time " + c.Host + " was " + c.Text
				break
			}
		}
		x.Add(condVerifyOverdue, schema.VerifyInterval.Of(x.Res).Path, "members", hostsOf(overdue),
			"interval", schema.Days(*r.Interval, wording.SpanText), "hint", hint)
	}
}

// isClosedForEdit reports whether a member has closed its disk, because a scrub has proven an edit.
func isClosedForEdit(x *finder, host string) bool {
	_, closes := verifystate.ClosingEdit(x.Tree, x.Res, host)
	return closes && member.Read(x.Tree, x.Res, host).Has(member.OtherDisk)
}

// findChanged reports a copy that has contradicted the scrub checksums of an earlier version.
func findChanged(x *finder, member string) {
	change := defectReport(x.Tree, x.Res, verifystate.Changed(x.Tree, x.Res, member))
	if change != nil {
		x.Add(condContentChanged, schema.ContentChanged.Of(x.Res, member).Path, "member", member, "ranges", rangesText(change))
	}
}

func hostsOf(copies []schema.VerifiedCopy) string {
	return strings.Join(lists.Map(copies, func(c schema.VerifiedCopy) string { return c.Host }), ", ")
}
