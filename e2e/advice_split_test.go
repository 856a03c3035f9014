package e2e

import (
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// advisedThree starts a long test with three nodes that replicate r0 of a.
func advisedThree(t *testing.T) (cl *Cluster, a, b, c *Node) {
	testutil.Long(t)
	t.Parallel()
	cl = NewCluster(t, 3, WithArgs(fastArgs...))
	a, b, c = cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	replicate(a, b, 4*mib)
	c.JoinResource(c.Disk("disk", 4*mib))
	writeAt(t, a, 0, 'A')
	Settle(a, b)
	Settle(a, c)
	return cl, a, b, c
}

// allHave waits until no node has a problem, and checks the first blocks of all disks.
func (c *Cluster) allHave(primary *Node, want string) {
	c.t.Helper()
	c.isFine()
	primary.WaitView("writeback-rest", "0")
	for _, n := range c.Nodes {
		if n != primary {
			Settle(primary, n)
		}
		if got := blocks(readFile(c.t, n.Path("disk")), len(want)); got != want {
			c.t.Errorf("the first blocks on %s are %q, want %q", n.Name, got, want)
		}
	}
}

const forceCommand = "marsadm pause-fetch r0; marsadm primary --force r0; marsadm resume-fetch r0"

// commandOn returns a command for other hosts as why prints it on n.
func (n *Node) commandOn(hosts, command string) string {
	if hosts == n.Name {
		return command
	}
	return "on " + hosts + ": " + command
}

// TestAdviceWrongNodeForced: c is made primary by force while a has a client, and b enters the empty log of c. Only a
// writes. All nodes advise that a takes the role back, and no write is lost.
func TestAdviceWrongNodeForced(t *testing.T) {
	cl, a, b, c := advisedThree(t)
	client := a.Client()
	defer client.Close()
	a.WaitFor("counts its client", func() bool { return a.Res("actual-hosta/open-count") == "1" })
	cl.do(c, forceCommand)
	b.WaitFor("has entered the log of c", func() bool { return strings.Contains(b.Res("replay-hostb"), "-hostc,") })
	if err := client.Write(t.Context(), []byte(strings.Repeat("B", 4096)), 4096); err != nil {
		t.Fatal(err)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, n := range cl.Nodes {
		n.finds("split-brain-empty", func(p advice) bool { return p.Next == n.commandOn("hosta", forceCommand) })
	}
	cl.do(a, forceCommand)
	for _, n := range []*Node{b, c} {
		a.finds("split-brain", func(p advice) bool { return p.Next == "on "+n.Name+": marsadm invalidate r0" })
	}
	a.follow("split-brain")
	cl.allHave(a, "AB")
}

// TestAdviceSplitWithDeadMember: b lags when a dies, is made primary by force, and writes. c had more than b. The dead
// member does not hide that c has diverged.
func TestAdviceSplitWithDeadMember(t *testing.T) {
	cl, a, b, c := forcedWhileLagging(t)
	writeAt(t, b, 4096, 'B')
	for _, n := range []*Node{b, c} {
		n.finds("split-brain", func(p advice) bool {
			return p.Next == n.commandOn("hostc", "marsadm invalidate r0") && strings.Contains(p.Text, "hosta (with hostc)")
		})
		for _, verb := range []string{"status", "check"} {
			if out, _, _ := n.Try(verb); !strings.Contains(out, "r0: split brain") {
				t.Errorf("%s on %s does not report the split brain:\n%s", verb, n.Name, out)
			}
		}
	}
	c.Adm("invalidate", "r0", "--window=10")
	b.finds("split-brain-silent", nil)
	a.Start()
	b.follow("split-brain")
	cl.allHave(b, "AB")
}

// TestAdviceReplicaHasMore is the same without a write on b: c takes over, and the write that only c has is kept.
func TestAdviceReplicaHasMore(t *testing.T) {
	cl, a, b, c := forcedWhileLagging(t)
	b.finds("split-brain-empty", func(p advice) bool { return p.Next == "on hostc: "+forceCommand })
	cl.do(c, forceCommand)
	a.Start()
	c.follow("split-brain")
	cl.allHave(c, "AL")
}

// forcedWhileLagging returns a cluster in which a is dead, and b was made primary by force without a write that c has.
func forcedWhileLagging(t *testing.T) (cl *Cluster, a, b, c *Node) {
	cl, a, b, c = advisedThree(t)
	b.Adm("pause-fetch", "r0")
	writeAt(t, a, 4096, 'L')
	Settle(a, c)
	a.Kill()
	cl.do(b, forceCommand)
	return cl, a, b, c
}
