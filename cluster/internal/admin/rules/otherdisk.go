package rules

import (
	"fmt"

	"mars/cluster/history"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// lacksPublished describes what host lacks of the writes that old has published, "" if it has all. It is for an old primary that does not
// have its disk, and so cannot find the end of its own log.
func lacksPublished(t status.Tree, r symlinktree.Resource, old, host string, last int) string {
	theirs := schema.Version.Of(r, last, old).Text(t)
	ours := schema.Version.Of(r, last, host).Text(t)
	if theirs != ours {
		return fmt.Sprintf("%s has published %s, %s has %s", old, OrMissing(theirs), host, OrMissing(ours))
	}
	end, known := history.Read(t, r).Link(host, last)
	at := schema.Replay.Of(r, host).Read(t)
	if !known || at.State != schema.Present || at.V.Seq != end.Seq || at.V.Min != end.Pos || at.V.Len > 0 {
		return fmt.Sprintf("%s has replayed %s of %s", host, OrMissing(at.Text), OrMissing(ours))
	}
	return ""
}
