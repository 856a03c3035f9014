//go:build e2e

package advice

import (
	"bytes"
	"crypto/rand"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// These conditions have no test that follows their advice.
var _ = []string{
	"primary-retires", // lasts less than a second: a device that is not in use is closed without waiting for its disk
}

// TestAdviceMachines follows the advice for machines that were reinstalled or restored from a snapshot. Data that was
// on both disks must survive.
func TestAdviceMachines(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 4 * rig.MiB
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	c.ServeWeb()
	_, disks := rig.Replicate(a, b, size)
	rig.WriteAt(t, a, 0, 'A')
	has := func(want string) func() { // has returns a check of the first byte of each block, with each node as primary
		return func() {
			for _, n := range []*rig.Node{b, a} {
				n.Primary()
				if got := rig.Blocks(n.Content("r0"), len(want)); got != want {
					t.Errorf("the first blocks of the device on %s are %q, want %q", n.Name, got, want)
				}
			}
			rig.Settle(a, b)
		}
	}
	// ahead writes on the primary. The secondary knows the new length of the log and lacks the write.
	ahead := func(off int64, by byte) {
		b.PauseFetch()
		rig.WriteAt(t, a, off, by)
		b.WaitFor("knows that it lacks a write", func() bool { return b.View("fetch-rest", "r0") != "0" })
		a.WaitView("replay-rest", "0")
	}
	// emptied reinstalls the primary with an empty disk.
	emptied := func() {
		a.Kill()
		a.EmptyDisk(disks[a], size)
		a.Rebuild(b)
	}
	// writeAfterSnapshot takes a snapshot of the primary, then writes on it until the secondary has the write.
	writeAfterSnapshot := func(off int64, by byte) (restore func()) {
		a.Stop()
		restore = a.SaveMachine(disks[a])
		a.Start()
		a.Adm("wait-resource", "r0", "is-device")
		rig.WriteAt(t, a, off, by)
		rig.Settle(a, b)
		return restore
	}
	repair(t, c, []trouble{
		{"secondary installed again", func() {
			c.Verify = has("A")
			b.Kill()
			b.EmptyDisk(disks[b], size)
			b.Rebuild(a)
			showsProblem(b, "unconfirmed")
		}, a, []string{"unconfirmed"}},
		{"primary installed again, with data in its log", func() {
			c.Verify = has("A")
			emptied()
			if _, said, code := a.Try("primary", "r0", "--force", "--timeout=10"); code == 0 || !strings.Contains(said, "is empty") {
				t.Errorf("primary --force with an empty disk: exit code %d, want an error that the disk is empty: %s", code, said)
			}
			showsProblem(b, "primary-replaced")
		}, a, []string{"primary-replaced"}},
		{"primary installed again, with an empty log", func() {
			c.Verify = has("A")
			rig.WriteAt(t, a, 0, 'A') // an empty log is not rotated
			rig.Settle(a, b)
			before := rig.HighestVersion(b, a.Name)
			a.Adm("log-rotate", "r0")
			b.WaitFor("knows the next log", func() bool { return rig.HighestVersion(b, a.Name) != before })
			emptied()
		}, b, []string{"primary-replaced"}},
		{"primary installed again, with the newest writes on its disk", func() {
			c.Verify = has("AB")
			ahead(4096, 'B')
			a.Kill()
			a.Rebuild(b)
			b.Adm("resume-fetch", "r0")
			showsProblem(a, "primary-replaced-ahead")
			if _, said, code := b.Try("primary", "r0", "--timeout=10"); code == 0 || !strings.Contains(said, "lacks 4") || !strings.Contains(said, "adopt it") {
				t.Errorf("primary on hostb, which lacks the last write: exit code %d, want an error that names the loss: %s", code, said)
			}
		}, b, []string{"primary-replaced-ahead"}},
		{"primary installed again after marsadm secondary, with the newest writes on its disk", func() {
			c.Verify = has("EB")
			ahead(0, 'E')
			a.Adm("secondary", "r0")
			b.WaitFor("knows that no primary is designated", func() bool { return b.Res("primary") == "(none)" })
			a.Kill()
			a.Rebuild(b)
			b.Adm("resume-fetch", "r0")
			showsProblem(a, "primary-replaced-ahead")
		}, b, []string{"primary-replaced-ahead"}},
		{"primary installed again, and the newest writes lost with its disk", func() {
			c.Verify = has("AB\x00")
			rig.WriteAt(t, a, 0, 'A')
			rig.Settle(a, b)
			ahead(2*4096, 'X')
			emptied()
			b.Adm("resume-fetch", "r0")
			showsProblem(b, "primary-replaced-ahead")
			operator.Do(c, b, "marsadm pause-fetch r0; marsadm primary --force r0") // the effect of the condition names these commands
		}, a, []string{"unconfirmed"}},
		{"primary restored, and the secondary has everything", func() {
			c.Verify = has("ABC")
			restore := writeAfterSnapshot(2*4096, 'C')
			a.Kill()
			restore()
			a.Start()
		}, a, []string{"primary-replaced"}},
		{"primary restored, and the secondary lacks its last writes", func() {
			c.Verify = has("ABCD")
			restore := writeAfterSnapshot(3*4096, 'D')
			ahead(4*4096, 'X')
			a.Kill()
			restore()
			a.Start()
			b.Adm("resume-fetch", "r0")
			showsProblem(b, "primary-replaced-behind")
		}, a, []string{"primary-replaced-behind"}},
		{"only member installed again", func() {
			c.Verify = func() {
				b.JoinResource(disks[b])
				has("ABCD")()
			}
			b.Adm("down", "r0")
			b.Adm("leave-resource", "r0")
			a.WaitFor("is the only member", func() bool { return a.Res("data-hostb") == "" })
			a.Kill()
			a.Rebuild(b)
		}, a, []string{"primary-replaced-alone"}},
	})
}

// TestAdviceMembers follows the advice for a machine that was removed from the cluster while it was down.
func TestAdviceMembers(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	// explained waits for a condition that only explains a state, and runs its command.
	explained := func(condition string) {
		t.Helper()
		b.WaitFor("finds "+condition, func() bool { list := operator.Reasons(b); return len(list) == 1 && list[0].Condition == condition })
		operator.Do(c, b, operator.Reasons(b)[0].Next)
		b.WaitView("is-consistent", "1")
	}
	repair(t, c, []trouble{{"taken out of the cluster", func() {
		b.Kill()
		a.Adm("--host=hostb", "--force", "--window=2", "leave-cluster")
		b.Start()
		c.Verify = func() {
			explained("outsider")
			b.Adm("down", "r0")
			b.Adm("leave-resource", "r0")
			b.Adm("activate-guest", "r0")
			explained("guest")
		}
	}, b, []string{"not-in-cluster"}}})
	operator.IsFine(c)
}

// TestAdviceFirstStart follows the advice for a node that was set up before marsd was first started.
func TestAdviceFirstStart(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 1, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a := c.Nodes[0]
	a.Args = append(slices.Clone(a.Args), "--http", a.Addr+rig.WebPort)
	a.Adm("create-cluster", "--ip="+a.Addr)
	a.Adm("create-resource", "r0", a.Disk("disk", 4*rig.MiB))
	repair(t, c, []trouble{{"marsd not started yet", func() {}, a, []string{"daemon-never"}}})
}

// TestAdviceCreatedTwice: two hosts create the same resource, each from a disk with data, before their trees are
// merged. The advice keeps the disk of the designated primary.
func TestAdviceCreatedTwice(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	c.ServeWeb()
	disks := map[*rig.Node]string{a: a.Disk("disk", 4*rig.MiB), b: b.Disk("disk", 4*rig.MiB)}
	for n, path := range disks {
		if err := os.WriteFile(path, bytes.Repeat([]byte(n.Name[4:]), 4*rig.MiB), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	repair(t, c, []trouble{{"created twice", func() {
		b.Stop()
		a.CreateResource(disks[a])
		b.Adm("create-resource", "r0", disks[b])
		b.Start()
		a.WaitFor("both know the same designated primary", func() bool { return a.Res("primary") != "" && a.Res("primary") == b.Res("primary") })
		keep := a.Res("primary")
		showsProblem(b, "created-twice")
		c.Verify = func() {
			for _, path := range disks {
				if !bytes.Equal(rig.ReadFile(t, path), bytes.Repeat([]byte(keep[4:]), 4*rig.MiB)) {
					t.Errorf("%s differs from the original disk of %s, which is primary", path, keep)
				}
			}
		}
	}, a, []string{"created-twice"}}})
}

// TestAdviceClock: both nodes report a clock that is 8 hours off. A node that is killed afterwards is still reported as
// silent, and a handover works, although the stamps of the tree are ahead of real time.
func TestAdviceClock(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.Apart())
	a, b := c.Nodes[0], c.Nodes[1]
	b.UseVariant("MARS_CLOCK=" + b.Path("clock"))
	b.SetClock(0)
	c.Form()
	c.ServeWeb()
	rig.Replicate(a, b, 16*rig.MiB)
	off := func(by time.Duration) func() {
		return func() {
			b.SetClock(by)
			c.Cure = func() { b.SetClock(0) }
			operator.Finds(a, "clock-off", func(p operator.Advice) bool {
				return strings.Contains(p.Text, "8h0m") && strings.HasPrefix(p.Next, "on hostb: ")
			})
			operator.Finds(b, "clock-off", func(p operator.Advice) bool {
				return strings.Contains(p.Text, "8h0m") && !strings.HasPrefix(p.Next, "on ")
			})
		}
	}
	repair(t, c, []trouble{
		{"clock 8 hours behind", off(-8 * time.Hour), a, []string{"clock-off"}},
		{"clock 8 hours ahead", off(8 * time.Hour), b, []string{"clock-off"}},
		{"killed after that", func() { b.Kill() }, a, []string{"replica-silent"}},
	})
	b.Primary()
	operator.IsFine(c)
}

// TestAdviceRoles follows the advice for handovers that wait or that left two primaries.
func TestAdviceRoles(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	// force makes hostb primary without waiting for hosta.
	force := func() {
		b.Adm("pause-fetch", "r0")
		b.Adm("primary", "--force", "r0")
		b.Adm("resume-fetch", "r0")
	}
	// inUse makes hosta primary and opens its device until the advice is to look for its users.
	inUse := func() {
		a.Primary()
		rig.Settle(a, b)
		client := a.Client()
		c.Cure = func() { client.Close() }
	}
	repair(t, c, []trouble{
		{"taken over while the device is in use", func() { inUse(); force(); showsProblem(a, "several-primaries") }, b, []string{"several-primaries"}},
		{"new primary restarted while the old one is in use", func() {
			inUse()
			force()
			b.Stop()
			b.Start()
			showsProblem(a, "remains-primary")
		}, b, []string{"primary-in-use"}},
		{"told to let go by force", func() {
			inUse()
			a.Adm("secondary", "r0", "--force", "--no-wait")
			showsProblem(b, "remains-primary")
		}, a, []string{"remains-primary"}},
		{"forced takeover without writes", func() {
			a.Primary()
			rig.Settle(a, b)
			b.PauseFetch()
			rig.WriteAt(t, a, 0, 'E')
			b.Adm("primary", "--force", "r0")
			b.Adm("resume-fetch", "r0")
			showsProblem(a, "split-brain-empty")
			c.Verify = func() {
				if got := rig.Blocks(a.Content("r0"), 1); got != "E" {
					t.Errorf("the first block on hosta is %q, want E, the last write", got)
				}
			}
		}, b, []string{"split-brain-empty"}},
		{"split brain, and the new primary made secondary", func() {
			a.Primary()
			rig.Settle(a, b)
			b.PauseFetch()
			rig.WriteAt(t, a, 0, 'O')
			b.Adm("primary", "--force", "r0")
			b.Adm("resume-fetch", "r0")
			rig.WriteAt(t, b, 0, 'N')
			b.Adm("secondary", "r0")
			showsProblem(a, "split-brain-no-primary")
			c.Verify = func() {
				if got := rig.Blocks(b.Content("r0"), 1); got != "N" {
					t.Errorf("the first block on hostb is %q, want N, the write of the last primary", got)
				}
			}
		}, b, []string{"split-brain-no-primary"}},
	})
}

// writeNoise writes random data, which cannot be compressed, to the start of the device.
func writeNoise(n *rig.Node, size int) {
	n.T.Helper()
	noise := make([]byte, size)
	_, _ = rand.Read(noise)
	client := n.Client()
	defer client.Close()
	if err := client.Write(n.T.Context(), noise, 0); err != nil {
		n.T.Fatal(err)
	}
}

// copySlowly lets b join r0 with an empty disk, and throttles its full sync from a until goOn is called.
func copySlowly(a, b *rig.Node, size int64) (goOn func()) {
	b.T.Helper()
	b.Adm("down", "r0")
	b.Adm("leave-resource", "r0")
	writeNoise(a, rig.MiB)
	a.WriteBack()
	a.Adm("set-traffic-limit", "sync", "1")
	b.EmptyDisk(b.Path("disk"), size)
	b.Adm("join-resource", "r0", b.Path("disk"), "--no-wait")
	b.WaitFor("runs its full sync", func() bool { return b.Res("actual-"+b.Name+"/is-syncing") == "1" })
	return func() { a.Adm("set-traffic-limit", "sync", "0") }
}

// TestAdviceDesignated follows the advice after the link to the primary was changed by hand, without the checks of
// `marsadm primary`.
func TestAdviceDesignated(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	designate := func() { a.SpoilLink("resource-r0/primary", "hostb") }
	repair(t, c, []trouble{
		{"designated by hand with log on its way", func() {
			rig.Settle(a, b)
			a.Adm("set-traffic-limit", "log", "1")
			writeNoise(a, rig.MiB)
			designate()
			showsProblem(a, "primary-recovering")
			c.Cure = func() { a.Adm("set-traffic-limit", "log", "0") }
		}, b, []string{"primary-recovering"}},
		{"designated by hand during a full sync", func() {
			a.Primary()
			rig.Settle(a, b)
			c.Cure = copySlowly(a, b, 4*rig.MiB)
			designate()
			showsProblem(a, "primary-syncing")
		}, b, []string{"primary-syncing"}},
	})
}

// TestAdviceDeadPrimary follows the advice for a primary that is killed while the secondary lacks data or links of it.
func TestAdviceDeadPrimary(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	// neverHeard kills marsd on other and removes its status links on n.
	neverHeard := func(n, other *rig.Node) func() {
		return func() {
			other.Kill()
			n.Stop()
			n.Hand("rm -r actual-%s", other.Name)
			n.StartAlone()
		}
	}
	repair(t, c, []trouble{
		{"secondary never heard", neverHeard(a, b), a, []string{"replica-unheard"}},
		{"primary never heard", neverHeard(b, a), b, []string{"primary-unheard"}},
		{"version and lineage links removed", func() {
			b.PauseFetch()
			for range 2 {
				log, _, _ := strings.Cut(b.Res("replay-hosta"), ",")
				rig.WriteAt(t, a, 0, 'V')
				a.Adm("log-rotate", "r0")
				rig.WriteAt(t, a, 0, 'W')
				b.WaitFor("knows the new log", func() bool { return !strings.HasPrefix(b.Res("replay-hosta"), log) })
			}
			a.Kill()
			b.Stop()
			b.Hand("rm resource-r0/version-*-hosta resource-r0/lineage-*-hosta")
			b.Start()
			showsProblem(b, "history-unknown")
		}, b, []string{"history-unknown", "primary-silent", "fetch-paused-silent"}},
		{"old primary dead, with writes of its own", func() {
			a.Primary()
			rig.Settle(a, b)
			b.PauseFetch()
			rig.WriteAt(t, a, 0, 'O')
			b.WaitFor("knows that it lacks a write", func() bool { return b.View("fetch-rest", "r0") != "0" })
			a.Kill()
			b.Adm("primary", "--force", "r0")
			rig.WriteAt(t, b, 0, 'N')
			b.Adm("resume-fetch", "r0")
			c.Cure = a.Start
		}, b, []string{"split-brain-silent"}},
		{"primary dead during the first copy", func() {
			a.Primary()
			rig.Settle(a, b)
			c.Cure = copySlowly(a, b, 4*rig.MiB)
			b.Adm("pause-sync", "r0") // otherwise the waiting sync already reports the silent primary
			a.Kill()
			showsProblem(b, "primary-silent-last")
		}, b, []string{"primary-silent-last", "sync-paused"}},
	})
}
