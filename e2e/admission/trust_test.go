//go:build e2e

package admission

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// stores reports whether the disk or a log of the node has a block that is filled with a byte.
func stores(n *rig.Node, fill byte) bool {
	files, _ := filepath.Glob(n.Root() + "/resource-r0/log-*")
	return slices.ContainsFunc(append(files, n.Path("disk")), func(file string) bool {
		content, _ := os.ReadFile(file)
		return bytes.Contains(content, bytes.Repeat([]byte{fill}, 512))
	})
}

// logs waits until the log of marsd has a text.
func logs(n *rig.Node, text string) {
	n.T.Helper()
	n.WaitFor("logs "+text, func() bool { return strings.Contains(n.Log(), text) })
}

func TestJoinWithToken(t *testing.T) {
	c := rig.FirstNodes(t, 1, 3)
	a, b, other := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	b.Start()
	other.Start()
	join := a.Invite(b)
	rig.WantSaid(other, 1, "refuses the token", join...)
	wrong := slices.Clone(join)
	wrong[4] = "x" + join[4]
	rig.WantSaid(b, 1, "refuses the token", wrong...)
	wrong[4] = join[4][:27] + strings.Repeat("a", 52)
	rig.WantSaid(b, 1, "has not made this token", wrong...)
	wrong[4] = join[4][:60]
	rig.WantSaid(b, 2, "the token is incomplete", wrong...)
	if _, err := os.Stat(b.Secret); err == nil {
		t.Fatal("a wrong token has brought the secret")
	}
	a.Adm("set-admission", "token")
	b.Adm(join...)
	rig.Replicate(a, b, rig.MiB)
	rig.WriteAt(t, a, 0, 'T')
	b.Serves("T")

	other.Stop()
	other.Name = b.Name // another machine with the token that is used
	other.Start()
	rig.WantSaid(other, 1, "refuses the token", join...)
	other.Stop()
	other.Name = "hostc"
	other.CopySecret(a)
	other.Start()
	rig.WantSaid(other, 1, "admits only invited nodes", "join-cluster", a.Name, a.Addr, "--ip="+other.Addr)
	other.Adm(a.Invite(other)...)
	b.WaitFor("knows hostc", func() bool { return b.Link("actual-hostc/time") != "" })
}

// A machine with the secret cannot take the name of a node, until an administrator on a member accepts its key.
func TestKeyIsPinned(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 2, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	_, disks := rig.Replicate(a, b, rig.MiB)
	b.Stop()
	b.Hand("rm -r * %s", b.KeyFile())
	b.Start()
	join := []string{"join-cluster", a.Name, a.Addr, "--ip=" + b.Addr}
	_, errs, code := b.Try(join...)
	_, advice, _ := strings.Cut(errs, "on hosta: marsadm ")
	if advice, _, _ = strings.Cut(advice, ","); code != 1 || !strings.HasPrefix(advice, "set-key hostb ") || b.Res("size") != "" {
		t.Fatalf("join-cluster with another key: exit code %d: %s", code, errs)
	}
	a.Adm(strings.Fields(advice)...)
	b.Adm(join...)
	b.JoinResource(disks[b])
	rig.WriteAt(t, a, 0, 'K')
	b.Serves("K")
}

// A primary that has lost its key cannot learn of a failover, so it does not serve until its new key is accepted.
func TestPrimaryWithLostKey(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 2, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	rig.WriteAt(t, a, 0, 'L')
	a.Stop()
	a.Hand("rm %s", a.KeyFile())
	a.Start()
	operator.Finds(a, "key-differs", nil)
	rig.WantSaid(a, 3, "", "--timeout=7", "wait-resource", "r0", "is-device")
	operator.Finds(a, "key-differs", func(p operator.Advice) bool { operator.Do(c, a, p.Next); return true })
	a.Serves("L")
}

