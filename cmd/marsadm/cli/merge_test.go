package cli

import (
	"strings"
	"testing"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
	"mars/transport"
)

// probed answers the requests of marsadm about other clusters as marsd does: with what it knows of each peer, or with
// an error. It also merges. It is a part of the simulated marsd, so that the clock of the rig waits for it.
func (r *rig) probed(know map[string]map[string]string) {
	tree := r.tree()
	serve := func() (acted bool) {
		_, _ = tree.Rescan()
		if q, ok := tree.Get(schema.LocalDir.Of(r.node).Path + "/probe"); ok {
			_ = tree.Unlink(schema.LocalDir.Of(r.node).Path + "/probe") // before the answer, which the next request can follow
			acted = true
			words := strings.Fields(q)
			for name, v := range know[words[0]] {
				if name != neverMerges {
					_ = tree.Touch(schema.ProbeDir.Of(r.node).Path+"/"+name, v)
				}
			}
			if _, merging := tree.Get(schema.Merge.Of(r.node).Path); merging {
				for _, h := range symlinktree.Hosts(tree) {
					_ = tree.Touch(schema.ProbeDir.Of(r.node).Path+"/ip-"+h, "10.9.9.9")
				}
			}
			if know[words[0]] != nil {
				_ = tree.Touch(schema.ProbeDir.Of(r.node).Path+"/got-"+words[0], words[2])
			} else {
				_ = tree.Touch(schema.ProbeDir.Of(r.node).Path+"/error-"+words[0], "connection refused")
			}
		}
		if peer, merging := tree.Get(schema.Merge.Of(r.node).Path); merging && know[peer][neverMerges] == "" {
			_ = tree.Set(schema.UUID.Path, know[peer]["uuid"])
			for name, v := range know[peer] {
				if h, ok := value.HostOf(name, "ip"); ok {
					_ = tree.Set(schema.Address.Of(h).Path, v)
				}
			}
		}
		return acted
	}
	r.alsoServes.Store(&serve)
}

// neverMerges marks a peer that answers probes, but never merges.
const neverMerges = "never"

func mergeRig(t *testing.T) *rig {
	r := newRig(t, "hosta")
	r.use("alone")
	r.put("resource-r0/size -> 4096")
	must(t, transport.WriteSecret(r.dir+"/secret", transport.NewSecret()))
	r.startDaemon("")
	r.probed(map[string]map[string]string{
		"hostx": {"uuid": "hostx_1.000000000", "ip-hostx": "10.9.1.1", "ip-hosty": "10.9.1.2", "resource-rx": "4096"},
		"hostr": {"uuid": "hostr_1.000000000", "ip-hostr": "10.9.1.1", "resource-r0": "4096"},
		"hosti": {"uuid": "hosti_1.000000000", "ip-hosti": "10.9.1.1", "ip-hosta": "10.9.7.7"},
		"hostn": {"ip-hostn": "10.9.1.1"},
		"hostl": {"uuid": "hostl_1.000000000", "ip-hostl": "10.9.1.1", neverMerges: "1"},
	})
	return r
}

func withoutProbes(state map[string]entry) map[string]entry {
	for p := range state {
		if strings.HasPrefix(p, "probe-") {
			delete(state, p)
		}
	}
	return state
}

// TestMergeCluster: merge-cluster-check reports the result and changes nothing. merge-cluster waits until both sides
// know each other, and afterwards admits no other cluster.
func TestMergeCluster(t *testing.T) {
	r := mergeRig(t)
	uuid := r.link("uuid")
	before := withoutProbes(r.state())
	res := r.ok("merge-cluster-check", "hostx", "10.9.1.1")
	if want := "cluster of hostx: uuid hostx_1.000000000, hosts hostx hosty, resources rx\nit can be merged with this one\n"; res.out != want {
		t.Errorf("merge-cluster-check prints %q, want %q", res.out, want)
	}
	if got := withoutHeartbeats(before, withoutProbes(r.state())); got != "" {
		t.Errorf("merge-cluster-check has changed\n%s", got)
	}
	res = r.ok("merge-cluster", "hostx", "10.9.1.1")
	if !strings.Contains(res.out, "one cluster: uuid hostx_1.000000000, hosts hosta hostb hostx hosty") {
		t.Errorf("merge-cluster prints %q", res.out)
	}
	if r.link("todo-global/uuid-"+uuid) != "1" || r.link("todo-global/uuid-hostx_1.000000000") != "1" || r.link("local-hosta/merge") != "" {
		t.Error("the UUIDs of both clusters must be admitted, and the merge request must be gone")
	}
	if res := r.ok("merge-cluster", "hostx"); !strings.Contains(res.out, "is a member of this cluster already") {
		t.Errorf("a second merge prints %q", res.out)
	}
}

