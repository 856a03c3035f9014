//go:build e2e

package role

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// replicateAll creates r0 on the first node and joins all others.
func replicateAll(c *rig.Cluster) (image []byte, disks map[*rig.Node]string) {
	image, disks = rig.Replicate(c.Nodes[0], c.Nodes[1], rig.MiB)
	for _, n := range c.Nodes[2:] {
		disks[n] = n.Disk("disk", rig.MiB)
		n.JoinResource(disks[n])
	}
	return image, disks
}

// forkAndRepair forces the third node while the first one has a client, writes on both, takes the role back, and
// invalidates the two secondaries. The second node has followed the discarded branch.
func forkAndRepair(c *rig.Cluster, image []byte) {
	a, b, wrong := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	a.QemuWrite(image, 1, 0)
	rig.Settle(a, b)
	rig.Settle(a, wrong)
	client := a.Client()
	defer client.Close()
	a.WaitFor("counts its client", func() bool { return a.Res("actual-"+a.Name+"/open-count") == "1" })
	wrong.TakeOver()
	wrong.QemuWrite(nil, 9, 128<<10)
	rig.Settle(wrong, b)
	kept := image[192<<10 : 256<<10]
	copy(kept, bytes.Repeat([]byte{2}, len(kept)))
	if err := client.Write(a.T.Context(), kept, 192<<10); err != nil { // an idle primary would begin a new log below
		a.T.Fatal(err)
	}
	a.TakeOver()
	for _, n := range []*rig.Node{wrong, b} {
		n.WaitFor("knows that the role is back", func() bool { return n.Res("primary") == a.Name && n.Res("actual-"+n.Name+"/is-primary") == "0" })
		n.AlwaysConsent()
		n.Adm("invalidate", "r0")
		n.WaitView("is-consistent", "1")
	}
}

// handOverPastLag moves the role from the first node to the third, while the second one lacks two logs.
func handOverPastLag(c *rig.Cluster, image []byte) {
	a, b, next := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	b.PauseFetch()
	a.Rotate()
	a.QemuWrite(image, 3, 256<<10)
	next.Primary()
	next.QemuWrite(image, 4, 320<<10)
	b.Adm("resume-fetch", "r0")
}

// TestDiscardedBranch: after a takeover on the wrong node was repaired, that node becomes primary by a handover while
// another member lags. No disk gets the discarded write. The discarded log is kept until cron deletes it.
func TestDiscardedBranch(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	b, wrong := c.Nodes[1], c.Nodes[2]
	image, disks := replicateAll(c)
	forkAndRepair(c, image)
	log := "log-000000002-" + wrong.Name
	for _, n := range []*rig.Node{b, wrong} {
		n.WaitFor("has moved the discarded log aside", func() bool { return len(n.ResourceFiles("discarded-"+log+",*")) == 1 && len(n.ResourceFiles(log)) == 0 })
	}
	record, _, _ := strings.Cut(b.Res("lineage-000000002-"+wrong.Name), " version=")
	if dump := b.Adm("log-dump", b.ResourceFiles("discarded-*")[0]); !strings.Contains(record, "prev=log-000000001-") || !strings.Contains(dump, record) {
		t.Errorf("log-dump does not show the lineage %q:\n%s", record, dump)
	}
	handOverPastLag(c, image)
	operator.IsFine(c)
	b.Adm("cron")
	wrong.Adm("cron", "--keep-backup-hours=0")
	if kept, deleted := b.ResourceFiles("discarded-*"), wrong.ResourceFiles("discarded-*"); len(kept) != 1 || len(deleted) != 0 {
		t.Errorf("cron has left %v of a new log, and %v of an old one", kept, deleted)
	}
	rig.EqualDisks(t, image, wrong, disks)
}

// TestDiscardedBranchMixed: the first primary or the lagging member runs the previous release. It follows the new
// primary, also if that leaves out the number of its discarded log.
func TestDiscardedBranchMixed(t *testing.T) {
	testutil.Long(t)
	for i, x := range []struct {
		old int
		lag bool
	}{{0, true}, {1, true}, {0, false}, {1, false}} {
		t.Run(fmt.Sprintf("on host%c, lag=%v", 'a'+x.old, x.lag), func(t *testing.T) {
			if i > 1 {
				testutil.Soak(t)
			}
			t.Parallel()
			c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
			old, next := c.Nodes[x.old], c.Nodes[2]
			old.Stop()
			old.Bin = rig.ReleasedBin(t, rig.PreviousRelease)
			old.Start()
			image, disks := replicateAll(c)
			forkAndRepair(c, image)
			if x.lag {
				handOverPastLag(c, image)
			} else {
				next.Primary()
				next.QemuWrite(image, 4, 320<<10)
			}
			if log := rig.HighestVersion(next, next.Name); !strings.Contains(log, ",log-000000003-"+next.Name+",") {
				t.Errorf("the new primary writes %s, want its log 3", log)
			}
			rig.EqualDisks(t, image, next, disks)
		})
	}
}

// TestWrongLineageLink: a wrong link makes a replica leave a log too early. Its engine refuses the next log, all members
// report that, and the advised command repairs the replica.
func TestWrongLineageLink(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	image, disks := replicateAll(c)
	refuseLog(c, image, disks)
	operator.Follow(c.Nodes[1], "log-refused")
	rig.EqualDisks(t, image, c.Nodes[0], disks)
}