// hostc forges the position of hostb, which is down, and deletes the log that hostb needs.
func TestForgedLinksAreIgnored(t *testing.T) {
	c := rig.FirstNodes(t, 3, 3)
	a, b, rogue := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	rig.Replicate(a, b, rig.MiB)
	rig.Settle(a, b)
	b.Stop()
	position := b.Res("replay-hostb")
	a.WaitFor("has the last links of hostb", func() bool { return a.Res("replay-hostb") == position })
	rig.WriteAt(t, a, 0, 'F')
	a.Adm("log-rotate", "r0")
	a.WaitFor("has left the first log", func() bool { return strings.HasPrefix(a.Res("replay-hosta"), "log-000000002") })
	rogue.SpoilLink("resource-r0/replay-hostb", "log-000000002-hosta,0,0")
	rogue.SpoilLink("resource-r0/data-hosta", "/etc/passwd")
	rogue.SpoilLink("resource-r0/log-000000001-hosta", ".deleted")
	logs(a, "not deleting a logfile that a member still needs")
	logs(a, "ignoring links that the peer may not write")
	a.Adm("log-delete-all", "r0", "--force")
	if a.Res("replay-hostb") != position || a.Res("data-hosta") != a.Path("disk") || !stores(a, 'F') {
		t.Fatalf("hosta has replay-hostb=%s, data-hosta=%s", a.Res("replay-hostb"), a.Res("data-hosta"))
	}
	rig.WantSaid(rogue, 1, "only hostb itself can write", "set-link", "1", "resource-r0/userspace/systemd-status-start-hostb")
	b.Start()
	b.Serves("F")
}

// The links of a dead node reach a member that was down, through one that has restarted since.
func TestRelayedLinksCount(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 3, 3)
	a, b, late := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	rig.Replicate(a, b, rig.MiB)
	late.JoinResource(late.Disk("disk", rig.MiB))
	rig.WriteAt(t, a, 0, 'Q')
	late.Stop()
	a.Adm("log-rotate", "r0")
	a.WaitFor("has left the first log", func() bool { return strings.HasPrefix(a.Res("replay-hosta"), "log-000000002") })
	rig.WriteAt(t, a, 0, 'R')
	rig.Settle(a, b)
	b.WaitFor("has the write", func() bool { return stores(b, 'R') })
	a.Kill()
	b.Stop()
	b.Start()
	late.Start()
	late.WaitFor("has the write", func() bool { return stores(late, 'R') && late.Res("lineage-000000002-hosta") != "" })
}

// A node whose key is revoked gets nothing while it runs, and nothing after it has set its links again.
func TestRemovedNodeGetsNothing(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 3, 3)
	a, b, witness := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	rig.Replicate(a, b, rig.MiB)
	witness.JoinResource(witness.Disk("disk", rig.MiB))
	key := b.Link("todo-global/key-hostb")
	a.Adm("set-sync-mode", "r0", "sync", "2")
	rig.WantSaid(a, 0, "no FLUSH is answered", "set-key", "hostb", "none")
	a.Adm("set-sync-mode", "r0", "async")
	a.Adm("set-link", "1", "userspace/after")
	witness.WaitFor("knows that", func() bool { return witness.Link("userspace/after") != "" })
	rig.WriteAt(t, a, 0, 'X')
	logs(b, "does not know hostb as a member of r0")
	b.Stop()
	a.Adm("--host=hostb", "--force", "--window=3", "leave-cluster")
	b.SpoilLink("todo-global/key-hostb", key)
	b.Hand(`for f in $(find ips resource-r0 -type l -name '*-hostb'); do ln -sfn "$(readlink $f)" $f; done`)
	b.Start()
	logs(a, "a node that has left the cluster still runs")
	rig.WriteAt(t, a, 4096, 'Y')
	rig.Settle(a, witness)
	if stores(b, 'X') || stores(b, 'Y') || b.Link("userspace/after") != "" || a.Res("data-hostb") != "" || a.Link("ips/ip-hostb") != "" {
		t.Error("hostb has got data or links, or is a member again")
	}
}

