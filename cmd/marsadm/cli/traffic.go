package cli

import (
	"context"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func trafficVerbs() []verb {
	return []verb{setVerb(setting.TrafficLimit, setTrafficLimit, verb{
		help: "limit the bandwidth from this host to each peer, or to one; 0 = no limit",
		about: "The lowest applicable limit counts. Log traffic always has priority over resync traffic. A limit for " +
			"sync leaves bandwidth for other users of the network.",
		example: "marsadm set-traffic-limit sync 12800",
	}), storeVerb(setting.ResourceTrafficLimit, verb{
		help:    "limit the bandwidth of one resource from this host, to all peers together",
		example: "marsadm set-resource-traffic-limit r0 log 5000",
	}), getVerb(setting.TrafficLimit.Row, verb{
		help:    "print the bandwidth limits of this host, including those of resources",
		example: "marsadm get-traffic-limit",
		run:     getTrafficLimit,
	})}
}

func setTrafficLimit(_ context.Context, j *job, t setting.Text) error {
	if len(j.args) == 2 {
		return j.store(setting.TrafficLimit.Row, t)
	}
	if !schema.Address.Of(t.Peer).Exists(j.Tree) || t.Peer == j.Host {
		return refusal.New("marsadm lowlevel-ls-host-ips", "%s is no peer of %s", t.Peer, j.Host)
	}
	return j.Apply([]change.Op{change.Set(schema.PeerTrafficLimit.Of(j.Host, t.Key, t.Peer).Path, t.Stored)})
}

func getTrafficLimit(_ context.Context, s *session, _ []string) error {
	values := setting.ValuesIn(s.context("").Tree, schema.HostDefaultsDir.Of(s.Host).Path)
	for _, r := range symlinktree.Resources(s.Tree) {
		values = append(values, setting.ValuesIn(s.context(string(r)).Tree, schema.MemberDefaultsDir.Of(r, s.Host).Path)...)
	}
	for _, v := range values {
		if v.Row == setting.TrafficLimit.Row || v.Row == setting.ResourceTrafficLimit.Row {
			s.print("%s %s\n", v.Path, v.Stored)
		}
	}
	return nil
}

// compression writes a line for each node on which compression has saved at least a tenth.
func (p *page) compression(nodes []status.NodeSummary) {
	before := "\n"
	for _, n := range nodes {
		if saved := n.SentBytes - n.LineBytes; saved > n.SentBytes/10 {
			fmt.Fprintf(&p.b, "%s%s has sent %s as %s over the network (ratio %.2f).\n", before, n.Host, size(n.SentBytes),
				size(n.LineBytes), float64(n.LineBytes)/float64(n.SentBytes))
			before = ""
		}
	}
}