// TestForceAfterRefusal: a replica that has refused a log can take over with what it has.
func TestForceAfterRefusal(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := replicateAll(c)
	before := refuseLog(c, image, disks)
	a.Kill()
	b.TakeOver()
	if !bytes.Equal(b.Content("r0"), before) {
		t.Error("the device differs from the disk before the refusal")
	}
}

// refuseLog makes the second node refuse a log, by a wrong lineage link. It returns the content of its disk.
func refuseLog(c *rig.Cluster, image []byte, disks map[*rig.Node]string) (before []byte) {
	t, a, b := c.T, c.Nodes[0], c.Nodes[1]
	a.QemuWrite(image, 1, 0)
	rig.Settle(a, b)
	b.PauseFetch()
	before, position := bytes.Clone(image), b.Res("replay-"+b.Name)
	a.QemuWrite(image, 2, 64<<10)
	for i := range 2 {
		a.Rotate()
		a.QemuWrite(image, 3, (2+i)*64<<10)
	}
	name := "lineage-000000002-" + a.Name
	b.WaitFor("has the link", func() bool { return b.Res(name) != "" })
	wrong := regexp.MustCompile(`prev=log-[^,]+,\d+`).ReplaceAllLiteralString(b.Res(name), "prev="+strings.TrimSuffix(position, ",0"))
	b.Adm("pause-replay", "r0")
	rig.Tool(t, "ln", "-sfn", wrong, filepath.Join(b.Root(), "resource-r0", name))
	b.Adm("resume-fetch", "r0")
	b.WaitFor("has fetched log 2", func() bool {
		st, err := os.Stat(filepath.Join(b.Root(), "resource-r0", "log-000000002-"+a.Name))
		return err == nil && st.Size() > 64<<10
	})
	b.Adm("resume-replay", "r0")

	operator.Finds(b, "log-refused", nil)
	operator.Finds(a, "replica-unusable", nil)
	if state := b.View("diskstate", "r0"); state == "UpToDate" || b.Res("replay-"+b.Name) != position || !bytes.Equal(rig.ReadFile(t, disks[b]), before) {
		t.Errorf("after the refusal the replica is %s at %s, want it unchanged at %s", state, b.Res("replay-"+b.Name), position)
	}
	return before
}

// TestSetReplayKeepsOwnLogs: set-replay moves a former primary back. Its later log is no discarded one, and is replayed
// again.
func TestSetReplayKeepsOwnLogs(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := replicateAll(c)
	a.QemuWrite(image, 1, 0)
	b.PauseFetch()
	a.Rotate()
	a.QemuWrite(image, 2, 0)
	a.QemuWrite(image, 3, 64<<10)
	for _, command := range [][]string{{"secondary"}, {"pause-replay"}, {"detach"}, {"set-replay", "1"}, {"attach"}, {"resume-replay"}, {"primary"}} {
		a.Adm(append([]string{command[0], "r0"}, command[1:]...)...)
	}
	b.Adm("resume-fetch", "r0")
	rig.EqualDisks(t, image, a, disks)
}

// TestRestoredPrimaryReusesEmptyLog: a replica is at the start of an empty log. The primary is restored, writes other
// data, and comes to an empty log of the same name. That is a split brain, also for a replica that has joined in the
// empty log, and invalidate makes the disks equal.
func TestRestoredPrimaryReusesEmptyLog(t *testing.T) {
	for _, joinsLate := range []bool{false, true} {
		t.Run(fmt.Sprint("joinsLate=", joinsLate), func(t *testing.T) {
			if joinsLate {
				testutil.Long(t)
			}
			t.Parallel()
			c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
			a, b := c.Nodes[0], c.Nodes[1]
			image, disks := replicateAll(c)
			a.QemuWrite(image, 1, 0)
			rig.Settle(a, b)
			a.Stop()
			restore := a.SaveMachine(disks[a])
			a.Start()
			a.QemuWrite(nil, 2, 64<<10)
			a.Rotate()
			if joinsLate {
				b.Adm("invalidate", "r0")
				b.WaitView("is-consistent", "1")
			}
			rig.Settle(a, b)
			a.Kill()
			b.Stop()
			restore()
			a.StartAlone()
			a.QemuWrite(image, 3, 128<<10)
			a.Rotate()
			b.Start()
			for _, n := range c.Nodes {
				n.WaitView("is-split-brain", "1")
			}
			b.Adm("invalidate", "r0")
			b.WaitView("is-consistent", "1")
			rig.EqualDisks(t, image, a, disks)
		})
	}
}

// TestIdlePrimaryTakesRoleBack: the primary has written nothing since the takeover, so the other member seems to be
// ahead. Its writes are not in the device, and both members report a split brain.
func TestIdlePrimaryTakesRoleBack(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := replicateAll(c)
	a.QemuWrite(image, 1, 0)
	rig.Settle(a, b)
	client := a.Client()
	a.WaitFor("counts its client", func() bool { return a.Res("actual-"+a.Name+"/open-count") == "1" })
	b.TakeOver()
	b.QemuWrite(nil, 9, 128<<10)
	a.WaitFor("knows the takeover", func() bool { return a.Res("primary") == b.Name })
	a.TakeOver()
	for _, n := range c.Nodes {
		n.WaitView("is-split-brain", "1")
	}
	client.Close()
	b.WaitView("is-primary", "0")
	b.Adm("invalidate", "r0", "--yes")
	b.WaitView("is-consistent", "1")
	rig.EqualDisks(t, image, a, disks)
}
