//go:build e2e

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestCommandTimeouts: while a peer, the local marsd or both do not answer, every command ends within its timeout, and a
// command that fails changes nothing.
func TestCommandTimeouts(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("disk", rig.MiB))
	b.JoinResource(b.Disk("disk", rig.MiB))
	a.Adm("create-resource", "r1", a.Disk("other", rig.MiB))
	b.WaitFor("has all links of r1", func() bool {
		return b.Link("resource-r1/primary") == a.Name && b.Link("resource-r1/replay-hosta") != "" &&
			b.Link("resource-r1/todo-hosta/attach") == "1" && b.Link("resource-r1/actsize-hosta") != ""
	})
	spare := b.Disk("spare", rig.MiB)
	c.Isolate(a)
	waiting := [][]string{{"wait-cluster"}, {"wait-connect", "r0"}, {"update-cluster"}, {"primary", "r0"}, {"invalidate", "r0"},
		{"join-resource", "r1", spare}, {"wait-resource", "r0", "is-sync"}, {"wait-resource", "r0", "is-attach-off"}}
	for _, timeout := range []time.Duration{0, 3 * time.Second} {
		for _, args := range waiting {
			// With the default window the peer counts as dead after half a minute, and commands do not wait for dead
			// peers.
			rig.MustFail(b, timeout, append(args, "--window=3600")...)
		}
	}
	for _, args := range waiting {
		before, began, limit := rig.DesiredLinks(b), time.Now(), rig.Slack(b)
		if _, errs, code := b.Try(append(args, "--timeout=-1")...); code != 2 || time.Since(began) > limit {
			t.Errorf("%v --timeout=-1: exit code %d after %v, want 2 at once: %s", args, code, time.Since(began), errs)
		}
		if diff := rig.ChangedLinks(before, rig.DesiredLinks(b)); len(diff) > 0 {
			t.Errorf("%v --timeout=-1 has changed %v", args, diff)
		}
	}
	// Commands that need no peer succeed while the peer is unreachable.
	for _, args := range [][]string{{"pause-replay", "r0"}, {"resume-replay", "r0"}, {"detach", "r0"}, {"attach", "r0"}, {"down", "r0"}, {"up", "r0"},
		{"wait-umount", "r0"}, {"cron"}, {"view", "all"}} {
		if _, errs, code := b.Try(append(args, "--timeout=20")...); code != 0 {
			t.Errorf("%v while the peer is silent: exit code %d, want 0: %s", args, code, errs)
		}
	}
	c.Heal()
	b.WaitFor("receives heartbeats of "+a.Name+" again", func() bool {
		_, errs, code := b.Try("wait-cluster")
		return code == 0 && !strings.Contains(errs, "does not answer")
	})
	rig.Alive(b, "1") // marsd stores the silence of its peers with its next heartbeat; frozen before that, it would tell the old one

	b.Freeze()
	for _, args := range [][]string{{"wait-cluster"}, {"primary", "r0"}, {"invalidate", "r0"}, {"wait-resource", "r0", "is-sync"}} {
		rig.MustFail(b, 3*time.Second, args...)
	}
	b.Thaw()
	b.WaitFor("answers again", func() bool { _, _, code := b.Try("wait-cluster"); return code == 0 })
	b.Kill()
	// Its last heartbeat counts for a moment.
	testutil.WaitFor(t, rig.WaitLimit, "marsadm reports that marsd is not running", func() bool {
		_, errs, _ := b.Try("wait-cluster", "--timeout=0")
		return strings.Contains(errs, "marsd is not running")
	})
	for _, args := range [][]string{{"wait-cluster"}, {"primary", "r0"}, {"invalidate", "r0"}, {"join-resource", "r1", spare}, {"wait-resource", "r0", "is-sync"}} {
		if errs := rig.MustFail(b, 5*time.Second, args...); !strings.Contains(errs, "marsd") {
			t.Errorf("%v without marsd: the error does not mention marsd: %q", args, errs)
		}
	}
	// Without marsd a switch takes effect at the next start. The output must say so.
	if _, errs, code := b.Try("down", "r0"); code != 0 || !strings.Contains(errs, "not running") {
		t.Errorf("down without marsd: exit code %d, want 0 and a note that marsd is not running: %s", code, errs)
	}
	if _, errs, code := b.Try("up", "r0"); code == 0 || !strings.Contains(errs, "not running") || b.Res("todo-hostb/attach") != "1" {
		t.Errorf("up without marsd: exit code %d, want an error that marsd is not running: %s; switch attach is %s, want 1", code, errs, b.Res("todo-hostb/attach"))
	}
	b.Start()
	b.Primary()
}

