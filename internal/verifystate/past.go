package verifystate

import (
	"fmt"

	"mars/internal/extent"
	"mars/internal/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// HasWrongContent reports whether a verdict says that a copy can be read where it differs. Unreadable sectors alone do not
// count: they give errors in snapshots, too.
func HasWrongContent(v schema.VerifyVerdict) bool { return v.Defect.Bytes > v.Defect.Unreadable }

// CheckPast returns an error if the moment at can have wrong content on a member. A repair corrects only the present,
// because the member saves what the repair overwrites.
func CheckPast(s *symlinktree.Snapshot, r symlinktree.Resource, member string, at logfile.Position) error {
	if HasWrongContent(Verdicts(s, r, symlinktree.Members(s, r))[member]) {
		return fmt.Errorf("verify has found the copy of %s different, so its snapshots and its past can have wrong content", member)
	}
	if until := schema.Differed.Of(r, member).Get(s); extent.After(until, at) {
		return fmt.Errorf("verify has found the copy of %s different, so its past before %v can have wrong content", member, until)
	}
	return nil
}
