package rules

import (
	"mars/cluster/status"
	"mars/symlinktree"
)

// Units returns the units of a resource. Without a stop unit the start unit is stopped.
func Units(t status.Tree, r symlinktree.Resource) (start, stop string) {
	start, _ = t.Get(r.SystemdStartPath())
	if stop, _ = t.Get(r.SystemdStopPath()); stop == "" {
		stop = start
	}
	return start, stop
}

// ServicesMove reports whether the services of a resource follow its primary: it has units, and the link with the host on which they run.
func ServicesMove(t status.Tree, r symlinktree.Resource) bool {
	start, _ := Units(t, r)
	return start != "" && Has(t, r.SystemdWantPath())
}
