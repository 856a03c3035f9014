package verifystate

import (
	"slices"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Edit is what is known about writes of other programs to the closed disk of a member. A sign of such writes, like a new
// modification time, proves nothing. So the primary compares the copies.
type Edit int

const (
	// NoEdit means that there is no sign, or that the copy was found equal after it.
	NoEdit Edit = iota
	// EditSuspected means that there is a sign, and no comparison has a result yet.
	EditSuspected
	// EditFound means that there is a sign, and the copy differs. Only the administrator knows which side is right.
	EditFound
)

// EditOf returns what is known about an edit of the disk of a member.
func EditOf(t symlinktree.Reader, r symlinktree.Resource, member string) Edit {
	sign := signOf(t, r, member)
	if sign == 0 {
		return NoEdit
	}
	members := symlinktree.Members(t, r)
	return judgeEdit(sign, Verdicts(t, r, members)[member], len(members))
}

// signOf returns when a member has seen a sign of an edit; 0 if it has not, or fake-sync has accepted the disk since.
func signOf(t symlinktree.Reader, r symlinktree.Resource, member string) schema.VerifyToken {
	sign := schema.EditSign.Of(r, member).Get(t)
	if sign == 0 {
		return 0
	}
	if faked := schema.Faked.Of(r, member).Read(t); faked.V.All && faked.Stamp > sign {
		return 0
	}
	return schema.VerifyToken(sign)
}

// judgeEdit returns what a sign means for a copy with a verdict, among so many copies.
func judgeEdit(sign schema.VerifyToken, v schema.VerifyVerdict, copies int) Edit {
	switch {
	case copies < 2, v.Equal > sign:
		return NoEdit
	case HasWrongContent(v):
		return EditFound
	case v.Defect.Found > sign: // it has only unreadable sectors
		return NoEdit
	}
	return EditSuspected
}

// BlocksRepair reports whether the verdict that a scrub is about to publish shows an edit. A repair that names no side
// would undo all or a part of it.
func BlocksRepair(t symlinktree.Reader, r symlinktree.Resource, member string, v schema.VerifyVerdict) bool {
	sign := signOf(t, r, member)
	return sign != 0 && v.Outcome == schema.CopyDifferent && v.Equal <= sign && HasWrongContent(v)
}

// WithEdit returns the members for which EditOf returns e.
func WithEdit(t symlinktree.Reader, r symlinktree.Resource, e Edit) (members []string) {
	for _, m := range symlinktree.Members(t, r) {
		if EditOf(t, r, m) == e {
			members = append(members, m)
		}
	}
	return members
}

// ClosingEdit returns where the disk of a secondary was edited, if a scrub proves that it differs from what the log
// defines. Such a disk stays closed until a resync. A tie proves nothing. A primary stays open,
// because its clients have built on the edit.
func ClosingEdit(t symlinktree.Reader, r symlinktree.Resource, member string) (d schema.Defect, closes bool) {
	if EditOf(t, r, member) != EditFound {
		return d, false
	}
	d = schema.Verified.Of(r, member).Get(t).Defect
	primary := schema.Primary.Of(r).Get(t)
	isSecondary := primary != member && slices.Contains(symlinktree.Members(t, r), primary)
	isProven := d.Kind == schema.DefectOdd || d.Kind == schema.DefectChanged
	return d, isSecondary && isProven
}
