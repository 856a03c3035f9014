package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"mars/cluster/daemon"
	"mars/symlinktree"
)

// TestRenewStatusLinks: status links of a resource that is not primary get a new time on the disk before they expire,
// without traffic to the peers.
func TestRenewStatusLinks(t *testing.T) {
	t.Parallel()
	a := newTestNodes(t, "a")["a"]
	a.makeDisk('A')
	a.start()
	a.create("r0")
	const d = "resource-r0/actual-a/"
	a.awaitLink(d+"is-primary", "1")
	renewed := func(from, to, step time.Duration) (names []string) {
		now := a.node.tree.Clock().Now()
		for at := from; at < to; at += step {
			if err := a.node.status.RenewStatusLinks(at, at+step); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"is-primary", "open-count", "has-emergency"} {
			if e, _ := a.node.tree.Entry(d + name); e.Stamp > now {
				t.Errorf("the renewal is sent to the peers: %+v", e)
			}
			st, err := os.Lstat(filepath.Join(a.cfg.Root, d+name))
			if err != nil {
				t.Fatal(err)
			}
			if symlinktree.Stamp(st.ModTime().UnixNano()) > now {
				names = append(names, name)
			}
		}
		return names
	}
	if names := renewed(0, daemon.SlowRenewals*daemon.RenewInterval, time.Second); len(names) > 0 {
		t.Errorf("the primary renews %v, but marsadm why reads from the link since when it is primary", names)
	}
	a.put("resource-r0/primary", symlinktree.NoHost)
	a.awaitLink(d+"is-primary", "0")
	for _, step := range []time.Duration{time.Second, 5 * time.Second} { // the second: a busy machine skips heartbeats
		if names := renewed(0, daemon.SlowRenewals*daemon.RenewInterval, step); len(names) != 3 {
			t.Errorf("steps of %v: only %v are renewed, want 3 links", step, names)
		}
		for i := range time.Duration(daemon.SlowRenewals) {
			if names := renewed(i*daemon.RenewInterval, (i+1)*daemon.RenewInterval, step); !slices.Contains(names, "is-primary") {
				t.Errorf("steps of %v: is-primary is not renewed in interval %d", step, i)
			}
		}
	}
}

// TestStatusLinksStayFresh: on a running node these links never get older than the original's marsadm accepts.
func TestStatusLinksStayFresh(t *testing.T) { fakeTime(t, testStatusLinksStayFresh) }

func testStatusLinksStayFresh(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.cfg.Heartbeat, a.cfg.AliveWindow = 8*time.Second, time.Minute
	a.makeDisk('A')
	a.start()
	a.create("r0")
	a.awaitLink(actualA+"is-primary", "1")
	a.put("resource-r0/primary", symlinktree.NoHost)
	a.awaitLink(actualA+"is-primary", "0")
	for range 130 {
		time.Sleep(time.Second)
		a.wantValidStatusLinks()
	}
}

// A primary renews nothing. Its links are valid again before the new designation is 30 s old, which the original's
// marsadm waits for, wherever the turns of the resource fall.
func TestStatusLinksOfAFormerPrimary(t *testing.T) {
	for _, serves := range []time.Duration{70 * time.Second, 70*time.Second + daemon.RenewInterval} {
		runInFakeTime(t, serves.String(), func(t *testing.T) {
			a := newTestNodes(t, "a")["a"]
			a.cfg.Heartbeat, a.cfg.AliveWindow = time.Second, time.Minute
			a.makeDisk('A')
			a.start()
			a.create("r0")
			a.awaitLink(actualA+"is-primary", "1")
			time.Sleep(serves)
			a.put("resource-r0/primary", symlinktree.NoHost)
			time.Sleep(29 * time.Second)
			a.wantValidStatusLinks()
		})
	}
}

// wantValidStatusLinks checks the ages of the links as the original's marsadm does.
func (n *testNode) wantValidStatusLinks() {
	n.t.Helper()
	limits := map[string]time.Duration{"is-primary": 30 * time.Second, "open-count": time.Minute, "has-emergency": time.Minute}
	for name, limit := range limits {
		st, err := os.Lstat(filepath.Join(n.cfg.Root, "resource-r0", "actual-"+n.name, name))
		if err != nil {
			n.t.Fatal(err)
		}
		if age := time.Since(st.ModTime()); age < 0 || age > limit {
			n.t.Fatalf("%s is %v old, want at most %v", name, age, limit)
		}
	}
}
