package drill

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Members returns the state of a member of the resource, as this node observes it.
type Members func(host string) member.State

// SeenBy returns the members of a resource for an observer.
func SeenBy(t symlinktree.Reader, r symlinktree.Resource, o member.Observer) Members {
	return member.In(t, r).SeenBy(o).State
}

// postponing has the defects with which a member runs no drill, beside those that keep it from becoming primary. A
// defect that a drill should reveal, such as a missing unit or wrong content, is not among them.
var postponing = []member.Defect{
	member.Diverged, member.OtherVolumes, member.LacksVolumes, member.MissesUnlogged, member.Outdated, // a resync follows
	member.Protected, // its snapshots do not give their space back
	member.DiskDown, member.DiskFails, member.Detached, member.Closed, member.NoLogSpace,
	member.Paused, member.RollingBack, member.Drained, member.Evacuated,
}

// Obstacle returns why a member must not begin or continue a drill of a resource; "" if it may.
func Obstacle(t symlinktree.Reader, r symlinktree.Resource, members Members, host string) string {
	if why := resourceObstacle(t, r, members); why != "" {
		return why
	}
	if why := memberObstacle(t, r, members(host)); why != "" {
		return host + " cannot run it: " + why
	}
	return nodeObstacle(t, host)
}

// resourceObstacle keeps drills away from a failover, and from a resource that does not have its content yet.
func resourceObstacle(t symlinktree.Reader, r symlinktree.Resource, members Members) string {
	primary := schema.Primary.Of(r).Get(t)
	_, isIncomplete := schema.CloneOf(t, r)
	switch {
	case !slices.Contains(symlinktree.Members(t, r), primary):
		return "the resource has no primary"
	case members(primary).Has(member.Unreachable):
		return "the primary " + primary + " is unreachable"
	case !schema.IsPrimary.Of(r, primary).Get(t):
		return "the primary role moves to " + primary
	case isIncomplete, schema.Unconfigured.Of(r).Exists(t):
		return "the resource is still being created"
	case service.Wanted(t, r).Hold.Reason == schema.HoldArchive:
		return "the service waits for marsadm start-service"
	}
	return ""
}

// IsServiceStarting reports whether the primary starts the service. It may still be making the file systems then, so no
// drill begins by its schedule.
func IsServiceStarting(t symlinktree.Reader, r symlinktree.Resource) bool {
	state, _ := service.StateOn(t, r, schema.Primary.Of(r).Get(t))
	return service.Wanted(t, r).Exists() && state == schema.ServiceStarting
}

// memberObstacle returns a clause about a member that cannot run a drill.
func memberObstacle(t symlinktree.Reader, r symlinktree.Resource, m member.State) string {
	switch {
	case IsProduction(t, r, m.Host):
		return "it is the primary"
	case !m.Allows(member.Primary):
		return m.Why(member.Primary, member.Forbids)
	case service.IsActive(t, r, m.Host):
		return "it still runs the service"
	}
	if i := slices.IndexFunc(postponing, m.Has); i >= 0 {
		return postponing[i].Text()
	}
	return ""
}

// IsProduction reports whether a member is the primary, or is about to become it.
func IsProduction(t schema.Reader, r symlinktree.Resource, host string) bool {
	return schema.Primary.Of(r).Is(t, host) || schema.IsPrimary.Of(r, host).Get(t)
}

// nodeObstacle names a resource that needs the disks and the space of a node more urgently than a drill does.
func nodeObstacle(t symlinktree.Reader, host string) string {
	for _, r := range symlinktree.Resources(t) {
		isPromoted := schema.Primary.Of(r).Is(t, host) && !schema.IsPrimary.Of(r, host).Get(t)
		switch {
		case schema.IsSyncing.Of(r, host).Get(t):
			return host + " syncs " + string(r)
		case isPromoted && schema.IsAttached.Of(r, host).Get(t):
			return host + " becomes primary of " + string(r)
		}
	}
	return ""
}

// Choose returns the member that runs the next drill; "" if none can. A secondary at another site than the primary
// comes first, then one without a replay delay, and then the one whose last drill is the oldest. So equal members take
// turns.
func (p Plan) Choose(members Members) string {
	able := lists.Filter(symlinktree.Members(p.tree, p.res), func(host string) bool {
		return memberObstacle(p.tree, p.res, members(host)) == ""
	})
	if len(able) == 0 {
		return ""
	}
	primarySite := pool.SiteOf(p.tree, schema.Primary.Of(p.res).Get(p.tree))
	drawbacks := func(host string) (weight int) {
		if site := pool.SiteOf(p.tree, host); site == "" || site == primarySite {
			weight += 2
		}
		if members(host).Has(member.Delayed) {
			weight++
		}
		return weight
	}
	return slices.MinFunc(able, func(a, b string) int {
		return cmp.Or(cmp.Compare(drawbacks(a), drawbacks(b)), cmp.Compare(p.State(a).Ended, p.State(b).Ended))
	})
}

// WhyLate returns why a drill that is due has no result yet.
func (p Plan) WhyLate(members Members) string {
	if why := resourceObstacle(p.tree, p.res, members); why != "" {
		return why
	}
	chosen := p.Choose(members)
	if chosen == "" {
		return p.whyNoMember(members)
	}
	if why := nodeObstacle(p.tree, chosen); why != "" {
		return why
	}
	if IsServiceStarting(p.tree, p.res) {
		return "the service is still starting"
	}
	if why := p.State(chosen).Interruption; why != "" {
		return "the last one on " + chosen + " was interrupted: " + why
	}
	return chosen + " has not begun it; a node runs one drill at a time"
}

func (p Plan) whyNoMember(members Members) string {
	var causes []string
	for _, host := range symlinktree.Members(p.tree, p.res) {
		if !IsProduction(p.tree, p.res, host) {
			causes = append(causes, host+" cannot run it: "+memberObstacle(p.tree, p.res, members(host)))
		}
	}
	return cmp.Or(strings.Join(causes, "; "), "the resource has no secondary")
}
