package e2e

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"

	"mars/cluster/status"
	"mars/internal/testkit/testutil"
)

// smallMTU lets the bridge drop large packets to a node; the interfaces of the nodes keep their MTU. With on = false
// the packets pass again.
func (c *Cluster) smallMTU(n *Node, on bool) {
	c.t.Helper()
	mtu := "1500"
	if on {
		mtu = "900"
	}
	for _, ns := range c.net.nodes {
		c.net.ip("-n", ns, "link", "set", "eth0", "gso_max_segs", "1") // only real packets are compared with the MTU, not segments for offloading
	}
	c.net.ip("-n", c.net.hub, "link", "set", port(n.i), "mtu", mtu)
}

// TestSmallMTU: the MTU between two nodes is too small, so that heartbeats arrive and logs do not. Both nodes report
// that, also after a restart, when no connection can be established.
func TestSmallMTU(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithNetwork(), WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	replicate(a, b, 16*mib)
	big := func(p advice) bool { return strings.HasPrefix(p.Next, "ping -M do") }
	c.smallMTU(b, true)
	for i := range 64 {
		writeAt(t, a, int64(i)*65536, 'M')
	}
	b.finds("", big)
	b.Stop()
	b.Start()
	a.finds("", big)
	b.finds("", big)
	c.smallMTU(b, false)
	c.isFine()
}

// TestWrongInterface: create-cluster without --ip chooses the first address of the machine. If other nodes cannot reach
// it, the first join-cluster fails with an error that names the right command.
func TestWrongInterface(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithNetwork(), Apart())
	a, b := c.Nodes[0], c.Nodes[1]
	ns := c.net.nodes[a.i]
	c.net.ip("-n", ns, "addr", "del", a.Addr+"/24", "dev", "eth0")
	c.net.ip("-n", ns, "addr", "add", "172.31.0.1/24", "dev", "eth0")
	c.net.ip("-n", ns, "addr", "add", a.Addr+"/24", "dev", "eth0")
	line := c.net.enter(a.i, []string{a.Bin + "/marsadm", "create-cluster"})
	create := exec.Command(line[0], line[1:]...)
	create.Env = a.Environ()
	if out, err := create.CombinedOutput(); err != nil || !strings.Contains(string(out), "172.31.0.1") {
		t.Fatalf("create-cluster: %v\n%s", err, out)
	}
	a.Start()
	b.copySecret(a)
	b.Start()
	join := []string{"join-cluster", a.Name, a.Addr, "--ip=" + b.Addr}
	_, errs, code := b.Try(join...)
	command := "marsadm lowlevel-set-host-ip hosta " + a.Addr
	if code == 0 { // the tree arrived before marsd used the address in it
		b.WaitFor("reports the address that reaches hosta", func() bool {
			return strings.HasSuffix(b.Link("actual-hostb/msg-needed-connection-with-hosta"), status.AnswersAt+a.Addr)
		})
	} else if code != 1 || !strings.Contains(errs, "on hosta: "+command) {
		t.Fatalf("join-cluster: exit code %d, %s", code, errs)
	}
	c.do(a, command)
	b.Adm(join...)
	replicate(a, b, 4*mib)
	c.isFine()
}

// TestPowerFailureOfPrimary: the primary disappears without closing its connections. Within seconds the secondary
// reports how to take over, and no longer that the primary runs.
func TestPowerFailureOfPrimary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithNetwork())
	a, b := c.Nodes[0], c.Nodes[1]
	replicate(a, b, 4*mib)
	c.net.ip("-n", c.net.nodes[a.i], "link", "set", "eth0", "down")
	b.WaitFor("reports how to take over", func() bool {
		out := b.Adm("why", "r0")
		if strings.Contains(out, "hosta runs") {
			t.Fatalf("hosta is unreachable, but why reports that it runs:\n%s", out)
		}
		return strings.Contains(out, "If hosta stays dead, take over on hostb: marsadm failover r0")
	})
	c.net.ip("-n", c.net.nodes[a.i], "link", "set", "eth0", "up")
	c.isFine()
}

// TestFullSecondary: a secondary whose /mars is full reports that on both nodes, even if it has no space for status
// links.
func TestFullSecondary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithMars(0, 32*mib), WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	replicate(a, b, 16*mib)
	f := &fill{n: b}
	f.set(32 * mib)
	cl := a.Client()
	for i := range 8 { // more than the space that marsd can free
		if err := cl.Write(t.Context(), bytes.Repeat([]byte{'F'}, mib), int64(i)*mib); err != nil {
			t.Fatal(err)
		}
	}
	cl.Close()
	b.finds("emergency-level", func(p advice) bool { return strings.HasPrefix(p.Next, "du -x") })
	if list := b.problems(); len(list) != 1 {
		t.Errorf("why reports %+v, want one problem", list)
	}
	a.finds("replica-full", func(p advice) bool { return p.Next == "on hostb: marsadm why r0" })
	if err := os.Remove(f.path()); err != nil {
		t.Fatal(err)
	}
	c.isFine()
}
