//go:build e2e

package status

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// clockWasAhead gives a link of the node a stamp in the future, as if its clock had been ahead. All later stamps of the
// cluster are behind that one.
func clockWasAhead(n *rig.Node, by time.Duration) {
	n.T.Helper()
	at := unix.NsecToTimespec(time.Now().Add(by).UnixNano())
	if err := unix.UtimesNanoAt(unix.AT_FDCWD, n.Root()+"/actual-"+n.Name+"/buildtag", []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		n.T.Fatal(err)
	}
}

// screens returns the output of several commands about r0, by name.
func screens(n *rig.Node) map[string]string {
	out := make(map[string]string)
	for name, args := range map[string][]string{"check": {"check", "--check-silent=6:12"}, "why": {"why", "r0"}, "view": {"view", "r0"}, "json": {"view", "r0", "--json"}} {
		text, errs, _ := n.Try(append(args, "--window=6")...)
		out[name] = text + errs
	}
	return out
}

// TestDeadDaemonIsSeen: both nodes report a killed marsd within a minute, also after a clock was hours ahead. The
// report ends when marsd runs again.
func TestDeadDaemonIsSeen(t *testing.T) {
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, 16*rig.MiB)
	clockWasAhead(a, 8*time.Hour)
	for _, n := range c.Nodes {
		n.WaitFor("its stamps are ahead of real time", func() bool {
			var doc struct {
				Node struct {
					Slip float64 `json:"lamport_slip_seconds"`
				} `json:"node"`
			}
			if err := json.Unmarshal([]byte(n.Adm("view", "r0", "--json")), &doc); err != nil {
				t.Fatal(err)
			}
			return doc.Node.Slip > 3600
		})
	}
	signs := map[*rig.Node]map[string]string{
		a: {"check": "hostb", "why": "hostb", "view": "hostb", "json": `"rest_bytes": null`},
		b: {"check": "marsd does not run", "why": "marsd", "view": "marsd is not running", "json": `"marsd_running": false`},
	}
	says := func(n *rig.Node, want bool) {
		t.Helper()
		var last map[string]string
		testutil.WaitFor(t, rig.WaitLimit, n.Name+" reports the state of marsd on hostb", func() bool {
			last = screens(n)
			for name, sign := range signs[n] {
				if strings.Contains(last[name], sign) != want {
					return false
				}
			}
			return true
		})
	}
	b.Kill()
	killed := time.Now()
	says(b, true)
	says(a, true)
	if took := time.Since(killed); took > testutil.Extended(time.Minute) {
		t.Errorf("the killed marsd was reported after %v, want one minute at most", took)
	}
	b.Start()
	signs[a]["check"], signs[a]["view"] = "unreachable", "silent"
	signs[a]["why"], signs[b]["why"] = "unreachable", "not running"
	says(b, false)
	says(a, false)
}

// TestLeftNode: a node that has left the cluster is not reported as a problem.
func TestLeftNode(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b, x := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	rig.Replicate(a, b, 4*rig.MiB)
	x.Adm("leave-cluster")
	x.Stop()
	a.WaitFor("has no address of hostc", func() bool { return a.Link("ips/ip-hostc") == "" })
	a.WaitFor("no longer shows hostc", func() bool {
		out, errs, _ := a.Try("view", "all")
		return !strings.Contains(out+errs, "hostc")
	})
}
