package controller

import (
	"log/slog"

	"mars/cluster/command/control"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Node is what a controller knows of the marsd in which it runs.
type Node struct {
	Tree *symlinktree.Tree
	Env  control.Env // the zero value is this machine
	Log  *slog.Logger
}

// Session opens a session in which marsd runs the operations of marsadm on its own tree. All such sessions begin here.
// command names the session in the log, and r is empty for an operation on the whole node.
func (n Node) Session(command string, r symlinktree.Resource) *control.Session {
	return control.InDaemon(command, n.Tree, n.Env, n.Log).For(string(r))
}

// Resources returns the names of all resources. It is Controller.Keys for a controller with a key for each resource.
func (n Node) Resources() []string {
	return lists.Map(symlinktree.Resources(n.Tree), func(r symlinktree.Resource) string { return string(r) })
}
