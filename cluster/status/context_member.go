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

// Silence returns the time since the last heartbeat of a host.
func (c *Context) Silence(host string) time.Duration { return c.Contact(host).Silence }

// Member returns the state of a member.
func (c *Context) Member(host string) member.State { return c.members().State(host) }

// Synced reports whether the resync of a member has ended, and its replay has passed the sync end.
func (c *Context) Synced(host string) bool { return c.Member(host).Synced() }

// Unconfirmed reports whether the disk of a member is not known to be a replica.
func (c *Context) Unconfirmed(host string) bool { return c.Member(host).Has(member.Unconfirmed) }

// Stamp returns the Lamport time at which an existing link was written; 0 if there is none.
func (c *Context) Stamp(path string) symlinktree.Stamp {
	if _, ok := c.Tree.Get(path); !ok {
		return 0
	}
	e, _ := c.Tree.Entry(path)
	return e.Stamp
}

// OrderingHost returns the host on which an administrative command has to be typed: host, or one of others if host is a
// backup node.
func (c *Context) OrderingHost(host string, others []string) string {
	if trust.IsBackup(c.Tree, host) {
		if i := slices.IndexFunc(others, func(h string) bool { return trust.StandingOf(c.Tree, h) == trust.Member }); i >= 0 {
			return others[i]
		}
	}
	return host
}

// Finding fills in a row of the table, and quotes the values in its commands. values are pairs of a word and its value.
func (c *Context) Finding(host string, condition *Condition, link string, values ...string) *Finding {
	about := host
	byWord := map[string]string{
		"host":    host,
		"res":     string(c.Resource()),
		"disk":    schema.Disk.Of(c.Resource(), host).Get(c.Tree),
		"primary": cmp.Or(c.Designated(), "(none)"),
	}
	for i := 0; i+1 < len(values); i += 2 {
		word, value := values[i], values[i+1]
		byWord[word] = value
		if word == "member" || (condition == CondEmergency && word == "writer") {
			about = value
		}
	}
	return &Finding{Condition: fill(*condition, byWord), Resource: c.Res, Host: host, About: about, Link: link}
}
