package cluster

import (
	"strings"
	"testing"

	"mars/symlinktree"
)

// Two clusters are merged on request, including a node that was down at that time. A probe of the other cluster changes
// nothing there.
func TestMergeByLinks(t *testing.T) { fakeTime(t, testMergeByLinks) }

func testMergeByLinks(t *testing.T) {
	nodes := newTestNodes(t, "a", "c", "b")
	a, b, c := nodes["a"], nodes["b"], nodes["c"]
	const first, second = "test_1.000000000", "other_2.000000000"
	b.edit(func(tr *symlinktree.Tree) error { return tr.Unlink("ips/ip-a") })
	b.put("uuid", second, "resource-rb/size", "4096")
	a.start()
	c.start()
	c.awaitLink("uuid", first)
	a.awaitLink("ips/ip-c", c.cfg.Bind)
	c.stop()
	b.start()

	a.put("local-a/probe", "b "+b.cfg.Bind+" token7")
	a.awaitLink("probe-a/got-b", "token7")
	for path, want := range map[string]string{"probe-a/uuid": second, "probe-a/ip-b": b.cfg.Bind, "probe-a/resource-rb": "4096", "local-a/probe": ""} {
		if v := a.get(path); v != want {
			t.Errorf("%s is %q, want %q", path, v, want)
		}
	}
	if v := b.get("ips/ip-a"); v != "" {
		t.Fatalf("b has accepted the address %q of a node that only probed", v)
	}

	a.put("local-a/merge", "b", "todo-global/uuid-"+first, "1", "todo-global/uuid-"+second, "1", "ips/ip-b", b.cfg.Bind)
	a.awaitLink("uuid", second)
	a.awaitLink("resource-rb/size", "4096")
	b.awaitLink("ips/ip-c", c.cfg.Bind)
	a.edit(func(tr *symlinktree.Tree) error { return tr.Unlink("local-a/merge") })

	c.start()
	c.awaitLink("uuid", second)
	c.awaitLink("ips/ip-b", b.cfg.Bind)
	c.put("userspace/word", "from-c")
	b.awaitLink("userspace/word", "from-c")
}

func TestProbeFindsOtherVoters(t *testing.T) { fakeTime(t, testProbeFindsOtherVoters) }

func testProbeFindsOtherVoters(t *testing.T) {
	nodes := newTestNodes(t, "a", "b")
	a, b := nodes["a"], nodes["b"]
	b.edit(func(tr *symlinktree.Tree) error { return tr.Unlink("ips/ip-a") })
	b.put("uuid", "other_2.000000000", "defaults/voters", `{"nodes":["x","y","z"],"id":"1"}`)
	a.start()
	b.start()
	a.put("local-a/probe", "b "+b.cfg.Bind+" first")
	a.awaitLink("probe-a/got-b", "first")
	a.put("defaults/voters", `{"nodes":[],"id":"2"}`, "local-a/probe", "b "+b.cfg.Bind+" second")
	a.await("the probe fails", func() bool { return strings.Contains(a.get("probe-a/error-b"), "would discard the voters") })
}

// A failed probe stores the reason.
func TestProbeFails(t *testing.T) { fakeTime(t, testProbeFails) }

func testProbeFails(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.start()
	for request, want := range map[string]string{"z 127.0.0.1:1 t": "refused", "z nonsense t": "address of z"} {
		a.edit(func(tr *symlinktree.Tree) error { return tr.Unlink("probe-a/error-z") })
		a.put("local-a/probe", request)
		a.await("error of "+request, func() bool { return strings.Contains(a.get("probe-a/error-z"), want) })
	}
}
