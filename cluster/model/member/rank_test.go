package member_test

import (
	"slices"
	"testing"

	"mars/cluster/model/member"
	"mars/internal/format/schema"
)

// The primary a is lost, and d takes no part.
func TestSuccessors(t *testing.T) {
	has := func(host string, list ...member.Defect) func(cluster) {
		return func(c cluster) {
			for _, d := range list {
				causes[d].write(c, host)
			}
		}
	}
	behind := func(host string) func(cluster) { return func(c cluster) { c.replays(host, 300) } }
	farBehind := func(host string) func(cluster) {
		return func(c cluster) {
			for _, other := range []string{"a", "b", "c"} {
				c.replays(other, 1<<30)
			}
			c.replays(host, 300)
		}
	}
	home := func(host string) func(cluster) {
		return func(c cluster) { c.set(schema.Home.Of(res).To(schema.RoleHome{Node: host, Holders: []string{"a"}})) }
	}
	standby := func(host string) func(cluster) {
		return func(c cluster) {
			c.set(schema.Voters.To(schema.VoterGroup{ID: 1, Nodes: []string{"a", "b", "c"}}))
			c.set(schema.Role.Of(res, "a").To(schema.RoleRecord{Group: 1, Version: 1, Holder: "a", Phase: schema.RoleHeld,
				Standbys: []schema.Standby{{Node: host, Instance: 1}}}))
		}
	}
	type steps = []func(cluster)
	for _, test := range []struct {
		name  string
		steps steps
		want  string
	}{
		{"the first of equal ones", nil, "b"},
		{"a wrong copy comes last", steps{has("b", member.WrongContent)}, "c"},
		{"also if the right one has to fetch from it", steps{has("b", member.WrongContent), behind("c")}, "c"},
		{"but not if writes would be lost", steps{has("b", member.WrongContent, member.Closed), behind("c")}, "b"},
		{"an outdated copy cannot fetch", steps{has("b", member.WrongContent), behind("c"), has("c", member.Outdated)}, "b"},
		{"a wrong copy is better than none", steps{has("b", member.WrongContent), has("c", member.Inconsistent)}, "b"},
		{"and than one without a volume", steps{has("b", member.LacksVolumes), has("c", member.WrongContent)}, "c"},
		{"a detached copy is better than a wrong one", steps{has("b", member.WrongContent), has("c", member.Detached, member.Closed)}, "c"},
		{"the side of the primary comes first", steps{has("b", member.Diverged), has("c", member.LacksVolumes)}, "c"},
		{"one grave defect outweighs lesser ones", steps{has("b", member.Drained), has("c", member.DiskError, member.Evacuated)}, "c"},
		{"other volumes are better than no copy", steps{has("b", member.OtherVolumes), has("c", member.OtherDisk)}, "b"},
		{"the next defect decides a tie", steps{has("b", member.Drained, member.Evacuated), has("c", member.Drained)}, "c"},
		{"a fenced failover comes before the defects", steps{standby("c"), has("c", member.Drained)}, "c"},
		{"the home comes before a small backlog", steps{home("c"), behind("c")}, "c"},
		{"but after a large one", steps{home("c"), farBehind("c")}, "b"},
		{"and after a defect", steps{home("c"), has("c", member.Evacuated)}, "b"},
		{"no candidate", steps{has("b", member.OtherDisk), has("c", member.Unreachable)}, ""},
	} {
		c := newCluster()
		c.silence("a")
		c.silence("d")
		for _, step := range test.steps {
			step(c)
		}
		if best, _ := member.Best(c.members().Successors("a")); best.Host != test.want {
			t.Errorf("%s: the successor is %q, want %q", test.name, best.Host, test.want)
		}
	}
}

// In a split brain the advice keeps the side of the designated primary, even if its only member has other volumes.
func TestAdviceKeepsSideWithOtherVolumes(t *testing.T) {
	advice := func(defects ...member.Defect) (actions []string) {
		c := newCluster()
		c.put("data-c", "", "replay-c", "", "data-d", "", "replay-d", "", "primary", "b", "userspace/last-primary", "b")
		for _, d := range defects {
			causes[d].write(c, "b")
		}
		context := c.seenFrom("a")
		for _, f := range context.Findings(context.Report("a")) {
			if f.Name == "split-brain" {
				actions = append(actions, f.On+": "+f.Action)
			}
		}
		return actions
	}
	want := advice(member.Diverged)
	if got := advice(member.Diverged, member.OtherVolumes); len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("with other volumes the advice is %q, and without them %q", got, want)
	}
}
