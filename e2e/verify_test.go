package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// verifyChunk is the unit in which verify finds differences on small devices, in bytes.
const verifyChunk = 64 << 10

// Exit codes of marsadm verify.
const (
	verifyEqual      = 0
	verifyDifferent  = 4
	verifyIncomplete = 5
)

// verify runs marsadm verify. want has the result for each member in order: its outcome, followed by the reason and by
// OFFSET+LENGTH of each range if there are any.
func (n *Node) verify(exit int, want string, args ...string) {
	n.t.Helper()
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
		n.t.Fatalf("verify %q on %s: exit code %d, %v:\n%s%s", args, n.Name, code, err, out, errs)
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
		n.t.Fatalf("verify %q on %s: exit code %d with %q, want %d with %q:\n%s%s", args, n.Name, code, got, exit, want, out, errs)
	}
}

// differentAt is the result of a copy that differs in the chunk of an offset.
func differentAt(off int64) string {
	return fmt.Sprintf("different %d+%d", off-off%verifyChunk, verifyChunk)
}

// verifyRun returns the verify that n knows.
func (n *Node) verifyRun() schema.VerifyRun { return schema.VerifyRunning.Of("r0").Get(nodeLinks{n}) }

// startVerify orders a verify, and returns its mark when that is in the log.
func (n *Node) startVerify() schema.VerifyToken {
	n.t.Helper()
	before := n.verifyRun().Mark
	n.Adm("verify", "--no-wait", "r0")
	n.WaitFor("has logged a mark", func() bool { return n.verifyRun().Mark != before })
	return n.verifyRun().Mark
}

// endsVerify waits until n, the primary, has finished the verify at a mark. want has the outcome of each member.
func (n *Node) endsVerify(mark schema.VerifyToken, want ...schema.VerifyOutcome) {
	n.t.Helper()
	n.WaitFor("has finished the verify", func() bool { return n.verifyRun().Phase == schema.PhaseDone })
	run := n.verifyRun()
	for i, m := range n.c.Nodes {
		if v := schema.Verified.Of("r0", m.Name).Get(nodeLinks{n}); run.Mark != mark || v.Order != run.Order.Token || v.Outcome != want[i] {
			n.t.Errorf("the verify %v says %v about %s, want %s at the mark %v", run, v, m.Name, want[i], mark)
		}
	}
}

// verifyScan returns how far n is in the verify that it knows; zero if it has not begun.
func (n *Node) verifyScan() schema.VerifyScan {
	if scan := schema.VerifyScanning.Of("r0", n.Name).Get(nodeLinks{n}); scan.Mark == n.verifyRun().Mark {
		return scan
	}
	return schema.VerifyScan{}
}

// nodeLinks is a schema.Getter for the tree of a node.
type nodeLinks struct{ n *Node }

func (l nodeLinks) Get(path string) (string, bool) { v := l.n.Link(path); return v, v != "" }

// leavesNothing waits until no node has a snapshot or a digest file of verify.
func (c *Cluster) leavesNothing() {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.WaitFor("removes the files of verify", func() bool {
			return len(n.resourceFiles("local-*/snapshot-*"))+len(n.resourceFiles("local-*/verify-*")) == 0
		})
	}
}