func TestBackupNode(t *testing.T) {
	c := rig.FirstNodes(t, 2, 3)
	a, b, backup := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	rig.Replicate(a, b, rig.MiB)
	a.Adm("create-resource", "r1", a.Disk("disk1", rig.MiB))
	backup.Start()
	rig.WantSaid(backup, 0, "hostc is a backup node, and may store: r0", a.Invite(backup, "--backup", "r0")...)
	if bytes.Equal(rig.ReadFile(t, a.Secret), rig.ReadFile(t, backup.Secret)) {
		t.Error("the backup node has the cluster secret")
	}
	backup.JoinResource(backup.Disk("disk", rig.MiB))
	b.Primary()
	rig.WriteAt(t, b, 0, 'B')
	backup.WaitFor("has the write", func() bool { return stores(backup, 'B') })
	backup.Adm("cron")
	rig.WantSaid(backup, 0, "is a backup node", "status")
	rig.WantSaid(backup, 1, "was not given r1", "join-resource", "r1", backup.Disk("disk1", rig.MiB))
	rig.WantSaid(backup, 1, "is a backup node", "primary", "r0")
	rig.WantSaid(backup, 1, "only a member", "invite", "hostd")
	a.Adm("set-backup", "hostc", "r0,r1")
	backup.WaitFor("is given r1", func() bool { return backup.Link("todo-global/backup-hostc") == "r0,r1" })
	backup.Adm("join-resource", "r1", backup.Path("disk1"))

	rig.WantSaid(a, 1, "cannot be primary", "primary", "r0", "--host=hostc")
	b.SpoilLink("resource-r0/primary", "hostc")
	b.WaitFor("keeps the role", func() bool { return b.Res("primary") == "hostb" })
	rig.WantSaid(a, 1, "add --backup r0,r1", "invite", "hostc", "--force")
	rig.WantSaid(backup, 1, "does not have the cluster secret", "rotate-secret", "status")
	rig.WantSaid(a, 0, "to hostb. ", "rotate-secret") // it does not wait for the backup node
	b.CopySecret(a)
	a.WaitFor("has changed the secret", func() bool { return len(rig.ReadFile(t, a.Secret)) == 65 })

	// With these links its marsd takes itself for a member, and still talks to the others.
	backup.Hand("cd todo-global; ln -s r0 backup-hosta; ln -s r0 backup-hostb; ln -sfn .deleted backup-hostc")
	backup.Hand("cd resource-r0; ln -sfn hosta primary; ln -sfn .deleted data-hosta")
	logs(b, "ignoring links that the peer may not write")
	operator.Finds(b, "links-refused", nil)
	if b.Res("primary") != "hostb" || b.Res("data-hosta") == "" || b.Link("todo-global/backup-hostc") == "" {
		t.Error("hostb has taken an order of the backup node")
	}
}

// A member and a backup node come back with new keys, by set-key and by a token. No advice is about the secret.
func TestNewKeysBesideBackupNode(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 2, 3)
	a, b, backup := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	_, disks := rig.Replicate(a, b, rig.MiB)
	backup.Start()
	backup.Adm(a.Invite(backup, "--backup", "r0")...)
	backup.JoinResource(backup.Disk("disk", rig.MiB))
	for i, n := range []*rig.Node{b, backup} {
		n.Stop()
		n.Hand("rm %s", n.KeyFile())
		n.Start()
		for _, m := range c.Nodes {
			operator.Finds(m, "key-differs", func(p operator.Advice) bool { return strings.Contains(p.Next, "set-key "+n.Name) })
			out, _, _ := m.Try("status")
			repeated := strings.Count(out, "key of "+n.Name+" differs") > 1
			if repeated || strings.Contains(out, "scp ") || strings.Contains(out, "on hostc: marsadm set-key") {
				t.Errorf("%s has a new key, and %s advises:\n%s", n.Name, m.Name, out)
			}
		}
		operator.Finds(a, "key-differs", func(p operator.Advice) bool {
			if !strings.Contains(p.Next, "set-key "+n.Name) {
				return false
			}
			operator.Do(c, a, p.Next)
			return true
		})
		rig.WriteAt(t, a, 0, byte('1'+i))
		rig.Settle(a, n)
	}
	b.Stop()
	b.Hand("rm -r * %s %s", b.KeyFile(), b.Secret)
	b.Start()
	b.Adm(a.Invite(b, "--force")...)
	b.JoinResource(disks[b])
	b.Serves("2")
}

// A member takes a moment, and the last writes of a dead primary, from a backup node.
func TestRestoreFromBackupNode(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 2, 3)
	a, b, backup := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	rig.Replicate(a, b, rig.MiB)
	backup.Start()
	backup.Adm(a.Invite(backup, "--backup", "r0")...)
	backup.JoinResource(backup.Disk("disk", rig.MiB))
	backup.Adm("set-retention", "r0", "1h")
	backup.Adm("set-protection", "r0", "on")
	rig.WriteAt(t, a, 0, 'G')
	a.Adm("mark", "r0", "good")
	rig.WriteAt(t, a, 0, 'X')
	rig.Settle(a, backup)
	a.Adm("rewind", "r0", "--to", "good")
	a.Serves("G")

	rig.Settle(a, b)
	b.Stop()
	rig.WriteAt(t, a, 4096, 'L')
	rig.Settle(a, backup)
	a.Kill()
	b.Start()
	operator.Finds(b, "primary-silent", func(p operator.Advice) bool { return strings.Contains(p.Effect, "fail over on hostb") })
	rig.WantSaid(b, 1, "marsadm set-connect-pref-list r0 hostc", "failover", "r0")
	b.Adm("set-connect-pref-list", "r0", "hostc")
	b.Adm("failover", "r0")
	b.Serves("GL")
	rig.WriteAt(t, b, 0, 'N')
	backup.WaitFor("follows the new primary", func() bool { return stores(backup, 'N') })
}