// A merge that is refused changes nothing.
func TestMergeClusterRefuses(t *testing.T) {
	r := mergeRig(t)
	before := withoutProbes(r.state())
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"hostr 10.9.1.1", ExitFailed, "both clusters have resources named: r0"}, {"hosti 10.9.1.1", ExitFailed, "both clusters have a host hosta: 10.9.0.1 here, 10.9.7.7 there"},
		{"hostn 10.9.1.1", ExitFailed, "belongs to no cluster itself"}, {"hostz 10.9.1.1", ExitFailed, "connection refused"}, {"hosta", ExitFailed, "with itself"},
		{"hostq", ExitFailed, "address of hostq is not known"}, {"a/b", ExitUsage, "bad name"}, {"hostx nonsense", ExitUsage, "not an address"}, {"", ExitUsage, "too few words"},
		{"hostx 10.9.1.1 10.9.1.2", ExitUsage, "surplus word"},
	} {
		for _, command := range []string{"merge-cluster", "merge-cluster-check"} {
			res := r.run(append([]string{command}, strings.Fields(c.args)...)...)
			if res.code != c.code || !strings.Contains(res.err, c.want) {
				t.Errorf("%s %s: exit %d: %s", command, c.args, res.code, res.err)
			}
		}
	}
	if got := withoutHeartbeats(before, withoutProbes(r.state())); got != "" {
		t.Errorf("refused merges have changed\n%s", got)
	}
}

// A merge that times out removes its request.
func TestMergeClusterTimesOut(t *testing.T) {
	testutil.Long(t)
	r := mergeRig(t)
	if res := r.run("--timeout=0.3", "merge-cluster", "hostl", "10.9.1.1"); res.code != ExitTimeout || r.link("local-hosta/merge") != "" {
		t.Errorf("a peer that never merges: exit %d, want a timeout and no request: %s", res.code, res.err)
	}
	for range 2 { // and again with the leftovers of the first merge
		for _, path := range []string{"ips/ip-hostl", "todo-global/uuid-hostl_1.000000000", "todo-global/uuid-" + r.link("uuid")} {
			if v := r.link(path); v != "" && v != symlinktree.Deleted {
				t.Errorf("a failed merge leaves %s -> %s", path, v)
			}
		}
		testutil.WaitFor(t, testutil.Timeout, "the last probe is answered", func() bool { return r.link("local-hosta/probe") == "" })
		if res := r.run("--timeout=1.5", "merge-cluster", "hostl", "10.9.1.1"); res.code != ExitTimeout || !strings.Contains(res.err, "the merge are undone") {
			t.Errorf("a second time: exit %d, want a timeout: %s", res.code, res.err)
		}
	}
}

// After a failed merge, the prepared links are removed only if nothing has arrived from the other cluster, and so that
// its own links win.
func TestPlanUnmerge(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("alone")
	tree := r.tree()
	f := rules.OtherCluster{UUID: "hostx_1.000000000", IPs: map[string]string{"hostx": "10.9.1.1", "hosty": "10.9.1.2"}}
	before := tree.Snapshot()
	uuid, _ := before.Get(schema.UUID.Path)
	must(t, tree.SetAt("ips/ip-hostx", "10.9.1.1", rules.Preliminary))
	must(t, tree.Set("todo-global/uuid-hostx_1.000000000", "1"))
	must(t, tree.Set("todo-global/uuid-"+uuid, "1"))
	prepared := tree.Snapshot()
	back := rules.PlanUnmerge(before, prepared, "hostx", f)
	if len(back) != 3 {
		t.Fatalf("the planned steps are %v, want 3 of them", back)
	}
	for _, o := range back {
		if o.Path == "ips/ip-hostx" && (o.Kind != change.KindSetAt || o.Stamp != rules.Preliminary+1) {
			t.Errorf("the address is removed by %+v, want an older stamp than its own", o)
		}
	}
	if back := rules.PlanUnmerge(prepared, prepared, "hostx", f); back != nil {
		t.Errorf("links from before the merge are removed: %v", back)
	}
	must(t, tree.Set("ips/ip-hosty", "10.9.1.2"))
	if back := rules.PlanUnmerge(before, tree.Snapshot(), "hostx", f); back != nil {
		t.Errorf("links are removed although hosty has arrived: %v", back)
	}
	must(t, tree.Set("uuid", "hostx_1.000000000"))
	if back := rules.PlanUnmerge(before, tree.Snapshot(), "hostx", rules.OtherCluster{UUID: f.UUID}); back != nil {
		t.Errorf("links are removed although the clusters are merged: %v", back)
	}
}
