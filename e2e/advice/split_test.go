//go:build e2e

package advice

import (
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// allHave waits until no node has a problem, and checks the first blocks of all disks.
func allHave(c *rig.Cluster, primary *rig.Node, want string) {
	c.T.Helper()
	operator.IsFine(c)
	primary.WaitView("writeback-rest", "0")
	for _, n := range c.Nodes {
		if n != primary {
			rig.Settle(primary, n)
		}
		if got := rig.Blocks(rig.ReadFile(c.T, n.Path("disk")), len(want)); got != want {
			c.T.Errorf("the first blocks on %s are %q, want %q", n.Name, got, want)
		}
	}
}

const forceCommand = "marsadm pause-fetch r0; marsadm primary --force r0; marsadm resume-fetch r0"

// commandOn returns a command for other hosts as why prints it on n.
func commandOn(n *rig.Node, hosts, command string) string {
	if hosts == n.Name {
		return command
	}
	return "on " + hosts + ": " + command
}

// TestAdviceWrongNodeForced: c is made primary by force while a has a client, and b enters the empty log of c. Only a
// writes. All nodes advise that a takes the role back, and no write is lost.
func TestAdviceWrongNodeForced(t *testing.T) {
	cl, a, b, c := rig.AdvisedThree(t)
	client := a.Client()
	defer client.Close()
	a.WaitFor("counts its client", func() bool { return a.Res("actual-hosta/open-count") == "1" })
	operator.Do(cl, c, forceCommand)
	b.WaitFor("has entered the log of c", func() bool { return strings.Contains(b.Res("replay-hostb"), "-hostc,") })
	if err := client.Write(t.Context(), []byte(strings.Repeat("B", 4096)), 4096); err != nil {
		t.Fatal(err)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, n := range cl.Nodes {
		operator.Finds(n, "split-brain-empty", func(p operator.Advice) bool { return p.Next == commandOn(n, "hosta", forceCommand) })
	}
	operator.Do(cl, a, forceCommand)
	for _, n := range []*rig.Node{b, c} {
		operator.Finds(a, "split-brain", func(p operator.Advice) bool { return p.Next == "on "+n.Name+": marsadm invalidate r0" })
	}
	operator.Follow(a, "split-brain")
	allHave(cl, a, "AB")
}

// TestAdviceSplitWithDeadMember: b lags when a dies, is made primary by force, and writes. c had more than b. The dead
// member does not hide that c has diverged.
func TestAdviceSplitWithDeadMember(t *testing.T) {
	cl, a, b, c := forcedWhileLagging(t)
	rig.WriteAt(t, b, 4096, 'B')
	for _, n := range []*rig.Node{b, c} {
		operator.Finds(n, "split-brain", func(p operator.Advice) bool {
			return p.Next == commandOn(n, "hostc", "marsadm invalidate r0") && strings.Contains(p.Text, "hosta (with hostc)")
		})
		for _, verb := range []string{"status", "check"} {
			if out, _, _ := n.Try(verb); !strings.Contains(out, "r0: split brain") {
				t.Errorf("%s on %s does not report the split brain:\n%s", verb, n.Name, out)
			}
		}
	}
	c.Adm("invalidate", "r0", "--window=10")
	operator.Finds(b, "split-brain-silent", nil)
	a.Start()
	operator.Follow(b, "split-brain")
	allHave(cl, b, "AB")
}

// TestAdviceReplicaHasMore is the same without a write on b: c takes over, and the write that only c has is kept.
func TestAdviceReplicaHasMore(t *testing.T) {
	cl, a, b, c := forcedWhileLagging(t)
	operator.Finds(b, "split-brain-empty", func(p operator.Advice) bool { return p.Next == "on hostc: "+forceCommand })
	operator.Do(cl, c, forceCommand)
	a.Start()
	operator.Follow(c, "split-brain")
	allHave(cl, c, "AL")
}

// forcedWhileLagging returns a cluster in which a is dead, and b was made primary by force without a write that c has.
func forcedWhileLagging(t *testing.T) (cl *rig.Cluster, a, b, c *rig.Node) {
	cl, a, b, c = rig.AdvisedThree(t)
	b.PauseFetch()
	rig.WriteAt(t, a, 4096, 'L')
	rig.Settle(a, c)
	a.Kill()
	operator.Do(cl, b, forceCommand)
	return cl, a, b, c
}
