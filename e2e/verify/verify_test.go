//go:build e2e

package verify

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// verifyChunk is the unit in which verify finds differences on small devices, in bytes.
const verifyChunk = 64 << 10

// runVerify runs marsadm verify. want has the result for each member in order: its outcome, followed by the reason and by
// OFFSET+LENGTH of each range if there are any.
func runVerify(n *rig.Node, exit int, want string, args ...string) {
	n.T.Helper()
	out, errs, code := n.Try(append([]string{"verify", "r0", "--json"}, args...)...)
	var doc struct {
		Verify []struct {
			Copies []struct {
				Outcome, Reason string
				Ranges          []struct {
					Off int64 `json:"offset_bytes"`
					Len int64 `json:"length_bytes"`
				}
			}
		}
	}
	if err := json.Unmarshal([]byte(out), &doc); err != nil || len(doc.Verify) != 1 {
		n.T.Fatalf("verify %q on %s: exit code %d, %v:\n%s%s", args, n.Name, code, err, out, errs)
	}
	var got []string
	for _, c := range doc.Verify[0].Copies {
		one := strings.TrimSpace(c.Outcome + " " + c.Reason)
		for _, r := range c.Ranges {
			one += fmt.Sprintf(" %d+%d", r.Off, r.Len)
		}
		got = append(got, one)
	}
	if code != exit || strings.Join(got, ", ") != want {
		n.T.Fatalf("verify %q on %s: exit code %d with %q, want %d with %q:\n%s%s", args, n.Name, code, got, exit, want, out, errs)
	}
}

// differentAt is the result of a copy that differs in the chunk of an offset.
func differentAt(off int64) string {
	return fmt.Sprintf("different %d+%d", off-off%verifyChunk, verifyChunk)
}

// verifyRun returns the verify that n knows.
func verifyRun(n *rig.Node) schema.VerifyRun { return schema.VerifyRunning.Of("r0").Get(nodeLinks{n}) }

// startVerify orders a verify, and returns its mark when that is in the log.
func startVerify(n *rig.Node) schema.VerifyToken {
	n.T.Helper()
	before := verifyRun(n).Mark
	n.Adm("verify", "--no-wait", "r0")
	n.WaitFor("has logged a mark", func() bool { return verifyRun(n).Mark != before })
	return verifyRun(n).Mark
}

// endsVerify waits until n, the primary, has finished the verify at a mark. want has the outcome of each member.
func endsVerify(n *rig.Node, mark schema.VerifyToken, want ...schema.VerifyOutcome) {
	n.T.Helper()
	n.WaitFor("has finished the verify", func() bool { return verifyRun(n).Phase == schema.PhaseDone })
	run := verifyRun(n)
	for i, m := range n.Cluster.Nodes {
		if v := schema.Verified.Of("r0", m.Name).Get(nodeLinks{n}); run.Mark != mark || v.Order != run.Order.Token || v.Outcome != want[i] {
			n.T.Errorf("the verify %v says %v about %s, want %s at the mark %v", run, v, m.Name, want[i], mark)
		}
	}
}

// verifyScan returns how far n is in the verify that it knows; zero if it has not begun.
func verifyScan(n *rig.Node) schema.VerifyScan {
	if scan := schema.VerifyScanning.Of("r0", n.Name).Get(nodeLinks{n}); scan.Mark == verifyRun(n).Mark {
		return scan
	}
	return schema.VerifyScan{}
}

// nodeLinks is a schema.Reader for the tree of a node.
type nodeLinks struct{ n *rig.Node }

func (l nodeLinks) Get(path string) (string, bool) { v := l.n.Link(path); return v, v != "" }

func (l nodeLinks) Entry(path string) (symlinktree.Entry, bool) {
	text, ok := l.Get(path)
	return symlinktree.Entry{Path: path, Value: text}, ok
}

// leavesNothing waits until no node has a snapshot or a digest file of verify.
func leavesNothing(c *rig.Cluster) {
	c.T.Helper()
	for _, n := range c.Nodes {
		n.WaitFor("removes the files of verify", func() bool {
			return len(n.ResourceFiles("local-*/snapshot-*"))+len(n.ResourceFiles("local-*/verify-*")) == 0
		})
	}
}

