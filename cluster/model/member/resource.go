package member

import (
	"slices"

	"mars/cluster/model/history"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Observer has the facts about a node that only another running node can know.
type Observer interface {
	Silent(host string) bool      // the node sends no heartbeats, or is stopped
	TreeFault(host string) string // why the node cannot write its tree; "" if it can
}

// Resource reads the members of one resource. Their states share the history and the results of the last scrub, which
// are expensive to derive.
type Resource struct {
	tree     symlinktree.Reader
	name     symlinktree.Resource
	observer Observer // nil: each node counts as reachable and working
	primary  *string  // nil: that of the links

	history  *history.History                // nil until it is needed
	verdicts map[string]schema.VerifyVerdict // nil until they are needed
}

// In returns the members of a resource, as the links describe them.
func In(t symlinktree.Reader, r symlinktree.Resource) *Resource {
	return &Resource{tree: t, name: r}
}

// Read returns the state of a single member.
func Read(t symlinktree.Reader, r symlinktree.Resource, host string) State {
	return In(t, r).State(host)
}

// SeenBy adds what an observer knows about the nodes.
func (r Resource) SeenBy(o Observer) *Resource {
	r.observer = o
	return &r
}

// Following compares the members with another primary than the designated or last one, such as the holder of the role
// record.
func (r Resource) Following(primary string) *Resource {
	r.primary = &primary
	return &r
}

// WithHistory saves the reading of the history, if the caller has done that for the same tree.
func (r Resource) WithHistory(h *history.History) *Resource {
	r.history = h
	return &r
}

// State returns the state of a host. One that is no member has no position.
func (r *Resource) State(host string) State { return State{Host: host, res: r} }

// Others returns the states of all members but one, sorted by name.
func (r *Resource) Others(except string) (list []State) {
	for _, host := range r.hosts() {
		if host != except {
			list = append(list, r.State(host))
		}
	}
	return list
}

func (r *Resource) hosts() []string { return symlinktree.Members(r.tree, r.name) }

// reference returns the member whose history is the right one; "" if none is known.
func (r *Resource) reference() string {
	if r.primary != nil {
		return *r.primary
	}
	if primary := schema.DesignatedOrLast(r.tree, r.name); slices.Contains(r.hosts(), primary) {
		return primary
	}
	return ""
}

func (r *Resource) readHistory() *history.History {
	if r.history == nil {
		r.history = history.Read(r.tree, r.name)
	}
	return r.history
}

func (r *Resource) readVerdicts() map[string]schema.VerifyVerdict {
	if r.verdicts == nil {
		r.verdicts = verifystate.Verdicts(r.tree, r.name, r.hosts())
	}
	return r.verdicts
}
