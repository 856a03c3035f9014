//go:build e2e

package membership

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
)

// ofMember reports whether the path belongs to the state of a member of the resource.
func ofMember(path, res, host string) bool {
	rest, ok := strings.CutPrefix(path, "resource-"+res+"/")
	if !ok {
		return false
	}
	dir, name := filepath.Split(rest)
	switch {
	case strings.HasPrefix(name, ".tmp."), strings.HasPrefix(name, "log-"), strings.HasPrefix(name, "version-"), strings.HasPrefix(name, "lineage-"), dir == "local-"+host+"/":
		return false
	case dir != "":
		return strings.TrimSuffix(dir, "/") == "actual-"+host || dir == "todo-"+host+"/" || dir == "defaults-"+host+"/"
	}
	return strings.HasSuffix(name, "-"+host)
}

// remains returns links that should have been removed when a member left.
func remains(on *rig.Node, res, host string) (left []string) {
	for _, p := range rig.LivePaths(on, "resource-"+res) {
		if ofMember(p, res, host) {
			left = append(left, p)
		}
	}
	return left
}

// staysGone checks that no link of the former member returns, neither after three runs of cron nor after a restart of
// all nodes.
func staysGone(c *rig.Cluster, res, host string) {
	t := c.T
	t.Helper()
	for _, n := range c.Nodes {
		n.WaitFor(host+" has left "+res, func() bool { return len(remains(n, res, host)) == 0 })
	}
	look := func(when string) {
		t.Helper()
		for _, n := range c.Nodes {
			if left := remains(n, res, host); len(left) > 0 {
				t.Errorf("%s: %s has links of %s in %s again: %v", when, n.Name, host, res, left)
			}
		}
	}
	for range 3 {
		for _, n := range c.Nodes {
			n.Adm("cron")
		}
		look("after cron")
	}
	for _, n := range c.Nodes {
		n.Stop()
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	for _, n := range c.Nodes {
		n.Adm("wait-cluster")
	}
	look("after a restart of all")
}

// unclaimed checks that a disk is not locked and has the given content.
func unclaimed(n *rig.Node, disk string, as []byte) {
	n.T.Helper()
	f, err := os.OpenFile(disk, os.O_RDWR, 0)
	if err != nil {
		n.T.Fatal(err)
	}
	defer f.Close()
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		n.T.Errorf("%s: the disk of the former member is still locked: %v", n.Name, err)
	}
	if !bytes.Equal(rig.ReadFile(n.T, disk), as) {
		n.T.Errorf("%s: leave-resource has changed the disk", n.Name)
	}
}

// leave removes n from r0 and checks that its disk stays as it is. It returns the content of the disk.
func leave(w *scenario.World, n *rig.Node, args ...string) []byte {
	n.T.Helper()
	n.Adm("down", "r0")
	img := rig.ReadFile(n.T, w.Disks[n])
	n.Adm(append([]string{"leave-resource", "r0"}, args...)...)
	unclaimed(n, w.Disks[n], img)
	return img
}

// TestLeaveDuringSync: a member leaves during its full sync, and again while it is isolated. Both times its links
// disappear everywhere, and it can join again.
func TestLeaveDuringSync(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 16*rig.MiB)
	w.Gate.Rate = 300e3
	scenario.StartSlowSync(c, w, b)
	w.Start(a)
	w.More(a, 5)
	b.WaitFor("has synced a part of its disk", func() bool { return b.Res("actual-hostb/is-syncing") == "1" && b.Res("syncstatus-hostb") != "0" })
	if _, errs, code := b.Try("leave-resource", "r0", "--timeout=5"); code == 0 || !strings.Contains(errs, "down r0") {
		t.Errorf("leave-resource of an attached member: exit code %d, want an error that advises down r0: %s", code, errs)
	}
	leave(w, b)
	w.More(a, 5)
	c.Rate(b, "")
	staysGoneUnder(w, a, b)

	b.JoinResource(w.Disks[b])
	w.Start(a)
	w.More(a, 20)
	c.Isolate(b)
	w.More(a, 20)
	leave(w, b, "--window=4", "--yes") // b can have more log than the unreachable primary has published
	if got := a.Res("data-hostb"); got == "" {
		t.Error("hosta has received a change of hostb, which is isolated")
	}
	a.Adm("log-rotate", "r0")
	w.More(a, 20)
	c.Heal()
	a.WaitFor("has no links of hostb", func() bool { return len(remains(a, "r0", "hostb")) == 0 })
	rig.OnlyOneLog(a)
	staysGoneUnder(w, a, b)
	b.JoinResource(w.Disks[b])
	w.Start(a)
	w.More(a, 20)
	w.Finish()
	w.Equal(a)
}

// staysGoneUnder is staysGone for a member of r0 with a load, which stops meanwhile.
func staysGoneUnder(w *scenario.World, primary, left *rig.Node) {
	w.T.Helper()
	w.Finish()
	staysGone(w.Cluster, "r0", left.Name)
	primary.Adm("wait-resource", "r0", "is-device")
	w.ReadBack("device after the restart", primary)
}