// replicateRandom creates r0 with random content on the first node, and joins all others.
func replicateRandom(c *rig.Cluster, size int64) (image []byte, disks map[*rig.Node]string) {
	c.T.Helper()
	a := c.Nodes[0]
	disks = map[*rig.Node]string{a: a.RandomDisk("disk", size)}
	image = rig.ReadFile(c.T, disks[a])
	a.CreateResource(disks[a])
	for _, n := range c.Nodes[1:] {
		disks[n] = n.Disk("disk", size)
		n.WaitFor("knows r0", func() bool { return n.Res("size") != "" })
		n.JoinResource(disks[n])
	}
	return image, disks
}

// TestVerifyFlippedBit: without checksums, one flipped bit on any of three members is found, outvoted and repaired, while
// a client writes to the same chunk. The disks are loop devices, and the bit flips in their files, so their page cache
// does not show it.
func TestVerifyFlippedBit(t *testing.T) {
	t.Parallel()
	const size, written = 4 * rig.MiB, 3*verifyChunk + verifyChunk/2
	devices, files := make([]string, 3), make([]string, 3)
	for i := range devices { // before the cluster, so that they are removed after it
		devices[i], files[i] = testutil.LoopDevice(t, size)
	}
	image := rig.RandomFile(t, devices[0], size, 1)
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, disks := c.Nodes[0], map[*rig.Node]string{}
	for i, n := range c.Nodes {
		disks[n] = devices[i]
		if n == a {
			n.CreateResource(devices[i])
		} else {
			n.JoinResource(devices[i])
		}
	}
	rig.TurnChecksumsOff(c.Nodes...)
	l := rig.StartLoadOn(a, "r0", image[:written], time.Millisecond)
	for i, n := range c.Nodes {
		if i > 0 && testutil.Short() {
			break
		}
		off, other := int64(written+4096*i+77), c.Nodes[(i+1)%3]
		only := func(result string) string {
			return strings.Join(slices.Insert([]string{"equal", "equal"}, i, result), ", ")
		}
		rig.ReadFile(t, devices[i])
		rig.FlipBit(t, files[i], off)
		if rig.ReadFile(t, devices[i])[off] != image[off] {
			t.Logf("the page cache of %s has dropped the right content", n.Name)
		}
		runVerify(other, rig.VerifyDifferent, only(differentAt(off)))
		operator.Tells(n, "copy-differs")
		l.More(a, 20)
		runVerify(other, rig.VerifyEqual, only("repaired"), "--repair")
		if rig.ReadFile(t, files[i])[off] != image[off] {
			t.Fatalf("the disk of %s still has the flipped bit", n.Name)
		}
	}
	l.Finish()
	operator.IsFine(c)
	leavesNothing(c)
	rig.EqualDisks(t, image, a, disks)
}

