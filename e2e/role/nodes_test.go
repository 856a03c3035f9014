//go:build e2e

package role

import (
	"bytes"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

func wantRefusal(n *rig.Node, text string, args ...string) {
	n.T.Helper()
	if out, errs, code := n.Try(args...); code != 1 || !strings.Contains(out+errs, text) {
		n.T.Fatalf("%q: exit code %d, want a refusal with %q:\n%s%s", args, code, text, out, errs)
	}
}

// TestDrainAndFailback: a resource in use stops no other one, and the node may stop only when its users have ended.
func TestDrainAndFailback(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 3)
	a, b, other := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	image, disks := rig.Replicate(a, b, 4*rig.MiB)
	a.Adm("create-resource", "r1", a.Disk("second", rig.MiB))
	b.Adm("join-resource", "r1", b.Disk("second", rig.MiB))
	b.Adm("wait-resource", "r1", "is-consistent")
	wantRoles := func(want ...*rig.Node) {
		t.Helper()
		for i, res := range []string{"r0", "r1"} {
			if got := other.View("get-primary", res); got != want[i].Name {
				t.Fatalf("the primary of %s is %s, want %s", res, got, want[i].Name)
			}
		}
	}
	load := rig.StartLoad(a, image)
	wantRefusal(other, "its primary hosta answers", "failover", "--from", a.Name, "--force")
	wantRefusal(other, "planned", "drain", a.Name, "--dry-run")
	wantRoles(a, a)
	wantRefusal(other, "add --live", "drain", a.Name)
	wantRoles(a, b)
	wantRefusal(other, "done, but the device is still in use on hosta", "drain", a.Name, "--live", longPause)
	load.More(a, 10)
	load.Finish()
	other.Adm("drain", a.Name)
	a.Stop()
	a.Start()
	b.Adm("primary", "r1")
	other.Adm("failback", a.Name)
	wantRoles(a, b)
	rig.EqualDisks(t, image, a, disks)
}

// TestFailoverFromAndFailback: a node without a replica gives all commands. The lost writes block no drain, and are saved.
func TestFailoverFromAndFailback(t *testing.T) {
	testutil.Program(t, "qemu-io")
	t.Parallel()
	nodes := rig.NewCluster(t, 4).Nodes
	a, b, c, other := nodes[0], nodes[1], nodes[2], nodes[3]
	image, disks := rig.Replicate(a, b, 4*rig.MiB)
	disks[c] = c.Disk("disk", 4*rig.MiB)
	c.JoinResource(disks[c])
	b.PauseFetch()
	rig.FillDevice(a, "r0", image, 0, 1)
	rig.Settle(a, c)
	c.PauseFetch()
	rig.FillDevice(a, "r0", bytes.Clone(image), 1, 2)
	a.Stop()

	wantRefusal(other, "the limit is 0s", "failover", "--from", a.Name, "--max-loss=0")
	other.WaitFor("hostc has measured the loss", func() bool { return other.Res("actual-hostc/lost-time") != "" })
	t.Log(other.Adm("failover", "--from", a.Name, "--max-loss=1h"))
	rig.FillDevice(b, "r0", image, 2, 3)
	c.Adm("resume-fetch", "r0")
	other.Adm("drain", b.Name)
	rig.WantDevice(c, "r0", image)

	a.Start()
	wantRefusal(other, "failback --force", "failback", a.Name)
	a.Adm("pause-replay", "r0")
	wantRefusal(other, "does not rejoin: it is paused", "failback", a.Name, "--force")
	a.Adm("resume-replay", "r0")
	t.Log(other.Adm("failback", a.Name+","+b.Name, "--force"))
	if len(a.ResourceFiles("discarded-log-*")) == 0 {
		t.Error("the lost writes are not saved")
	}
	rig.WantDevice(a, "r0", image)
	rig.EqualDisks(t, image, a, disks)
}
