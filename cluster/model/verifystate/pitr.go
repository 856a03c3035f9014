package verifystate

import (
	"fmt"

	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/logfile"
	"mars/symlinktree"
)

// HasWrongContent reports whether a verdict says that a copy can be read where it differs. Unreadable sectors alone do not
// count: they give errors in snapshots, too.
func HasWrongContent(v schema.VerifyVerdict) bool { return v.Defect.Bytes > v.Defect.Unreadable }

// Touches reports whether a defect can lie in a span. A defect lists only its first ranges, so the others can be anywhere
// after these.
func Touches(d schema.Defect, s extent.Range) bool {
	for i, own := range d.Spans {
		open := i == len(d.Spans)-1 && d.Count > int64(len(d.Spans))
		if own.Off < s.Off+s.Len && (open || s.Off < own.Off+own.Len) {
			return true
		}
	}
	return false
}

// CheckRecoveryWindow returns an error if the point in time at can have wrong content on a member. A repair corrects
// only the present, because the member saves what the repair overwrites.
func CheckRecoveryWindow(s symlinktree.Reader, r symlinktree.Resource, member string, at logfile.Position) error {
	if HasWrongContent(Verdicts(s, r, symlinktree.Members(s, r))[member]) {
		return fmt.Errorf("a scrub has found the copy of %s different, so its snapshots and its recovery window can have wrong content", member)
	}
	if until := schema.Differed.Of(r, member).Get(s); extent.After(until, at) {
		return fmt.Errorf("a scrub has found the copy of %s different, so its recovery points before %v can have wrong content", member, until)
	}
	return nil
}

// Obsolete returns the links about the copy of a member that lose their meaning when it leaves. What is known to be
// wrong stays: the member can join again with its disk and its recovery window.
func Obsolete(t schema.Reader, r symlinktree.Resource, member string) []string {
	paths := []string{schema.CopyAsIs.Of(r, member).Path}
	if link := schema.Verified.Of(r, member); !HasWrongContent(link.Get(t)) {
		paths = append(paths, link.Path)
	}
	return paths
}
