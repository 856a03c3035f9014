package web

import (
	"strings"
	"testing"

	"mars/cluster/status"
)

// nodesText returns the section of the nodes as text.
func nodesText(t *testing.T, sum *status.Summary) string {
	t.Helper()
	var b strings.Builder
	if err := pageTemplates.ExecuteTemplate(&b, "nodes", &view{Sites: sitesOf(sum, newBadges(sum.Problems), true)}); err != nil {
		t.Fatal(err)
	}
	return words(b.String())
}

func TestNodes(t *testing.T) {
	split := resource("r0", member("a", isPrimary), member("b"))
	split.Split = []string{"a", "b"}
	behind := member("b", func(m *status.MemberSummary) { *m.Lag, *m.Rest, m.State.FetchRate = 2.5, 4096, 1<<20 })
	emergency := member("a", isPrimary, func(m *status.MemberSummary) { m.State.Emergency = true })
	behindGap := member("b", func(m *status.MemberSummary) { m.State.ReplicationState = "BehindHole" })
	lonely := clusterOf(resource("r0", member("a", isPrimary)))
	lonely.Nodes = append(lonely.Nodes, status.NodeSummary{Host: "b", State: "alive"})
	left := clusterOf(resource("r0", member("a", isPrimary), member("b")))
	left.Nodes = left.Nodes[:1]
	for _, tc := range []struct {
		name string
		sum  *status.Summary
		want string
	}{
		{"healthy", clusterOf(resource("r0", member("a", isPrimary), behind, member("c"))),
			"a primary b secondary 2.5 s behind 1.0 MiB/s c secondary up to date"},
		{"syncing", clusterOf(resource("r0", member("a", isPrimary), member("b", isSyncing))),
			"a primary b secondary syncing 43 %, 65 s left 1.0 MiB/s"},
		{"split brain", clusterOf(split), "a primary b secondary split brain"},
		{"unreachable secondary", clusterOf(resource("r0", member("a", isPrimary), member("b", isSilent))),
			"a primary b secondary unreachable for 90 s"},
		{"unreachable primary", clusterOf(resource("r0", member("a", isPrimary, isSilent), member("b"))),
			"a was primary unreachable for 90 s b secondary no connection to the primary"},
		{"emergency mode", clusterOf(resource("r0", emergency, behindGap)), "a primary emergency mode b secondary needs a resync"},
		{"mixed primaries", clusterOf(split, resource("r1", member("a", isPrimary), member("b")),
			resource("r2", member("b", isPrimary), member("a"))),
			"a primary of 2 resources up to date as secondary of 1 resource b primary of 1 resource split brain 1 of 2 replicas"},
		{"no member", lonely, "a primary b no replicas"},
		{"a member has left the cluster", left, "a primary b secondary not in the cluster"},
	} {
		if got := nodesText(t, tc.sum); got != "Nodes "+tc.want {
			t.Errorf("%s:\n got %s\nwant Nodes %s", tc.name, got, tc.want)
		}
	}
}

func TestNodesBySite(t *testing.T) {
	sum := clusterOf(resource("r0", member("a", isPrimary), member("b"), member("c"), member("d")))
	sum.Pools = []status.PoolReport{{Host: "a", Labels: map[string]string{"site": "west"}}, {Host: "a"},
		{Host: "b", Labels: map[string]string{"site": "east"}}, {Host: "c", Labels: map[string]string{"site": "west"}}}
	want := "Site east b secondary up to date Site west a primary c secondary up to date Without a site d secondary up to date"
	if got := nodesText(t, sum); got != want {
		t.Errorf(" got %s\nwant %s", got, want)
	}
}
