package status

import (
	"cmp"
	"slices"

	"mars/cluster/model/member"
	"mars/internal/sys/lists"
)

// This file chooses the member that advice names as the next primary. Package member ranks the candidates; the
// functions here differ only in which members can carry out their advice.

// stateOf returns what the links alone tell about a member.
func (c *Context) stateOf(host string) member.State { return member.Read(c.Tree, c.Resource(), host) }

// members returns the members of the resource as this node sees them.
func (c *Context) members() *member.Resource {
	return member.In(c.Tree, c.Resource()).SeenBy(c)
}

// bestHost returns the best of some candidates; "" if none may become primary. Of equal ones it takes the one that is
// furthest, and then the host of the report, which saves the administrator a login.
func (c *Context) bestHost(list []member.Candidate) string {
	elsewhere := func(candidate member.Candidate) int {
		if candidate.Host == c.Host {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(list, func(a, b member.Candidate) int {
		return cmp.Or(cmp.Compare(a.Backlog, b.Backlog), cmp.Compare(elsewhere(a), elsewhere(b)))
	})
	best, _ := member.Best(list)
	return best.Host
}

// successor returns the member on which a failover can replace a lost primary; "" if there is none. The host of the
// report counts even if its marsd is stopped, and without the defects in excused.
func (x *finder) successor(lost string, excused ...member.Defect) string {
	list := x.members().WithHistory(x.history()).Successors(lost)
	for i, candidate := range list {
		if candidate.Host == x.Host {
			list[i].State = candidate.Ignoring(member.Unreachable).Ignoring(excused...)
		}
	}
	return x.bestHost(list)
}

// HealthyCopy is for advice that moves the primary role by a handover, or gives up the disk of except. A split brain
// forbids both.
func (c *Context) HealthyCopy(except string) string {
	if c.Split().Found {
		return ""
	}
	list := c.members().WithHistory(c.history()).Successors(except)
	return c.bestHost(lists.Filter(list, func(candidate member.Candidate) bool {
		// A closed disk can be opened, and a read repair replaces unreadable sectors.
		return candidate.Ignoring(member.Closed, member.Unreadable).Flawless(member.Copy)
	}))
}

func (c *Context) BestCopy(except string) string {
	if healthy := c.HealthyCopy(except); healthy != "" {
		return healthy
	}
	fullest, _, _ := FullestCopy(c.Tree, c.Resource(), except)
	return fullest
}

// replacement returns the best other member for a forced promotion, a reachable one if possible; "" if there is none.
func (x *finder) replacement() string {
	var reachable, all []member.Candidate
	for _, s := range x.members().Others(x.Host) {
		if !s.Synced() {
			continue
		}
		candidate := s.Ignoring(member.Unreachable).AsItIs()
		all = append(all, candidate)
		if x.reachable(s.Host) {
			reachable = append(reachable, candidate)
		}
	}
	return cmp.Or(x.bestHost(reachable), x.bestHost(all))
}

// takerOn returns the best reachable member of one side of a split brain for a forced promotion; "" if there is none.
func (x *finder) takerOn(s side) string {
	h := x.history()
	members := x.members().WithHistory(h).Following(s.tip())
	// The writer has its whole log, even if its published length is older.
	writerHasAll := lastWriter(h, s.writer) == s.writer && lastWriter(h, s.tip()) == s.writer
	hosts := s.members
	if writerHasAll {
		hosts = slices.Concat([]string{s.writer}, hosts)
	}
	var list []member.Candidate
	for _, host := range lists.Filter(hosts, x.reachable) {
		candidate := members.State(host).Ignoring(member.Unreachable).AsItIs()
		if writerHasAll && host == s.writer {
			candidate.Loss.Bytes = -1 // less than a member that has all that is published
		}
		list = append(list, candidate)
	}
	best, _ := member.Best(list)
	return best.Host
}
