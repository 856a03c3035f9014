package adm

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func trafficVerbs() []verb {
	return []verb{{
		name: "set-traffic-limit", args: "{log|sync|tree} KIB/S [PEER]",
		help: "limit what this host sends to each peer, or to one; 0 = no limit",
		about: "The tightest of the limits that apply counts. Log goes before sync on its own; " +
			"a limit of sync keeps a line free that others use, too.",
		example: "marsadm set-traffic-limit sync 12800",
		min:     2, max: 3, run: setTrafficLimit,
	}, {
		name: "set-resource-traffic-limit", args: "RES {log|sync} KIB/S",
		help:    "limit what this host sends of a resource, to all peers together",
		example: "marsadm set-resource-traffic-limit r0 log 5000",
		res:     oneRes, min: 2, max: 2, each: setResourceTrafficLimit,
	}, {
		name:     "get-traffic-limit",
		help:     "print the limits of this host, those of resources, too",
		example:  "marsadm get-traffic-limit",
		readOnly: true, run: getTrafficLimit,
	}}
}

// trafficLimit checks class and rate of a limit, and returns the rate in KiB/s. A rate is KiB a second, or a size with a unit.
func trafficLimit(class, rate string, classes ...string) (int64, error) {
	if !slices.Contains(classes, class) {
		return 0, refusal.Usage("%q is not one of %s", class, strings.Join(classes, ", "))
	}
	kib, err := input.Count(rate)
	n := int64(kib)
	// Mb would be bits
	if size := strings.TrimSuffix(rate, "/s"); err != nil && strings.ContainsAny(size, "KMGTkmg") && !strings.HasSuffix(size, "b") {
		if n, err = input.Size(size, input.Binary); err != nil {
			return 0, refusal.Usage("%v", err)
		}
		n = max(n/1024, min(n, 1))
	}
	if err != nil || n > math.MaxInt32 {
		return 0, refusal.Usage("%q is not a number of KiB per second, 0 or more, nor a size like 10M", rate)
	}
	return n, nil
}

func setTrafficLimit(_ context.Context, s *session, args []string) error {
	class := input.Key(args[0])
	rate, err := trafficLimit(class, args[1], "log", "sync", "tree")
	if err != nil {
		return err
	}
	link := schema.TrafficLimit.Of(s.Host, class)
	if len(args) > 2 {
		peer := args[2]
		if !schema.Address.Of(peer).Exists(s.Tree) || peer == s.Host {
			return refusal.New("marsadm lowlevel-ls-host-ips", "%s is no peer of %s", peer, s.Host)
		}
		link = schema.PeerTrafficLimit.Of(s.Host, class, peer)
	}
	return s.Apply([]change.Op{change.Set(link.To(rate))})
}

func setResourceTrafficLimit(_ context.Context, j *job) error {
	class := input.Key(j.args[0])
	rate, err := trafficLimit(class, j.args[1], "log", "sync")
	if err != nil {
		return err
	}
	return j.Apply([]change.Op{change.Set(schema.ResourceTrafficLimit.Of(j.Res, j.Host, class).To(rate))})
}

func getTrafficLimit(_ context.Context, s *session, _ []string) error {
	links := s.context("").Tree.List(schema.HostDefaultsDir.Of(s.Host).Path)
	for _, r := range symlinktree.Resources(s.Tree) {
		links = append(links, s.context(string(r)).Tree.List(schema.MemberDefaultsDir.Of(r, s.Host).Path)...)
	}
	for _, e := range links {
		if schema.TrafficLimit.Row.Matches(e.Path) || schema.PeerTrafficLimit.Row.Matches(e.Path) ||
			schema.ResourceTrafficLimit.Row.Matches(e.Path) {
			s.print("%s %s\n", e.Path, plainNumber(e.Path, e.Value))
		}
	}
	return nil
}

// notableSaving is how many bytes compression has to have saved on a node before status mentions it without --verbose.
const notableSaving = 128 << 20

// compression writes a line for each node on which compression has saved at least a tenth.
func (p *page) compression(nodes []status.NodeSummary) {
	before := "\n"
	for _, n := range nodes {
		if saved := n.SentBytes - n.LineBytes; saved > n.SentBytes/10 && (p.all || saved >= notableSaving) {
			fmt.Fprintf(&p.b, "%s%s has sent %s as %s on the line (ratio %.2f).\n", before, n.Host, size(n.SentBytes),
				size(n.LineBytes), float64(n.LineBytes)/float64(n.SentBytes))
			before = ""
		}
	}
}
