package status

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/model/member"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// View is what this node knows about a resource, or about the nodes if Res is empty. The fields are those of
// Context.
type View struct {
	Facts
	Tree symlinktree.ReadonlyTree
	Node string
	Res  symlinktree.Resource
	Now  symlinktree.Stamp
	Real time.Time
	Root string
	Rows map[string]*Row // all conditions, by name
}

// Facts is what package status derives about liveness and replication. No method blocks or changes anything.
type Facts interface {
	Age(symlinktree.Stamp) time.Duration
	Since(began symlinktree.Stamp, link string) time.Duration
	Alive(host string) bool
	Silent(host string) bool
	Silence(host string) time.Duration // since its last heartbeat

	Designated() string
	SplitBrain() bool
	HealthyCopy(except string) string // the best next primary among the healthy copies; "" if there is none
	BestCopy(except string) string    // HealthyCopy, or else the best member with a consistent disk

	Member(host string) member.State
	Consistent(host string, strict bool) bool
	Lacking(host string) []string // the volumes without which it would be promoted
}

// Synced reports whether the resync of a member has ended, and its replay has passed the sync end.
func (v *View) Synced(host string) bool { return v.Member(host).Synced() }

// Unconfirmed reports whether the disk of a member is not known to be a replica.
func (v *View) Unconfirmed(host string) bool { return v.Member(host).Has(member.Unconfirmed) }

// Is reports whether a switch or a state of a member is on.
func (v *View) Is(flag schema.Flag, host string) bool { return flag.Of(v.Res, host).Get(v.Tree) }

// Stamp returns the Lamport time at which an existing link was written; 0 if there is none.
func (v *View) Stamp(path string) symlinktree.Stamp {
	if _, ok := v.Tree.Get(path); !ok {
		return 0
	}
	e, _ := v.Tree.Entry(path)
	return e.Stamp
}

// OrderingHost returns the host on which an administrative command has to be typed: host, or one of others if host is a
// backup node.
func (v *View) OrderingHost(host string, others []string) string {
	if trust.IsBackup(v.Tree, host) {
		if i := slices.IndexFunc(others, func(h string) bool { return trust.StandingOf(v.Tree, h) == trust.Member }); i >= 0 {
			return others[i]
		}
	}
	return host
}

// Finding fills in a row of the table, and quotes the values in its commands. values are pairs of a word and its value.
func (v *View) Finding(host, name, link string, values ...string) *FindingFinding {
	about := host
	byWord := map[string]string{
		"host":    host,
		"res":     string(v.Res),
		"disk":    schema.Disk.Of(v.Res, host).Get(v.Tree),
		"primary": cmp.Or(v.Designated(), "(none)"),
	}
	for i := 0; i+1 < len(values); i += 2 {
		word, value := values[i], values[i+1]
		byWord[word] = value
		if word == "member" || (name == "emergency" && word == "writer") {
			about = value
		}
	}
	return &FindingFinding{Row: fill(*v.Rows[name], byWord), Host: host, About: about, Link: link}
}