// flipBit inverts one bit of a file, durably.
func flipBit(t testing.TB, path string, off int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR|os.O_SYNC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err = f.ReadAt(b[:], off); err == nil {
		_, err = f.WriteAt([]byte{b[0] ^ 0x10}, off)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// replicateRandom creates r0 with random content on the first node, and joins all others.
func replicateRandom(c *Cluster, size int64) (image []byte, disks map[*Node]string) {
	c.t.Helper()
	a := c.Nodes[0]
	disks = map[*Node]string{a: a.RandomDisk("disk", size)}
	image = readFile(c.t, disks[a])
	a.CreateResource(disks[a])
	for _, n := range c.Nodes[1:] {
		disks[n] = n.Disk("disk", size)
		n.WaitFor("knows r0", func() bool { return n.Res("size") != "" })
		n.JoinResource(disks[n])
	}
	return image, disks
}

// TestVerifyFlippedBit: one flipped bit on any of three members is found, attributed and repaired, while a client writes
// to the same chunk. The disks are loop devices, and the bit flips in their files, so their page cache does not show it.
func TestVerifyFlippedBit(t *testing.T) {
	t.Parallel()
	const size, written = 4 * mib, 3*verifyChunk + verifyChunk/2
	devices, files := make([]string, 3), make([]string, 3)
	for i := range devices { // before the cluster, so that they are removed after it
		devices[i], files[i] = testutil.LoopDevice(t, size)
	}
	image := randomFile(t, devices[0], size, 1)
	c := NewCluster(t, 3, WithArgs(fastArgs...))
	a, disks := c.Nodes[0], map[*Node]string{}
	for i, n := range c.Nodes {
		if disks[n] = devices[i]; n == a {
			n.CreateResource(devices[i])
		} else {
			n.JoinResource(devices[i])
		}
	}
	l := startLoadOn(a, "r0", image[:written], time.Millisecond)
	for i, n := range c.Nodes {
		if i > 0 && testutil.Short() {
			break
		}
		off, other := int64(written+4096*i+77), c.Nodes[(i+1)%3]
		only := func(result string) string {
			return strings.Join(slices.Insert([]string{"equal", "equal"}, i, result), ", ")
		}
		readFile(t, devices[i])
		flipBit(t, files[i], off)
		if readFile(t, devices[i])[off] != image[off] {
			t.Logf("the page cache of %s has dropped the right content", n.Name)
		}
		other.verify(verifyDifferent, only(differentAt(off)))
		n.tells("copy-differs")
		l.more(a, 20)
		other.verify(verifyEqual, only("repaired"), "--repair")
		if readFile(t, files[i])[off] != image[off] {
			t.Fatalf("the disk of %s still has the flipped bit", n.Name)
		}
	}
	l.finish()
	c.isFine()
	c.leavesNothing()
	equalDisks(t, image, a, disks)
}

// TestVerifyResumes: all members are killed in the middle of their scans, the secondaries first. They continue at the same
// mark, although they have released a part of their snapshots, and their digests are equal.
func TestVerifyResumes(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 64 * mib
	c := NewCluster(t, 3, WithArgs(append([]string{"--verify-rate", "1M"}, fastArgs...)...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	image, _ := replicateRandom(c, size)
	l := startLoadOn(a, "r0", image, time.Millisecond)
	mark := a.startVerify()
	for _, n := range c.Nodes {
		n.WaitFor("has read for longer than a sync interval", func() bool { return n.verifyScan().Read >= 5*mib })
	}
	b.Kill()
	d.Kill()
	l.more(a, 100)
	l.finish()
	a.Kill()
	for _, n := range c.Nodes {
		if scan := n.verifyScan(); scan.State != schema.ScanReads {
			t.Fatalf("%s was not killed during its scan: %v", n.Name, scan)
		}
		n.Args = fastArgs
		n.Start()
	}
	a.endsVerify(mark, schema.CopyEqual, schema.CopyEqual, schema.CopyEqual)
	c.leavesNothing()
}

// newBadSectorDisk returns a disk whose sector at off cannot be read after spoil, until it is written.
func newBadSectorDisk(n *Node, size, off int64) (d *sickDisk, spoil func()) {
	n.t.Helper()
	d = &sickDisk{backing: n.Disk("backing", size), trigger: map[string]string{"pread": n.Path("bad-sector")}}
	covers := fmt.Sprintf("[ $4 -le %d ] && [ $(($4+$3)) -gt %d ]", off, off)
	d.mount(n, size, "eval", fmt.Sprint("get_size=echo ", size), "flush=true",
		fmt.Sprintf("pread=if [ -e '%s' ] && %s; then echo EIO bad sector >&2; exit 1; fi; dd if='%s' bs=1M skip=$4 count=$3 iflag=skip_bytes,count_bytes status=none",
			d.trigger["pread"], covers, d.backing),
		fmt.Sprintf("pwrite=dd of='%s' bs=1M seek=$4 oflag=seek_bytes conv=notrunc status=none && if %s; then rm -f '%s'; fi", d.backing, covers, d.trigger["pread"]))
	return d, func() { d.fail("pread") }
}

// TestVerifyUnreadableSector: with two members, a sector that the primary or the secondary cannot read is reported, and
// repaired from the other member.
func TestVerifyUnreadableSector(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, bad = 2 * mib, mib + 3*verifyChunk + 512
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	sick, spoil := newBadSectorDisk(b, size, bad)
	disks := map[*Node]string{a: a.RandomDisk("disk", size), b: sick.backing}
	image := readFile(t, disks[a])
	a.CreateResource(disks[a])
	b.JoinResource(sick.path)
	for _, primary := range []*Node{a, b} {
		primary.Primary()
		l := startLoadOn(primary, "r0", image[:verifyChunk], 5*time.Millisecond)
		spoil()
		a.verify(verifyDifferent, "unproven alone, "+differentAt(bad))
		b.tells("copy-unreadable")
		a.verify(verifyEqual, "equal, repaired", "--repair")
		l.finish()
	}
	equalDisks(t, image, b, disks)
}

// TestVerifyTwoMembers: two members have no majority. Both are reported, and a repair keeps the content of the primary.
func TestVerifyTwoMembers(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := replicate(a, b, 64*mib)
	l := startLoadOn(a, "r0", image[:mib], time.Millisecond)
	b.verify(verifyEqual, "equal, equal")
	flipBit(t, disks[b], 40*mib) // in a hole of the primary
	b.verify(verifyDifferent, differentAt(40*mib)+", "+differentAt(40*mib))
	a.tells("copies-differ")
	b.verify(verifyEqual, "repaired, repaired", "--repair")
	l.finish()
	c.isFine()
	equalDisks(t, image, a, disks)
}

// TestRewindAfterRepair: a repaired member still has the wrong content in its past. snapshot warns of that, and rewind
// needs --force.
func TestRewindAfterRepair(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := replicate(a, b, 8*mib)
	b.Adm("set-retention", "r0", "1h")
	b.Adm("mark", "r0", "before")
	flipBit(t, disks[b], 5*mib)
	b.verify(verifyEqual, "repaired, repaired", "--repair")
	for _, step := range []struct {
		node *Node
		args string
		code int
	}{
		{b, "snapshot r0 old --at before", 0},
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
	flipBit(t, disks[b], 6*mib)
	b.verify(verifyDifferent, differentAt(6*mib)+", "+differentAt(6*mib))
	fillDevice(a, "r0", image, 0, 1)
	Settle(a, b)
	b.Adm("mark", "r0", "found")
	b.Adm("invalidate", "r0", "--full", "--watch")
	a.Adm("wait-cluster")
	wantSaid(a, 1, "its past before", "rewind", "r0", "--to", "found")
	equalDisks(t, image, a, disks)
	b.Adm("down", "r0")
	b.Adm("leave-resource", "r0", "--force")
	a.WaitFor("knows that hostb has left", func() bool { return a.Res("data-hostb") == "" })
	if a.Res("differed-hostb") == "" {
		t.Error("the record of the wrong past has not outlasted the membership")
	}
}

// TestVerifyWithReleasedMember: a member of a released version is named and not waited for. It skips marks in replay, in
// recovery and in its log tools, and gets the ranges of a repair.
func TestVerifyWithReleasedMember(t *testing.T) {
	testutil.Long(t)
	for _, version := range olderReleases {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			c := NewCluster(t, 3, Apart(), WithArgs(fastArgs...))
			a, b, old := c.Nodes[0], c.Nodes[1], c.Nodes[2]
			old.Bin = releasedBin(t, version)
			c.form()
			image, disks := replicateRandom(c, 4*mib)
			l := startLoadOn(a, "r0", image[:mib], time.Millisecond)
			b.verify(verifyIncomplete, "equal, equal, skipped old-release")
			flipBit(t, disks[b], 2*mib)
			flipBit(t, disks[old], 2*mib+1)
			b.verify(verifyIncomplete, "repaired, repaired, skipped old-release", "--repair", "--force") // without hostc there is no majority
			l.finish()
			Settle(a, old)
			log := filepath.Join(old.Root(), "resource-r0", strings.Split(old.Res("replay-"+old.Name), ",")[0])
			old.Adm("log-verify", log)
			if n := strings.Count(old.Adm("log-dump", log), "code(0x4d04)"); n != 3 {
				t.Errorf("the released log-dump shows %d marks, want 3", n)
			}

			// The released version recovers its own log, with a mark after the position of the disk.
			h := a.hold("echo 1 >begun; until [ -e go ]; do sleep 0.01; done", "begun")
			a.startVerify()
			a.qemuWrite(image, 7, 3*mib)
			a.Kill()
			h.end()
			a.Bin = old.Bin
			a.Start()
			a.Adm("--timeout=60", "wait-resource", "r0", "is-device")
			same(t, "the device after the downgrade", a.content("r0"), image)
			equalDisks(t, image, a, disks)
		})
	}
}