// TestVerifyResumes: all members are killed in the middle of their scans, the secondaries first. They continue at the same
// mark, although they have released a part of their snapshots, and their digests are equal.
func TestVerifyResumes(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 64 * rig.MiB
	c := rig.NewCluster(t, 3, rig.WithArgs(append([]string{"--verify-rate", "1M"}, rig.FastArgs...)...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	image, _ := replicateRandom(c, size)
	l := rig.StartLoadOn(a, "r0", image, time.Millisecond)
	mark := startVerify(a)
	for _, n := range c.Nodes {
		n.WaitFor("has read for longer than a sync interval", func() bool { return verifyScan(n).Read >= 5*rig.MiB })
	}
	b.Kill()
	d.Kill()
	l.More(a, 100)
	l.Finish()
	a.Kill()
	for _, n := range c.Nodes {
		if scan := verifyScan(n); scan.State != schema.ScanReads {
			t.Fatalf("%s was not killed during its scan: %v", n.Name, scan)
		}
		n.Args = rig.FastArgs
		n.Start()
	}
	endsVerify(a, mark, schema.CopyEqual, schema.CopyEqual, schema.CopyEqual)
	leavesNothing(c)
}

// TestVerifyUnreadableSector: with two members, a sector that the primary or the secondary cannot read is healed from
// the other member. It is reported as long as that fails.
func TestVerifyUnreadableSector(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, bad = 2 * rig.MiB, rig.MiB + 3*verifyChunk + 512
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	sick, spoil := rig.NewBadSectorDisk(b, size, bad)
	disks := map[*rig.Node]string{a: a.RandomDisk("disk", size), b: sick.Backing}
	image := rig.ReadFile(t, disks[a])
	a.CreateResource(disks[a])
	b.JoinResource(sick.Path)
	rig.AwaitChecksums(a, b)
	for _, primary := range []*rig.Node{a, b} {
		primary.Primary()
		l := rig.StartLoadOn(primary, "r0", image[:verifyChunk], 5*time.Millisecond)
		spoil()
		sick.Fail("remap")
		runVerify(a, rig.VerifyDifferent, "unproven alone, "+differentAt(bad))
		operator.Tells(b, "copy-unreadable")
		sick.Heal()
		spoil()
		runVerify(a, rig.VerifyDifferent, "equal, repaired")
		runVerify(a, rig.VerifyEqual, "equal, equal")
		l.Finish()
	}
	rig.EqualDisks(t, image, b, disks)
}

// TestVerifyTwoMembers: two members have no majority. Without checksums both are reported, and a repair needs --from.
// With them, the scrub heals either copy.
func TestVerifyTwoMembers(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := rig.Replicate(a, b, 64*rig.MiB)
	rig.TurnChecksumsOff(a, b)
	l := rig.StartLoadOn(a, "r0", image[:rig.MiB], time.Millisecond)
	rig.FlipBit(t, disks[b], 40*rig.MiB) // in a hole of the primary
	runVerify(b, rig.VerifyDifferent, differentAt(40*rig.MiB)+", "+differentAt(40*rig.MiB))
	operator.Tells(a, "copies-differ")
	rig.WantSaid(b, rig.VerifyDifferent, "--from HOST", "verify", "r0", "--repair")
	runVerify(b, rig.VerifyEqual, "repaired, repaired", "--repair", "--from=hosta")
	runVerify(b, rig.VerifyEqual, "equal, equal")

	a.Adm("set-checksums", "r0", "on")
	rig.AwaitChecksums(a, b)
	rig.FlipBit(t, disks[a], 41*rig.MiB)
	runVerify(b, rig.VerifyDifferent, "repaired, equal")
	rig.FlipBit(t, disks[b], 42*rig.MiB)
	runVerify(b, rig.VerifyEqual, "equal, repaired", "--repair")
	runVerify(b, rig.VerifyEqual, "equal, equal")
	l.Finish()
	operator.IsFine(c)
	rig.EqualDisks(t, image, a, disks)
}

// TestRewindAfterRepair: a repaired member still has the wrong content in its past. snapshot warns of that, and rewind
// needs --force.
func TestRewindAfterRepair(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := rig.Replicate(a, b, 8*rig.MiB)
	rig.TurnChecksumsOff(a, b)
	b.Adm("set-retention", "r0", "1h")
	b.Adm("mark", "r0", "before")
	rig.FlipBit(t, disks[b], 5*rig.MiB)
	runVerify(b, rig.VerifyEqual, "repaired, repaired", "--repair", "--from=hosta")
	for _, step := range []struct {
		node *rig.Node
		args string
		code int
	}{
		{b, "snapshot r0 old --at before", 6},
		{a, "rewind r0 --to before --dry-run", 1},
		{a, "rewind r0 --to before", 1},
		{a, "rewind r0 --to before --dry-run --force", 0},
	} {
		if _, errs, code := step.node.Try(strings.Fields(step.args)...); code != step.code || !strings.Contains(errs, "can have wrong content") {
			t.Errorf("%s: exit code %d, want %d and the cause: %s", step.args, code, step.code, errs)
		}
	}
	a.Adm("mark", "r0", "after")
	a.Adm("rewind", "r0", "--to", "after")

	// A full sync also leaves the wrong content in the past, up to its start.
	rig.FlipBit(t, disks[b], 6*rig.MiB)
	runVerify(b, rig.VerifyDifferent, differentAt(6*rig.MiB)+", "+differentAt(6*rig.MiB))
	rig.FillDevice(a, "r0", image, 0, 1)
	rig.Settle(a, b)
	b.Adm("mark", "r0", "found")
	b.Adm("invalidate", "r0", "--full", "--watch", "--yes")
	a.Adm("wait-cluster")
	rig.WantSaid(a, 1, "its recovery points before", "rewind", "r0", "--to", "found")
	rig.EqualDisks(t, image, a, disks)
	b.Adm("down", "r0")
	b.Adm("leave-resource", "r0", "--force")
	a.WaitFor("knows that hostb has left", func() bool { return a.Res("data-hostb") == "" })
	if a.Res("differed-hostb") == "" {
		t.Error("the record of the wrong past has not outlasted the membership")
	}
}
