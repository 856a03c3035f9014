package pool

import (
	"slices"
	"time"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// CopyState tells what a replica contributes to the copies of its resource. Programs see these values.
type CopyState string

// The states of a copy.
const (
	Sound    CopyState = "sound"    // it can be promoted
	Arriving CopyState = "arriving" // it is requested, or its initial sync or full resync has not finished
	Impaired CopyState = "impaired" // it needs a command, but no new disk
	Silent   CopyState = "silent"   // its node does not answer
	Failed   CopyState = "lost"     // its disk is gone, or cannot be created or synced
	Left     CopyState = "left"     // its node has left the resource, and can still join again
)

// Copy is the replica of a node that is no backup node.
type Copy struct {
	Host  string
	State CopyState
	For   time.Duration // how long it has been Silent, Failed or Left
	Label string        // its value of the label of the spread; "" if there is none

	Drained bool // its node is expected back, so its absence causes no replacement
}

// Away reports whether the state is one in which the copy is replaced.
func (x Copy) Away() bool { return x.State == Silent || x.State == Failed || x.State == Left }

// GracePeriod returns the time after which marsd replaces a copy; 0 if it replaces none.
func GracePeriod(t schema.Reader, r symlinktree.Resource) time.Duration {
	return time.Duration(max(0, schema.WantedCopies.Of(r).Get(t).ReplaceAfter)) * time.Second
}

// Census has the wanted and the present copies of a resource.
type Census struct {
	schema.CopyPolicy
	List []Copy
}

// In returns the copies in one of the states.
func (c Census) In(states ...CopyState) []Copy {
	return slices.DeleteFunc(slices.Clone(c.List), func(x Copy) bool { return !slices.Contains(states, x.State) })
}

// Counted returns the copies that need no replacement. A copy needs one when it has been away for the grace period.
func (c Census) Counted(gracePeriod time.Duration) []Copy {
	return slices.DeleteFunc(slices.Clone(c.List), func(x Copy) bool { return x.Away() && x.For >= gracePeriod && !(x.Drained && x.State == Silent) })
}

// Missing returns how many replicas have to be added for the number and the spread.
func (c Census) Missing(gracePeriod time.Duration) int {
	return max(0, c.Copies-Domains(c.Counted(gracePeriod)))
}

// Domains counts the copies, but those with the same label only once.
func Domains(list []Copy) (n int) {
	for i, x := range list {
		if x.Label == "" || !slices.Contains(Labels(list[:i]), x.Label) {
			n++
		}
	}
	return n
}

// Hosts returns the hosts of copies.
func Hosts(list []Copy) []string {
	return lists.Map(list, func(x Copy) string { return x.Host })
}

// Labels returns the labels of copies.
func Labels(list []Copy) []string {
	return lists.Map(list, func(x Copy) string { return x.Label })
}

// Spare reports whether the healthy copies of the other hosts fulfil the policy.
func (c Census) Spare(host string) bool {
	return c.Copies > 0 && Domains(slices.DeleteFunc(c.In(Sound), func(x Copy) bool { return x.Host == host })) >= c.Copies
}

// HearsHalf reports whether at least half of the members of the cluster are reachable. An evacuated node that is
// unreachable is out of service, and does not count.
func HearsHalf(t symlinktree.Reader, silent func(host string) bool) bool {
	hosts := slices.DeleteFunc(slices.Clone(symlinktree.Hosts(t)), func(h string) bool {
		return trust.StandingOf(t, h) != trust.Member || (schema.Evacuated.Of(h).Get(t) && silent(h))
	})
	return len(hosts) <= 2*len(slices.DeleteFunc(slices.Clone(hosts), silent))
}