// A primary cannot push a protected past out of its space. The member stands still, and continues when it has space.
func TestProtectedRecoveryWindowWithoutSpace(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 4 * rig.MiB
	c := rig.NewCluster(t, 2, rig.WithArgs(append([]string{"--space-reserve", "4M,4M,4M,4M"}, rig.FastArgs...)...), rig.WithMars(0, 256*rig.MiB))
	a, b := c.Nodes[0], c.Nodes[1]
	_, disks := rig.Replicate(a, b, size)
	b.Adm("set-retention", "r0", "1h")
	b.Adm("set-protection", "r0", "on")
	good := a.OverwriteAll(size, 'G')
	a.Adm("mark", "r0", "good")
	rig.Settle(a, b)
	b.TakeSnapshot("kept")
	foreign := &rig.Fill{N: b}
	foreign.Set(200 * rig.MiB)
	b.Adm("pause-replay", "r0") // afterwards writeback gets more records at once than the reserve can take
	var last []byte
	for i := range byte(14) {
		last = a.OverwriteAll(size, 'a'+i)
		if i == 6 {
			b.Adm("wait-cluster")
			b.WaitView("fetch-rest", "0")
			b.Adm("resume-replay", "r0", "--no-wait")
		}
	}
	operator.Finds(b, "protection-holds", nil)
	rig.WantSaid(a, 1, "stopped replicating to protect its recovery window", "rewind", "r0", "--to", "good", "--dry-run")
	b.HasSnapshot("without space", "kept", good)
	b.Stop()
	b.Start()
	rig.Same(t, "the mark without space", b.TakeSnapshot("full", "--at", "good"), good)
	foreign.Remove()
	rig.Settle(a, b)
	if !bytes.Equal(b.TakeSnapshot("moment", "--at", "good"), good) {
		t.Error("the moment has another content")
	}
	rig.EqualDisks(t, last, a, disks)
}

// A container that gets the secret from its environment keeps its key, although only its root survives a restart.
func TestKeyInRoot(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 1, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	b.Env = []string{"MARS_SECRET=" + strings.TrimSpace(string(rig.ReadFile(t, a.Secret)))}
	b.Start()
	b.Adm("join-cluster", a.Name, a.Addr, "--ip="+b.Addr)
	rig.Replicate(a, b, rig.MiB)
	b.Stop()
	b.Hand("test -s local-hostb/key")
	b.Start()
	rig.WriteAt(t, a, 0, 'E')
	b.Serves("E")
}

// No order of another node ends a protected snapshot.
func TestProtectedRecoveryWindow(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 2, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	a.Adm("add-volume", "r0", "wal", a.Disk("wal", rig.MiB))
	b.Adm("wait-cluster")
	b.Adm("add-volume", "r0", "wal", b.Disk("wal", rig.MiB))
	rig.WriteAt(t, a, 0, 'P')
	b.WaitFor("has both volumes", func() bool {
		return b.Res("syncstatus-hostb") == fmt.Sprint(2*rig.MiB) && b.View("is-consistent", "r0") == "1"
	})
	rig.Settle(a, b)
	rig.WantSaid(b, 1, "needs a retention", "set-protection", "r0", "on")
	b.Adm("set-retention", "r0", "1h")
	b.Adm("set-protection", "r0", "on")
	want := b.TakeSnapshot("kept")
	rig.WriteAt(t, a, 0, 'Q')
	a.Adm("wait-cluster")
	rig.WantSaid(a, 1, "protects its recovery window", "--host=hostb", "invalidate", "r0")
	rig.WantSaid(b, 1, "protects its recovery window", "primary", "r0")
	rig.WantSaid(b, 1, "protects its recovery window", "set-retention", "r0", "0", "--force")
	rig.WantSaid(a, 0, "hostb protects its recovery window", "--no-wait", "--force", "remove-volume", "r0", "wal")
	operator.Finds(a, "protection-holds", nil)
	operator.Finds(b, "protection-holds", nil)

	b.Stop()
	a.Adm("down", "r0", "--force")
	a.Adm("--force", "--window=3", "delete-resource", "r0")
	b.Start()
	b.WaitFor("knows of the deletion", func() bool { return b.Res("data-hosta") == "" })
	b.Stop()
	a.Adm("--host=hostb", "--force", "--window=3", "leave-cluster")
	b.Start()
	b.WaitFor("knows that it is out", func() bool { return strings.HasPrefix(b.Link("todo-global/key-hostb"), "revoked") })
	b.Stop()
	b.Start()
	b.WaitFor("exports the snapshot", func() bool { _, err := os.Stat(b.Socket("r0.wal@kept")); return err == nil })
	b.HasSnapshot("after all orders", "kept", want)
}