// TestLeaveWhileLagging: logs that a lagging member needs are kept until it has left. A dead member can be removed by
// force from another node.
func TestLeaveWhileLagging(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	w.Gate.Rate = 2e6
	d.Adm("pause-replay", "r0")
	w.Start(a)
	for range 3 {
		w.More(a, 20)
		a.Rotate()
	}
	w.More(a, 20)
	w.Finish()
	rig.Settle(a, b)
	before := rig.CountLogs(a)
	for _, n := range c.Nodes {
		n.Adm("log-delete-all", "r0", "--force")
	}
	if got := rig.CountLogs(a); got < 4 || got != before {
		t.Errorf("%d of %d logs exist after log-delete-all, want all and at least 4, because hostc has not replayed them", got, before)
	}
	leave(w, d)
	rig.OnlyOneLog(a)
	rig.OnlyOneLog(b)
	staysGone(c, "r0", d.Name)

	// hostb is killed and removed by force. After its restart it is no longer a member.
	b.Kill()
	img := rig.ReadFile(t, w.Disks[b])
	if _, errs, code := a.Try("leave-resource", "r0", "--host=hostb", "--timeout=5"); code == 0 || !strings.Contains(errs, "--force") {
		t.Errorf("leave-resource --host of a dead member: exit code %d, want an error that names --force: %s", code, errs)
	}
	a.Adm("leave-resource", "r0", "--host=hostb", "--force", "--window=2")
	b.Start()
	b.WaitFor("has no links of its former membership", func() bool { return len(remains(b, "r0", "hostb")) == 0 })
	b.WaitFor("releases its disk", func() bool {
		f, err := os.Open(w.Disks[b])
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
	})
	if !bytes.Equal(img, rig.ReadFile(t, w.Disks[b])) {
		t.Error("the disk of the dead member has changed")
	}
	staysGone(c, "r0", b.Name)
	a.Adm("wait-resource", "r0", "is-device")
	w.Start(a)
	w.More(a, 20)
	w.Finish()
	b.Adm("log-purge-all", "r0") // b may have published the length of its log before it knew that it had been removed
	for _, n := range []*rig.Node{b, d} {
		n.JoinResource(w.Disks[n])
	}
	w.Equal(a)
}

// TestLeaveWhileIsolated: an isolated primary leaves, creates the resource again and continues alone. Then the other member
// joins the new resource.
func TestLeaveWhileIsolated(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	w.Gate.Rate = 300e3
	w.Start(a)
	w.More(a, 30)
	for _, verb := range []string{"secondary", "leave-resource"} {
		if _, errs, code := a.Try(verb, "r0", "--timeout=5"); code == 0 {
			t.Errorf("%s succeeded although the device is open: %s", verb, errs)
		}
	}
	w.Finish()
	a.Adm("wait-umount", "r0")
	if _, errs, code := a.Try("leave-resource", "r0", "--timeout=5"); code == 0 || !strings.Contains(errs, "primary") {
		t.Errorf("leave-resource of the primary: exit code %d, want an error: %s", code, errs)
	}
	c.Isolate(b)
	a.Adm("secondary", "r0")
	img := leave(w, a, "--force", "--window=4")
	a.Adm("create-resource", "r0", w.Disks[a], "--force")
	a.Adm("wait-resource", "r0", "is-device")
	w.Judge("disk of the deleted resource", img, oracle.Options{Durable: oracle.Always})
	w.Start(a)
	w.More(a, 40)
	a.Adm("log-rotate", "r0")
	w.More(a, 10)
	c.Heal()
	b.WaitFor("knows the new resource", func() bool { return b.Res("primary") == "hosta" && b.Link("resource-r0/size") != "" })
	// Its log and disk belong to the first resource.
	leave(w, b, "--force")
	b.Adm("log-purge-all", "r0", "--force")
	w.More(a, 10)
	b.JoinResource(w.Disks[b])
	w.More(a, 10)
	w.Finish()
	w.Equal(a)
}

