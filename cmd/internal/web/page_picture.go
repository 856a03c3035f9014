package web

import (
	"fmt"
	"maps"
	"slices"

	"mars/cluster/status"
)

// flow is a group of nodes that exchange logs. From is the node that sends most.
type flow struct {
	From  box
	Links []link
}

// box shows one node in the diagram of the cluster.
type box struct {
	Host    string
	Primary bool
	Role    string
	Badge   badge
	Away    bool   // unreachable, or not in the cluster
	State   string // empty: there is nothing to say
	Space   string
	Used    int  // percent of the file system of its logs
	HasBar  bool // Used is known
}

// link is one of the other nodes of a flow, with its arrows.
type link struct {
	To     box
	Arrows []arrow
}

// arrow is the flow of logs between two nodes, for one or more resources.
type arrow struct {
	Peer    string // the node at the other end; empty: the node at the beginning of the flow
	Back    bool   // to the other end
	Badge   badge
	Broken  bool // nothing flows
	Moving  bool
	Text    string
	Detail  string
	Percent int // progress of initial syncs and resyncs; -1: there are none
}

// edge is the flow of logs from one node to another.
type edge struct{ from, to string }

// streams are the replicas whose logs flow along an edge.
type streams struct {
	replicas       []replica
	broken         int   // number of replicas that get nothing
	rate           int64 // bytes per second, of fetches and resyncs
	synced, syncOf int64 // bytes of initial syncs and resyncs: done, and in total
}

// picture arranges the nodes in flows, each node once. alone are the nodes that exchange no logs.
func picture(sum *status.Summary, m badges, all bool) (flows []flow, alone []box) {
	edges := make(map[edge]*streams)
	roles := make(map[string]*role)
	for _, r := range sum.Resources {
		addEdges(edges, r, m)
		for _, member := range r.Members {
			if roles[member.Host] == nil {
				roles[member.Host] = new(role)
			}
			roles[member.Host].add(member)
		}
	}
	boxes := make(map[string]box)
	var order []string
	for _, n := range sum.Nodes {
		if all || roles[n.Host] != nil {
			b := newBox(n, roles[n.Host], m)
			if _, backup := sum.BackupNodes[n.Host]; backup {
				b.Role = "backup node"
			}
			boxes[n.Host] = b
			order = append(order, n.Host)
		}
	}
	for _, host := range slices.Sorted(maps.Keys(roles)) { // a member may have left the cluster
		if _, ok := boxes[host]; !ok {
			boxes[host] = box{Host: status.Printable(host), Role: roles[host].text(false), State: "not in the cluster",
				Away: true, Badge: warning}
			order = append(order, host)
		}
	}
	seen := make(map[string]bool)
	for len(edges) > 0 {
		from := mostSent(order, edges)
		group := connected(from, edges)
		f := flow{From: boxes[from]}
		for _, host := range order {
			if group[host] && host != from {
				f.Links = append(f.Links, link{To: boxes[host], Arrows: arrowsOf(host, from, order, edges)})
			}
		}
		flows = append(flows, f)
		maps.Copy(seen, group)
		maps.DeleteFunc(edges, func(e edge, _ *streams) bool { return group[e.from] })
	}
	for _, host := range order {
		if !seen[host] {
			alone = append(alone, boxes[host])
		}
	}
	return flows, alone
}

// connected returns the nodes that exchange logs with host, directly or through other nodes, and host itself.
func connected(host string, edges map[edge]*streams) map[string]bool {
	group := map[string]bool{host: true}
	for size := 0; size < len(group); {
		size = len(group)
		for e := range edges {
			if group[e.from] || group[e.to] {
				group[e.from], group[e.to] = true, true
			}
		}
	}
	return group
}

// arrowsOf returns the arrows beside the box of host: those from and to first, which begins the flow, then those from
// other nodes.
func arrowsOf(host, first string, order []string, edges map[edge]*streams) (list []arrow) {
	for _, e := range []edge{{first, host}, {host, first}} {
		if s := edges[e]; s != nil {
			list = append(list, s.arrow(e.to == first))
		}
	}
	for _, peer := range order {
		if s := edges[edge{peer, host}]; s != nil && peer != first {
			a := s.arrow(false)
			a.Peer = status.Printable(peer)
			list = append(list, a)
		}
	}
	return list
}

