//go:build e2e

package replication

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"

	"mars/cluster/status"
	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// smallMTU lets the bridge drop large packets to a node; the interfaces of the nodes keep their MTU. With on = false
// the packets pass again.
func smallMTU(c *rig.Cluster, n *rig.Node, on bool) {
	c.T.Helper()
	mtu := "1500"
	if on {
		mtu = "900"
	}
	for _, ns := range c.Net.Nodes {
		c.Net.IP("-n", ns, "link", "set", "eth0", "gso_max_segs", "1") // only real packets are compared with the MTU, not segments for offloading
	}
	c.Net.IP("-n", c.Net.Hub, "link", "set", rig.BridgePort(n.Index), "mtu", mtu)
}

// TestSmallMTU: the MTU between two nodes is too small, so that heartbeats arrive and logs do not. Both nodes report
// that, also after a restart, when no connection can be established.
func TestSmallMTU(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, 16*rig.MiB)
	big := func(p operator.Advice) bool { return strings.HasPrefix(p.Next, "ping -M do") }
	smallMTU(c, b, true)
	for i := range 64 {
		rig.WriteAt(t, a, int64(i)*65536, 'M')
	}
	operator.Finds(b, "", big)
	b.Stop()
	b.Start()
	operator.Finds(a, "", big)
	operator.Finds(b, "", big)
	smallMTU(c, b, false)
	operator.IsFine(c)
}

// TestWrongInterface: create-cluster without --ip chooses the first address of the machine. If other nodes cannot reach
// it, the first join-cluster fails with an error that names the right command.
func TestWrongInterface(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.Apart())
	a, b := c.Nodes[0], c.Nodes[1]
	ns := c.Net.Nodes[a.Index]
	c.Net.IP("-n", ns, "addr", "del", a.Addr+"/24", "dev", "eth0")
	c.Net.IP("-n", ns, "addr", "add", "172.31.0.1/24", "dev", "eth0")
	c.Net.IP("-n", ns, "addr", "add", a.Addr+"/24", "dev", "eth0")
	line := c.Net.Enter(a.Index, []string{a.Bin + "/marsadm", "create-cluster"})
	create := exec.Command(line[0], line[1:]...)
	create.Env = a.Environ()
	if out, err := create.CombinedOutput(); err != nil || !strings.Contains(string(out), "172.31.0.1") {
		t.Fatalf("create-cluster: %v\n%s", err, out)
	}
	a.Start()
	b.CopySecret(a)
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
	operator.Do(c, a, command)
	b.Adm(join...)
	rig.Replicate(a, b, 4*rig.MiB)
	operator.IsFine(c)
}

// TestPowerFailureOfPrimary: the primary disappears without closing its connections. Within seconds the secondary
// reports how to take over, and no longer that the primary runs.
func TestPowerFailureOfPrimary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork())
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, 4*rig.MiB)
	c.Net.IP("-n", c.Net.Nodes[a.Index], "link", "set", "eth0", "down")
	b.WaitFor("reports how to take over", func() bool {
		out := b.Adm("why", "r0")
		if strings.Contains(out, "hosta runs") {
			t.Fatalf("hosta is unreachable, but why reports that it runs:\n%s", out)
		}
		return strings.Contains(out, "If hosta stays down, fail over on hostb: marsadm failover r0")
	})
	c.Net.IP("-n", c.Net.Nodes[a.Index], "link", "set", "eth0", "up")
	operator.IsFine(c)
}

// TestFullSecondary: a secondary whose /mars is full reports that on both nodes, even if it has no space for status
// links.
func TestFullSecondary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithMars(0, 32*rig.MiB), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, 16*rig.MiB)
	f := &rig.Fill{N: b}
	f.Set(32 * rig.MiB)
	cl := a.Client()
	for i := range 8 { // more than the space that marsd can free
		if err := cl.Write(t.Context(), bytes.Repeat([]byte{'F'}, rig.MiB), int64(i)*rig.MiB); err != nil {
			t.Fatal(err)
		}
	}
	cl.Close()
	operator.Finds(b, "emergency-level", func(p operator.Advice) bool { return strings.HasPrefix(p.Next, "du -x") })
	if list := operator.Problems(b); len(list) != 1 {
		t.Errorf("why reports %+v, want one problem", list)
	}
	operator.Finds(a, "replica-full", func(p operator.Advice) bool { return p.Next == "on hostb: marsadm why r0" })
	if err := os.Remove(f.Path()); err != nil {
		t.Fatal(err)
	}
	operator.IsFine(c)
}