// TestCommandTwice: repeating a command succeeds and changes no setting.
func TestCommandTwice(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("disk", rig.MiB))
	diskB := b.Disk("disk", rig.MiB)
	b.JoinResource(diskB)
	for _, k := range []struct {
		n    *rig.Node
		args string
	}{
		{b, "pause-fetch r0"}, {b, "pause-replay r0"}, {b, "pause-sync r0"}, {b, "detach r0"}, {b, "attach r0"},
		{b, "resume-sync-global r0"}, {b, "down r0"}, {b, "up r0"}, {b, "set-emergency-limit r0 1"},
		{b, "set-connect-pref-list r0 hosta"}, {b, "set-global-sync-limit-value 2"}, {b, "set-global-enabled-log-compressions COMPRESS_LZ4"},
		{a, "create-cluster"}, {b, "join-cluster hosta " + a.Addr}, {a, "create-resource r0 " + a.Path("disk")},
		{a, "create-resource r1 " + a.Disk("more", rig.MiB)}, {b, "wait-cluster"}, {b, "join-resource r0 " + diskB},
		{b, "activate-guest r1"}, {b, "deactivate-guest r1"},
		{a, "log-rotate r0"}, {a, "log-delete-all r0"}, {a, "log-purge-all r0"}, {a, "cron"}, {a, "err-purge-all r0"},
		{b, "primary r0"}, {a, "primary r0"}, {b, "invalidate r0"}, {b, "wait-resource r0 is-sync-off"},
		{b, "down r0"}, {b, "leave-resource r0"}, {a, "secondary r0"}, {a, "down r0"}, {a, "leave-resource r0"},
		{a, "delete-resource r0"},
	} {
		args := strings.Fields(k.args)
		if _, errs, code := k.n.Try(args...); code != 0 {
			t.Fatalf("%s on %s: exit code %d, %s", k.args, k.n.Name, code, errs)
		}
		if args[0] == "invalidate" {
			k.n.WaitView("is-consistent", "1")
		}
		if args[0] == "create-resource" {
			k.n.WaitFor("size of "+args[1], func() bool { return k.n.Link("resource-"+args[1]+"/actsize-"+k.n.Name) != "" })
		}
		once := rig.DesiredLinks(k.n)
		out, errs, code := k.n.Try(args...)
		if code != 0 {
			t.Errorf("%s on %s, the second time: exit code %d, want 0: %s%s", k.args, k.n.Name, code, out, errs)
		}
		twice := rig.DesiredLinks(k.n)
		diff := rig.ChangedLinks(once, twice)
		diff = slices.DeleteFunc(diff, func(s string) bool {
			return strings.Contains(s, "local-") || strings.HasSuffix(s, `".deleted", then ""`) // a tombstone expires at any time
		})
		if len(diff) > 0 {
			t.Errorf("%s on %s, the second time, has changed %v", k.args, k.n.Name, diff)
		}
		if args[0] == "invalidate" {
			k.n.WaitView("is-consistent", "1")
		}
	}
}

// both runs two commands at the same time and returns their exit codes and errors.
func both(n1 *rig.Node, args1 []string, n2 *rig.Node, args2 []string) (code1, code2 int, said string) {
	n1.T.Helper()
	var wg sync.WaitGroup
	var errs1, errs2 string
	wg.Go(func() { _, errs1, code1 = n1.Try(args1...) })
	wg.Go(func() { _, errs2, code2 = n2.Try(args2...) })
	wg.Wait()
	return code1, code2, errs1 + errs2
}

// TestCommandsAtOnce: of two contradicting commands that run at the same time, one takes effect completely.
func TestCommandsAtOnce(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("disk", rig.MiB))
	b.JoinResource(b.Disk("disk", rig.MiB))
	rig.Repeat(t, 4, func(i int) {
		small, big := a.Disk(fmt.Sprintf("small%d", i), rig.MiB), a.Disk(fmt.Sprintf("big%d", i), 2*rig.MiB)
		res := fmt.Sprintf("n%d", i)
		c1, c2, said := both(a, []string{"create-resource", res, small}, a, []string{"create-resource", res, big})
		if (c1 == 0) == (c2 == 0) {
			t.Errorf("create-resource twice with one name: exit codes %d and %d, want one success: %s", c1, c2, said)
		}
		want := map[string]string{small: fmt.Sprint(rig.MiB), big: fmt.Sprint(2 * rig.MiB)}
		if size, disk := a.Link("resource-"+res+"/size"), a.Link("resource-"+res+"/data-hosta"); want[disk] != size || (disk == small) != (c1 == 0) {
			t.Errorf("create-resource twice with one name (exit codes %d and %d): size %s and disk %s do not belong to the command that succeeded", c1, c2, size, disk)
		}
		a.Adm("wait-resource", res, "is-device")

		both(b, []string{"pause-replay", "r0"}, b, []string{"resume-replay", "r0"})
		b.WaitFor("replay follows its switch", func() bool { return b.Res("todo-hostb/allow-replay") == b.Res("actual-hostb/is-replaying") })
		b.Adm("resume-replay", "r0")
		both(b, []string{"down", "r0", "--timeout=5"}, b, []string{"up", "r0", "--timeout=5"})
		b.Adm("up", "r0")

		rig.WriteAt(t, a, 0, byte(i+1))
		both(a, []string{"log-rotate", "r0"}, a, []string{"log-rotate", "r0"})
		both(a, []string{"cron"}, b, []string{"cron"})
		contiguous(t, a)
		a.Adm("wait-umount", "r0")
		c1, c2, said = both(a, []string{"primary", "r0", "--timeout=30"}, b, []string{"primary", "r0", "--timeout=30"})
		if c1 != 0 && c2 != 0 {
			t.Errorf("both commands to become primary have failed: %s", said)
		}
		for _, n := range c.Nodes {
			n.WaitFor("there is one primary, the designated one", func() bool {
				p := n.View("get-primary", "r0")
				return (p == a.Name || p == b.Name) && n.View("nr-primary", "r0") == "1" && n.Res("actual-"+p+"/is-primary") == "1"
			})
			if n.View("is-split-brain", "r0") != "0" {
				t.Errorf("%s reports a split brain", n.Name)
			}
		}
		a.Primary()
	})
}