// mostSent returns the node from which most resources are copied.
func mostSent(order []string, edges map[edge]*streams) string {
	sent := make(map[string]int)
	for e, s := range edges {
		sent[e.from] += len(s.replicas)
	}
	most := order[0]
	for _, host := range order {
		if sent[host] > sent[most] {
			most = host
		}
	}
	return most
}

// noFlow are the replication states in which a replica fetches nothing.
var noFlow = []string{"BehindHole", "NotStarted", "Orphan", "PausedFetch", "PrimaryUnreachable"}

// addEdges adds the edges from the primary of a resource to its other members. Without a primary the edges begin at the
// designated one, or else at the first member, and are broken.
func addEdges(edges map[edge]*streams, r status.ResourceSummary, m badges) {
	if len(r.Members) == 0 {
		return
	}
	source := r.Members[0]
	for _, member := range r.Members {
		if r.Primary != nil && member.Host == *r.Primary && (member.Primary || !source.Primary) {
			source = member
		}
	}
	for _, member := range r.Members {
		if member.Host == source.Host {
			continue
		}
		e := edge{source.Host, member.Host}
		s := edges[e]
		if s == nil {
			s = new(streams)
			edges[e] = s
		}
		rep := newReplica(r, member, m)
		if member.Silent || (source.Silent && rep.State == upToDate) {
			rep.State = "no connection" // the box of the unreachable node tells for how long
		}
		s.replicas = append(s.replicas, rep)
		split := rep.State == splitBrain
		sends := source.Primary && !source.Silent && !inEmergency(source)
		stopped := member.State != nil && slices.Contains(noFlow, member.State.ReplicationState)
		receives := !member.Silent && !member.Primary && !stopped
		if split || !sends || !receives {
			s.broken++
		}
		if st := member.State; st != nil && !member.Silent {
			s.rate += st.FetchRate + st.Sync.Rate
			if st.Syncs() && !split {
				s.synced += st.Sync.Size - st.Sync.Rest
				s.syncOf += st.Sync.Size
			}
		}
	}
}

// arrow shows the worst state of the replicas, and how many of them have it.
func (s *streams) arrow(back bool) arrow {
	broken := s.broken == len(s.replicas)
	a := arrow{Back: back, Broken: broken, Moving: s.rate > 0 && !broken, Detail: rateText(s.rate), Percent: -1, Badge: fine}
	alike := 0
	for _, r := range s.replicas {
		switch {
		case a.Text == "" || worst(a.Badge, r.Badge) != a.Badge:
			a.Badge = r.Badge
			a.Text = r.State
			alike = 1
		case r.Badge == a.Badge:
			alike++
			if a.Text == upToDate {
				a.Text = r.State
			}
		}
	}
	if broken {
		a.Badge = worst(a.Badge, warning)
	}
	if s.syncOf > 0 {
		a.Percent = int(100 * s.synced / s.syncOf)
	}
	if n := len(s.replicas); n > 1 {
		count := plural(n, "resource")
		if alike < n {
			count = fmt.Sprintf("%d of %s", alike, count)
		}
		if a.Detail != "" {
			count += ", "
		}
		a.Detail = count + a.Detail
	}
	return a
}

// role counts the resources of which a node is primary or secondary.
type role struct {
	primary, secondary int
	emergency          bool // one of its resources is in emergency mode
}

func (r *role) add(m status.MemberSummary) {
	if m.Primary {
		r.primary++
	} else {
		r.secondary++
	}
	r.emergency = r.emergency || inEmergency(m)
}

func inEmergency(m status.MemberSummary) bool {
	return m.Primary && m.State != nil && m.State.Emergency
}

func (r *role) text(alive bool) string {
	switch {
	case r == nil:
		return "no replicas"
	case r.primary == 0:
		return "secondary"
	case !alive && r.secondary == 0:
		return "was primary"
	case r.secondary == 0:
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
			b.State += " for " + status.AgeText(*n.NewsAge)
		}
		if n.Drained && !b.Primary {
			b.State, b.Badge = "drained, "+b.State, absent
		}
		return b
	}
	if r != nil && r.emergency {
		b.State, b.Badge = "emergency mode", critical
	}
	switch {
	case n.SpaceBound() != "":
		b.Space = n.SpaceBound() + " free for logs"
	case n.RestSpace != nil && n.TotalSpace != nil && *n.TotalSpace > 0:
		b.HasBar = true
		b.Space = status.SizeText(*n.RestSpace) + " free for logs"
		b.Used = int(100 - 100*float64(*n.RestSpace)/float64(*n.TotalSpace))
	}
	return b
}
