package web

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/wording"
)

// site is a group of nodes whose pools have the same label site.
type site struct {
	Name  string // empty: the cluster has no sites
	Nodes []box
}

// box shows one node.
type box struct {
	Host     string
	Primary  bool
	Role     string
	Badge    badge
	Away     bool     // unreachable, or not in the cluster
	State    string   // empty: there is nothing to say
	Replicas *inbound // nil: it is no secondary, or unreachable
	Space    string
	Used     int  // percent of the file system of its logs
	HasBar   bool // Used is known
}

// inbound sums up the replicas for which a node is a secondary.
type inbound struct {
	Badge   badge
	Text    string // the worst state
	Detail  string
	Percent int // progress of initial syncs and resyncs; -1: there are none
}

// sitesOf groups the nodes by site. Without all, it leaves out the nodes that are no members.
func sitesOf(sum *status.Summary, m badges, all bool) []site {
	roles := make(map[string]*role)
	for _, r := range sum.Resources {
		for _, member := range r.Members {
			if roles[member.Host] == nil {
				roles[member.Host] = new(role)
			}
			roles[member.Host].add(r, member, m)
		}
	}
	siteOf := make(map[string]string)
	for _, p := range sum.Pools {
		siteOf[p.Host] = cmp.Or(siteOf[p.Host], p.Labels["site"])
	}
	bySite := make(map[string][]box)
	for _, n := range sum.Nodes {
		if all || roles[n.Host] != nil {
			b := newBox(n, roles[n.Host], m)
			if _, backup := sum.BackupNodes[n.Host]; backup {
				b.Role = "backup node"
			}
			bySite[siteOf[n.Host]] = append(bySite[siteOf[n.Host]], b)
		}
		delete(roles, n.Host)
	}
	for _, host := range slices.Sorted(maps.Keys(roles)) { // a member may have left the cluster
		bySite[""] = append(bySite[""], box{Host: status.Printable(host), Role: roles[host].text(false), State: "not in the cluster",
			Away: true, Badge: warning})
	}
	var sites []site
	for _, name := range slices.SortedFunc(maps.Keys(bySite), status.NaturalCompare) {
		if name != "" {
			sites = append(sites, site{"Site " + status.Printable(name), bySite[name]})
		}
	}
	switch rest := bySite[""]; {
	case rest == nil:
	case sites == nil:
		sites = []site{{"", rest}}
	default:
		sites = append(sites, site{"Without a site", rest})
	}
	return sites
}

// inbound returns the worst state of the replicas, and how many of them have it.
func (r *role) inbound() *inbound {
	if r == nil || len(r.replicas) == 0 {
		return nil
	}
	in := &inbound{Percent: -1, Badge: fine}
	alike := 0
	for _, rep := range r.replicas {
		switch {
		case in.Text == "" || worst(in.Badge, rep.Badge) != in.Badge:
			in.Badge = rep.Badge
			in.Text = rep.State
			alike = 1
		case rep.Badge == in.Badge:
			alike++
			if in.Text == upToDate {
				in.Text = rep.State
			}
		}
	}
	if r.syncOf > 0 {
		in.Percent = int(100 * r.synced / r.syncOf)
	}
	var count string
	switch n := len(r.replicas); {
	case alike < n:
		count = fmt.Sprintf("%d of %d replicas", alike, n)
	case r.primary > 0:
		count = "as secondary of " + plural(n, "resource")
	case n > 1:
		count = plural(n, "resource")
	}
	in.Detail = strings.Trim(count+", "+rateText(r.rate), ", ")
	return in
}

// noFlow are the replication states in which a replica fetches nothing.
var noFlow = []string{"BehindHole", "NotStarted", "Orphan", "PausedFetch", "PrimaryUnreachable"}

// role counts the resources of which a node is primary or secondary.
type role struct {
	primary   int
	emergency bool // one of its resources is in emergency mode

	replicas       []replica // of which it is a secondary
	rate           int64     // bytes per second, of fetches and resyncs
	synced, syncOf int64     // bytes of initial syncs and resyncs: done, and in total
}

func (r *role) add(res status.ResourceSummary, member status.MemberSummary, m badges) {
	if member.Primary {
		r.primary++
		r.emergency = r.emergency || inEmergency(member)
		return
	}
	rep := newReplica(res, member, m)
	if rep.State == upToDate && slices.ContainsFunc(res.Members, isLostPrimary) && !isServed(res) {
		rep.State = plainStates["PrimaryUnreachable"]
		rep.Badge = worst(rep.Badge, warning)
	}
	if st := member.State; st != nil && !member.Silent {
		r.rate += st.FetchRate + st.Sync.Rate
		if st.Syncs() && rep.State != splitBrain {
			r.synced += st.Sync.Size - st.Sync.Rest
			r.syncOf += st.Sync.Size
		}
		if slices.Contains(noFlow, st.ReplicationState) {
			rep.Badge = worst(rep.Badge, warning)
		}
	}
	r.replicas = append(r.replicas, rep)
}

func isLostPrimary(m status.MemberSummary) bool { return m.Primary && m.Silent }

func inEmergency(m status.MemberSummary) bool {
	return m.Primary && m.State != nil && m.State.Emergency
}

func (r *role) text(alive bool) string {
	switch {
	case r == nil:
		return "no replicas"
	case r.primary == 0:
		return "secondary"
	case !alive && len(r.replicas) == 0:
		return "was primary"
	case len(r.replicas) == 0:
		return "primary"
	case !alive:
		return "was primary of " + plural(r.primary, "resource")
	}
	return "primary of " + plural(r.primary, "resource")
}

func newBox(n status.NodeSummary, r *role, m badges) box {
	alive := n.State == "alive"
	b := box{Host: status.Printable(n.Host), Role: r.text(alive), Primary: r != nil && r.primary > 0, Badge: m.of("", n.Host)}
	if !alive {
		b.State = n.State
		if n.State == "silent" {
			b.State = "unreachable"
		}
		b.Away = true
		b.Badge = worst(b.Badge, warning)
		if n.NewsAge != nil {
			b.State += " for " + wording.AgeText(*n.NewsAge)
		}
		if n.Drained && !b.Primary {
			b.State, b.Badge = "drained, "+b.State, absent
		}
		return b
	}
	b.Replicas = r.inbound()
	if r != nil && r.emergency {
		b.State, b.Badge = "emergency mode", critical
	}
	switch {
	case n.SpaceBound() != "":
		b.Space = n.SpaceBound() + " free for logs"
	case n.RestSpace != nil && n.TotalSpace != nil && *n.TotalSpace > 0:
		b.HasBar = true
		b.Space = wording.SizeText(*n.RestSpace) + " free for logs"
		b.Used = int(100 - 100*float64(*n.RestSpace)/float64(*n.TotalSpace))
	}
	return b
}
