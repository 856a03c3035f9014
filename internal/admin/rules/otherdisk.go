package rules

import (
	"fmt"

	"mars/cluster/history"
	"mars/cluster/status"
	"mars/symlinktree"
)

// lacksPublished describes what host lacks of the writes that old has published, "" if it has all. It is for an old primary that does not
// have its disk, and so cannot find the end of its own log.
func lacksPublished(t status.Tree, r symlinktree.Resource, old, host string, last int) string {
	theirs, _ := t.Get(r.VersionPath(last, old))
	ours, _ := t.Get(r.VersionPath(last, host))
	if theirs != ours {
		return fmt.Sprintf("%s has published %s, %s has %s", old, OrMissing(theirs), host, OrMissing(ours))
	}
	end, known := history.Read(t, r).Link(host, last)
	v, _ := t.Get(r.ReplayPath(host))
	at, err := symlinktree.ParseReplay(v)
	if !known || err != nil || at.Seq != end.Seq || at.Min != end.Pos || at.Len > 0 {
		return fmt.Sprintf("%s has replayed %s of %s", host, OrMissing(v), OrMissing(ours))
	}
	return ""
}
