//go:build e2e

package membership

import (
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/testutil"
)

// A node behind a firewall joins with warnings, both sides name the port, and the copy begins when that is open.
func TestNodeThatCannotBeCalled(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.NewCluster(t, 2, rig.Apart(), rig.AtSites(packetpath.East, packetpath.West))
	a, b := cl.Nodes[0], cl.Nodes[1]
	cl.Packets.BlockCalls(packetpath.East, packetpath.West)
	a.Adm("create-cluster", "--ip="+a.Addr)
	a.Start()
	a.CreateResource(a.RandomDisk("disk", rig.MiB))
	b.CopySecret(a)
	b.Start()
	namesPort := func(text string) bool {
		text = strings.Join(strings.Fields(text), " ")
		return strings.Contains(text, "hosta cannot connect to hostb") && strings.Contains(text, "TCP port 7778")
	}
	join := func(args ...string) {
		if _, warning, code := b.Try(args...); code != 0 || !namesPort(warning) {
			t.Fatalf("%s: exit code %d, and the warning %q", args[0], code, warning)
		}
	}
	join("join-cluster", a.Name, a.Addr, "--ip="+b.Addr)
	for _, n := range cl.Nodes {
		n.WaitFor("reports the connection", func() bool { return namesPort(n.Adm("status")) })
	}
	join("join-resource", "r0", b.Disk("disk", rig.MiB))
	if text := a.Adm("status"); strings.Contains(text, "has never run") {
		t.Errorf("the primary blames marsd:\n%s", text)
	}
	b.WaitFor("names the cause of the waiting sync", func() bool { return strings.Contains(b.Adm("why", "r0"), "left, because hosta cannot connect") })
	if text, _, code := a.Try("check"); code != 1 {
		t.Errorf("check has the exit code %d: %s", code, text)
	}

	cl.Packets.Resume()
	b.Adm("wait-resource", "r0", "is-consistent")
	a.WaitFor("reports no problem", func() bool { return strings.Contains(a.Adm("status"), "no problems") })
}