// contiguous checks that the sequence numbers of the logs of r0 have no gap.
func contiguous(t testing.TB, n *rig.Node) {
	t.Helper()
	last := 0
	for _, p := range rig.LivePaths(n, "resource-r0") {
		var seq int
		if _, err := fmt.Sscanf(filepath.Base(p), "log-%d-", &seq); err != nil {
			continue
		}
		if last != 0 && seq != last+1 {
			t.Errorf("%s: the log numbers have a gap: log %d follows log %d", n.Name, seq, last)
		}
		last = seq
	}
	if last == 0 {
		t.Errorf("%s has no log", n.Name)
	}
}

// TestCommandFailsInPart: a command for several resources completes those that it can. Its exit code reports a failure,
// and its errors name the resources that failed. The same holds for the parts of `up`.
func TestCommandFailsInPart(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	disks := map[string]string{}
	for _, res := range []string{"r0", "r1", "r2"} {
		a.Adm("create-resource", res, a.Disk("disk-"+res, rig.MiB))
		disks[res] = b.Disk("disk-"+res, rig.MiB)
		b.Adm("join-resource", res, disks[res])
	}
	for res := range disks {
		b.WaitFor(res+" is consistent", func() bool { return b.View("is-consistent", res) == "1" })
	}
	for _, how := range [][]string{{}, {"--parallel"}, {"--parallel=1"}} {
		b.Adm(append([]string{"down", "all"}, how...)...)
		if err := os.Rename(disks["r1"], disks["r1"]+".away"); err != nil {
			t.Fatal(err)
		}
		out, errs, code := b.Try(append([]string{"up", "all", "--timeout=4"}, how...)...)
		if code == 0 || !strings.Contains(errs, "up r1 on hostb") || strings.Contains(errs, "up r0") || strings.Contains(errs, "up r2") {
			t.Errorf("up all %v without the disk of r1: exit code %d, want an error for r1 only: %s%s", how, code, out, errs)
		}
		// All switches are set, also those of r1, and the other resources are attached.
		for res, s := range macros(b, "is-attach", "todo-attach", "todo-fetch", "todo-replay", "todo-sync") {
			if want := digit(res != "r1") + " 1 1 1 1"; s != want {
				t.Errorf("up all %v: %s is %q, want %q", how, res, s, want)
			}
		}
		if err := os.Rename(disks["r1"]+".away", disks["r1"]); err != nil {
			t.Fatal(err)
		}
		b.Adm(append([]string{"up", "all"}, how...)...)
	}

	// The device of r0 is in use. The other two resources change their primary.
	busy := a.Client() // opens r0
	out, errs, code := b.Try("primary", "all", "--timeout=60")
	if code == 0 || !strings.Contains(errs, "primary r0") || (!strings.Contains(errs, "in use") && !strings.Contains(errs, "open-count 1")) || strings.Contains(errs, "ERROR: primary r1") {
		t.Errorf("primary all while r0 is in use: exit code %d, want an error for r0 only: %s%s", code, out, errs)
	}
	want := map[string]string{"r0": a.Name, "r1": b.Name, "r2": b.Name}
	if diff := rig.ChangedLinks(want, macros(b, "get-primary")); len(diff) > 0 {
		t.Errorf("primary all while r0 is in use: wrong primaries: %v", diff)
	}
	busy.Close()

	// Without a primary a disk cannot be synced. `up` says so, and sets the switches for later.
	b.Adm("down", "r0")
	b.Adm("set-link", "0", b.Root()+"/resource-r0/syncstatus-hostb", "--force")
	a.Adm("wait-umount", "r0")
	a.Adm("secondary", "r0")
	out, errs, code = b.Try("up", "r0", "--timeout=20")
	if got := macros(b, "is-attach", "todo-attach", "todo-fetch", "todo-replay", "todo-sync")["r0"]; code == 0 || !strings.Contains(errs, "no designated primary") || got != "1 1 1 1 1" {
		t.Errorf("up without a primary: exit code %d, is-attach and switches %s, want an error and 1 1 1 1 1: %s%s", code, got, out, errs)
	}
	a.Primary()
	b.Adm("up", "r0")
	b.WaitView("is-consistent", "1")
}
