//go:build e2e

package membership

import (
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// TestCleanupJob: a script removes all links on a secondary. marsd writes them back, and nothing changes for the
// primary.
func TestCleanupJob(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := rig.Replicate(a, b, 4*rig.MiB)
	l := rig.StartLoad(a, image)
	intent := []string{"uuid", "ips/ip-hosta", "ips/ip-hostb", "resource-r0/size", "resource-r0/primary", "resource-r0/data-hosta", "resource-r0/data-hostb",
		"resource-r0/todo-hosta/attach", "resource-r0/todo-hostb/attach", "defaults-hostb/sync-limit"}
	type link struct{ value, stamp string }
	read := func(n *rig.Node) map[string]link {
		out := make(map[string]link)
		for _, path := range intent {
			v, at := n.RawLink(path)
			out[path] = link{v, at.String()}
		}
		return out
	}
	before := read(a)
	b.Hand("find . -ignore_readdir_race -type l -delete") // marsd renames its links while find reads the directory
	for _, path := range intent {
		b.WaitFor("has written "+path+" back", func() bool { return read(b)[path] == before[path] })
	}
	b.Hand("rm defaults-hostb/sync-limit") // a removal soon after the others counts as one of them
	b.WaitFor("has written sync-limit back", func() bool { return read(b)["defaults-hostb/sync-limit"] == before["defaults-hostb/sync-limit"] })
	l.More(a, 20)
	l.Finish() // fails if a write has failed
	for path, was := range before {
		if now := read(a)[path]; now != was || was.value == symlinktree.Deleted {
			t.Errorf("%s on the primary is %v, was %v", path, now, was)
		}
	}
	if !strings.Contains(b.Log(), "written back") {
		t.Error("marsd on the secondary has not logged that it wrote links back")
	}
	rig.EqualDisks(t, image, a, disks)
}

// TestRemovedLog: another program removes logs of the primary, while marsd writes them or while it is stopped.
// Acknowledged writes survive a crash, and the secondary receives what it lacks.
func TestRemovedLog(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := rig.Replicate(a, b, 4*rig.MiB)
	l := rig.StartLoad(a, image)
	l.More(a, 20)
	b.PauseFetch()
	l.More(a, 20)
	a.Hand("rm resource-r0/log-0*")
	a.WaitFor("writes the next log", func() bool { return strings.Contains(rig.HighestVersion(a, a.Name), "log-000000002-") })
	if out := a.Adm("view", "r0", "--timeout=0"); !strings.Contains(out, "wrn-log-removed") {
		t.Errorf("view does not show the warning about the removed log:\n%s", out)
	}
	l.More(a, 20)
	l.Finish()
	a.Kill()
	a.Start()
	a.Adm("wait-resource", "r0", "is-device")
	b.Adm("resume-fetch", "r0")
	rig.Settle(a, b)
	rig.EqualDisks(t, image, a, disks)

	for _, n := range c.Nodes {
		n.Adm("up", "r0")
	}
	a.Adm("wait-resource", "r0", "is-device")
	a.Stop()
	a.Hand("rm resource-r0/log-0*")
	a.Start()
	a.Adm("wait-resource", "r0", "is-device")
	l = rig.StartLoad(a, image)
	l.More(a, 20)
	l.Finish()
	rig.EqualDisks(t, image, a, disks)
}

// TestCopiedRoot: /mars of an old primary was copied without the time stamps of its links. That must not move the role
// back from the new primary.
func TestCopiedRoot(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := rig.Replicate(a, b, 4*rig.MiB)
	l := rig.StartLoad(a, image)
	l.More(a, 20)
	l.Finish()
	rig.Settle(a, b)
	a.Stop()
	b.Adm("pause-fetch", "r0")
	b.Adm("primary", "r0", "--force")
	b.Adm("wait-resource", "r0", "is-device")
	b.Adm("resume-fetch", "r0")
	l = rig.StartLoad(b, image)
	l.More(b, 20)

	testutil.WaitFor(t, rig.WaitLimit, "the last heartbeat of hosta is some seconds old", func() bool { _, at := a.RawLink("actual-hosta/time"); return time.Since(at) > 4*time.Second })
	a.Hand("cp -r . ../copy && rm -r ./* && cp -r ../copy/. .")
	a.Start()
	a.WaitFor("knows the new primary", func() bool { return a.Res("primary") == b.Name })
	l.More(b, 20)
	l.Finish()
	rig.Settle(b, a)
	rig.EqualDisks(t, image, b, disks)
	if b.Res("primary") != b.Name || b.View("is-split-brain", "r0") != "0" {
		t.Error("hostb is no longer primary, or reports a split brain")
	}
}