// TestDeleteInSplitBrain: a resource in a split brain is deleted completely. The disk of one primary continues as a
// resource with another name.
func TestDeleteInSplitBrain(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	w.Gate.Rate = 2e6
	w.Start(a)
	w.More(a, 30)
	w.Finish()
	rig.Settle(a, b)
	c.Isolate(b)
	b.Adm("pause-fetch", "r0")
	b.Adm("primary", "r0", "--force")
	users := []*nbdclient.Client{a.Client(), b.Client()} // a device in use is not removed
	rig.WriteAt(t, a, 0, 'A')
	rig.WriteAt(t, b, rig.MiB, 'B')
	c.Heal()
	for _, n := range c.Nodes {
		n.WaitView("is-split-brain", "1")
		n.WaitView("nr-primary", "2")
	}
	if _, errs, code := a.Try("delete-resource", "r0", "--timeout=5"); code == 0 || !strings.Contains(errs, "hosta hostb") {
		t.Errorf("delete-resource of a resource with members: exit code %d, want an error that names them: %s", code, errs)
	}
	if got := a.View("is-primary", "r0") + b.View("is-primary", "r0"); got != "11" {
		t.Errorf("is-primary is %s after the rejected command, want 11", got)
	}
	if _, errs, code := a.Try("delete-resource", "r0", "--force"); code == 0 || !strings.Contains(errs, "open clients: 1") || !strings.Contains(errs, "--force --force") {
		t.Errorf("delete-resource --force with an open device: exit code %d, want an error that names its client: %s", code, errs)
	}
	a.Adm("delete-resource", "r0", "--force", "--force")
	b.WaitFor("has no link to its disk of r0", func() bool { return b.Res("data-hostb") == "" })
	for _, u := range users {
		u.Close()
	}
	for _, n := range c.Nodes {
		goneEverywhere(n, "r0")
	}
	imgA, imgB := rig.ReadFile(t, w.Disks[a]), rig.ReadFile(t, w.Disks[b])
	if imgA[0] != 'A' || imgB[rig.MiB] != 'B' || imgB[0] == 'A' {
		t.Error("the disks lack the writes of their own side, or hostb has the write of hosta")
	}
	for n, img := range map[*rig.Node][]byte{a: imgA, b: imgB} {
		unclaimed(n, w.Disks[n], img)
	}

	b.Adm("create-resource", "kept", w.Disks[b])
	b.Adm("wait-resource", "kept", "is-device")
	a.Adm("wait-cluster")
	a.Adm("join-resource", "kept", w.Disks[a])
	a.WaitFor("has a consistent copy of the new resource", func() bool { return a.View("is-consistent", "kept") == "1" })
	for _, n := range []*rig.Node{a, b} {
		n.Adm("down", "kept")
	}
	for _, n := range c.Nodes {
		if diffs, err := logoracle.Compare(bytes.NewReader(imgB), bytes.NewReader(rig.ReadFile(t, w.Disks[n])), w.Size, 3); err != nil || len(diffs) > 0 {
			t.Errorf("%s: the disk differs from that of hostb, which was kept: %v %v", n.Name, diffs, err)
		}
	}
	staysGone(c, "r0", "hosta")
	staysGone(c, "r0", "hostb")
}

// goneEverywhere waits until nothing of a deleted resource is left but the link maxnr, which keeps the log numbers of a
// new resource with this name apart.
func goneEverywhere(n *rig.Node, res string) {
	n.T.Helper()
	var left []string
	defer func() {
		if n.T.Failed() {
			n.T.Logf("%s: left of %s: %v", n.Name, res, left)
		}
	}()
	n.WaitFor("nothing is left of "+res, func() bool {
		n.Adm("cron")
		left = nil
		if _, err := os.Stat(n.Socket(res)); err == nil {
			left = append(left, n.Socket(res))
		}
		for _, p := range rig.LivePaths(n, "resource-"+res) {
			if filepath.Base(p) != "maxnr" && !strings.Contains(p, "/local-") {
				left = append(left, p)
			}
		}
		return len(left) == 0
	})
}

// TestRemainsAreSeen is the negative control of remains: it returns the links of the former member, and neither those
// of other members nor tombstones.
func TestRemainsAreSeen(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 1, rig.Apart())
	n := c.Nodes[0]
	for path, mine := range map[string]bool{
		"resource-r0/data-hostb": true, "resource-r0/actual-hostb/is-primary": true, "resource-r0/todo-hostb/attach": true,
		"resource-r0/replay-hostb": true, "resource-r0/device-hostb": true, "resource-r0/syncstatus-hostb": true,
		"resource-r0/version-000000001-hostb": false, "resource-r0/log-000000001-hostb": false,
		"resource-r0/data-hosta": false, "resource-r0/todo-hosta/attach": false, "resource-r1/data-hostb": false,
	} {
		full := filepath.Join(n.Root(), path)
		if err := os.MkdirAll(filepath.Dir(full), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(".deleted", full); err != nil {
			t.Fatal(err)
		}
		if left := remains(n, "r0", "hostb"); len(left) != 0 {
			t.Errorf("remains returns tombstones: %v", left)
		}
		if err := os.Remove(full); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink("1", full); err != nil {
			t.Fatal(err)
		}
		if left := remains(n, "r0", "hostb"); (len(left) == 1) != mine {
			t.Errorf("%s belongs to hostb: want %v; remains returns %v", path, mine, left)
		}
		if err := os.Remove(full); err != nil {
			t.Fatal(err)
		}
	}
	testutil.WaitFor(t, rig.WaitLimit, "the tree is empty", func() bool { return len(rig.LivePaths(n, "")) == 0 })
}
