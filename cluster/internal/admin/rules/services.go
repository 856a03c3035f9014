package rules

import (
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Units returns the units of a resource. Without a stop unit the start unit is stopped.
func Units(t status.Tree, r symlinktree.Resource) (start, stop string) {
	start = schema.StartUnit.Of(r).Get(t)
	if stop = schema.StopUnit.Of(r).Get(t); stop == "" {
		stop = start
	}
	return start, stop
}

// ServicesMove reports whether the services of a resource follow its primary: it has units, and the link with the host on which they run.
func ServicesMove(t status.Tree, r symlinktree.Resource) bool {
	start, _ := Units(t, r)
	return start != "" && schema.SystemdWant.Of(r).Exists(t)
}