// The commands that change the position of another host still work: that host sets the links.
func TestOrdersForOtherHost(t *testing.T) {
	testutil.Long(t)
	c := rig.FirstNodes(t, 2, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	rig.WriteAt(t, a, 0, 'O')
	began := b.Res("skip-check-hostb")
	a.Adm("log-rotate", "r0")
	rig.Settle(a, b)
	a.Adm("--host=hostb", "invalidate", "r0")
	if now := b.Res("skip-check-hostb"); now == began {
		t.Errorf("the replica still begins with log %s", now)
	}
	b.WaitView("is-consistent", "1")
	a.Adm("--host=hostb", "fake-sync", "r0")
	if b.Res("faked-hostb") == "" {
		t.Error("fake-sync has not reached hostb")
	}
	b.Serves("O")
}

// A node starts no unit that only another node has named.
func TestOnlyLocalUnitsStart(t *testing.T) {
	c := rig.FirstNodes(t, 2, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	useFakeSystemd(a)
	b.Hand("ln -sfn rescue.target resource-r0/systemd-start-unit; ln -sfn hosta resource-r0/systemd-want")
	a.WaitFor("has the order", func() bool { return a.Res("systemd-want") != "" && a.Res("systemd-start-unit") != "" })
	rig.WantSaid(a, 1, "has no template here", "systemd-trigger-extern", "r0")
	if calls := rig.ReadFile(t, a.Path("calls")); bytes.Contains(calls, []byte("rescue")) {
		t.Errorf("systemctl %s", calls)
	}
	rig.WantSaid(a, 0, "run the same command on hostb", "set-systemd-unit", "r0", "app.service")
	a.Adm("systemd-trigger-extern", "r0")
	if calls := rig.ReadFile(t, a.Path("calls")); !bytes.Contains(calls, []byte("start --job-mode=fail app.service")) {
		t.Errorf("a unit that was named here is not started: %s", calls)
	}
	b.Adm("set-systemd-unit", "r0", "")
	a.WaitFor("has no units", func() bool { return a.Res("systemd-start-unit") == "" })
	a.Adm("secondary", "r0")
	a.Adm("down", "r0")
	if _, errs, code := a.Try("--timeout=30", "leave-resource", "r0"); code != 0 || strings.Contains(errs, "another marsadm") {
		t.Errorf("leave-resource on a machine with systemd: exit code %d: %s", code, errs)
	}
}

// A node stops at once while it merges a large tree, and takes no more links than its limit.
func TestFloodOfLinks(t *testing.T) {
	testutil.Long(t)
	const links, limit = 60_000, 50_000
	c := rig.FirstNodes(t, 2, 2, fmt.Sprint("--max-links=", limit))
	a, b := c.Nodes[0], c.Nodes[1]
	a.Stop()
	for i := range links {
		if err := os.Symlink("1", fmt.Sprintf("%s/userspace/n%06d", a.Root(), i)); err != nil {
			t.Fatal(err)
		}
	}
	a.Start()
	b.WaitFor("merges", func() bool { return b.Link("userspace/n000100") != "" })
	b.Stop()
	if b.Link("userspace/n040000") != "" {
		t.Error("marsd has stopped only after the merge")
	}
	b.Start()
	logs(b, "too many links")
	b.WaitFor("says so", func() bool { return strings.Contains(b.Link("actual-hostb/msg-wrn-many-links"), "takes no more") })
	if b.Link(fmt.Sprintf("userspace/n%06d", limit)) != "" {
		t.Error("the tree has more links than its limit")
	}
	beat := a.Link("actual-hosta/time")
	b.WaitFor("follows hosta again", func() bool { return b.Link("actual-hosta/time") > beat })
	rig.Replicate(a, b, rig.MiB)
}

func TestSecretOfOtherUser(t *testing.T) {
	if os.Getuid() != 0 {
		testutil.Skip(t, "needs root: chown")
	}
	a := rig.FirstNodes(t, 1, 1).Nodes[0]
	a.Stop()
	if err := os.Chown(a.Secret, 12345, 12345); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"--check"}, nil} {
		if out, err := a.Marsd(args...).CombinedOutput(); err == nil || !bytes.Contains(out, []byte("12345")) {
			t.Errorf("marsd %v: %v: %s", args, err, out)
		}
	}
}
