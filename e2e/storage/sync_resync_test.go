//go:build e2e

package storage

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// compared returns how many bytes the last sync of n has compared.
func compared(n *rig.Node) int64 {
	n.T.Helper()
	same, different, _ := strings.Cut(n.Link("resource-r0/verifystatus-"+n.Name), ",")
	a, err := strconv.ParseInt(same, 10, 64)
	b, berr := strconv.ParseInt(different, 10, 64)
	if err != nil || berr != nil {
		n.T.Fatalf("verifystatus of %s: %q", n.Name, n.Link("resource-r0/verifystatus-"+n.Name))
	}
	return (a + b) * 4096
}

func putBytes(n *rig.Node, c *nbdclient.Client, image []byte, off int64, b byte, length int) {
	n.T.Helper()
	p := bytes.Repeat([]byte{b}, length)
	if _, err := c.WriteAt(p, off); err != nil {
		n.T.Fatal(err)
	}
	copy(image[off:], p)
}

// TestIncrementalSync: invalidate after a split brain, and after emergency mode, compares only what either side has
// written since, and reports how much. Control: a change by another program is found only by invalidate --full.
func TestIncrementalSync(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 48 * rig.MiB
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image := make([]byte, size)
	a.CreateResource(a.Disk("r0", size))
	a.ResyncByHand()
	ca := a.Client()
	for off := int64(0); off < size; off += 8 * rig.MiB {
		putBytes(a, ca, image, off, byte(1+off/rig.MiB), 64<<10)
	}
	b.JoinResource(b.Disk("r0", size))
	rig.TurnChecksumsOff(a, b) // they would heal the change of the control
	settle := func() {
		t.Helper()
		b.WaitFor("is consistent", func() bool { return b.View("is-consistent", "r0") == "1" })
		rig.Replicates(a, b, "r0")
	}
	settle()

	// A split brain: b becomes primary by force, and both write.
	c.Isolate(b)
	b.Adm("pause-fetch", "r0")
	b.Adm("primary", "r0", "--force")
	fork := bytes.Clone(image)
	cb := b.Client()
	putBytes(b, cb, fork, 5*rig.MiB, 0xb1, 4096)
	putBytes(b, cb, fork, 25*rig.MiB, 0xb2, 300<<10)
	putBytes(a, ca, image, 15*rig.MiB, 0xa1, 4096)
	putBytes(a, ca, image, 25*rig.MiB, 0xa2, 4096)
	for _, x := range []*nbdclient.Client{ca, cb} {
		if err := x.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		x.Close()
	}
	a.Adm("log-rotate", "r0")
	b.Adm("log-rotate", "r0")
	c.Heal()
	for _, n := range c.Nodes {
		n.WaitView("is-split-brain", "1")
	}
	a.Adm("pause-fetch", "r0")
	a.Adm("primary", "r0", "--force") // a's data is kept
	a.Adm("resume-fetch", "r0")
	b.WaitView("is-primary", "0")
	said := b.Adm("invalidate", "r0", "--yes")
	if !strings.Contains(said, "at most") || !strings.Contains(said, "only these are compared") {
		t.Errorf("invalidate does not report how much it compares:\n%s", said)
	}
	settle()
	if n := compared(b); n == 0 || n > 6*rig.MiB {
		t.Errorf("%d bytes were compared, want 1 to 6 MiB, because some 300 KiB can differ", n)
	}
	if v := b.Link("resource-r0/resync-" + b.Name); v != "" {
		t.Errorf("the link resync-%s still exists: %q", b.Name, v)
	}
	same := func(when string, equal bool) {
		t.Helper()
		rig.Replicates(a, b, "r0")
		disks := [][]byte{rig.ReadFile(t, a.Path("r0")), rig.ReadFile(t, b.Path("r0"))}
		for i, d := range disks {
			if (bytes.Equal(d[:size], image)) != (equal || i == 0) {
				t.Errorf("%s: disk of %s has the data of the device: %v, want the contrary", when, c.Nodes[i].Name, !(equal || i == 0))
			}
		}
	}
	same("after the split brain", true)

	// a is restarted during emergency mode. The writes of that time are in no log.
	a.Adm("set-emergency-limit", "r0", "100")
	a.WaitUnlogged()
	ca = a.Client()
	putBytes(a, ca, image, 37*rig.MiB, 0xe1, 8192)
	if err := ca.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	ca.Close()
	a.Stop()
	a.Start()
	a.WaitFor("serves the device", func() bool { _, err := os.Stat(a.Socket("r0")); return err == nil })
	ca = a.Client()
	a.WaitFor("is in emergency mode again", func() bool { return a.View("is-emergency", "r0") == "1" })
	putBytes(a, ca, image, 39*rig.MiB, 0xe3, 8192)
	a.Adm("set-emergency-limit", "r0", "0")
	a.WaitFor("has left emergency mode", func() bool { return a.View("is-emergency", "r0") == "0" })
	putBytes(a, ca, image, 38*rig.MiB, 0xe2, 8192)
	if err := ca.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.WaitFor("reports the gap", func() bool {
		return strings.Contains(b.Link("resource-r0/actual-"+b.Name+"/msg-err-log-not-contiguous"), "invalidate")
	})
	// Control: another program changes the disk, far from all writes to the device. On a closed disk, marsd would
	// notice that, and start a scrub.
	f, err := os.OpenFile(b.Path("r0"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("damage"), 10*rig.MiB); err != nil {
		t.Fatal(err)
	}
	f.Close()
	b.Adm("detach", "r0")
	b.WaitView("is-attach", "0")
	said = b.Adm("invalidate", "r0")
	if !strings.Contains(said, "only these are compared") {
		t.Errorf("after emergency mode invalidate does not report an incremental sync:\n%s", said)
	}
	settle()
	if n := compared(b); n == 0 || n > 6*rig.MiB {
		t.Errorf("after emergency mode %d bytes were compared, want 1 to 6 MiB", n)
	}
	same("after the emergency, with damage that is in no log", false)
	said = b.Adm("invalidate", "r0", "--full")
	if !strings.Contains(said, "all 50331648 bytes") {
		t.Errorf("invalidate --full does not report that it compares everything:\n%s", said)
	}
	settle()
	same("after --full", true)
	ca.Close()
}

// cutShort returns a primary and a secondary with equal disks, whose fetch is paused. put writes to the device with a
// FLUSH, and to image.
func cutShort(t *testing.T, size int64) (a, b *rig.Node, image []byte, put func(off int64, b byte)) {
	t.Helper()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b = c.Nodes[0], c.Nodes[1]
	image = make([]byte, size)
	a.CreateResource(a.Disk("r0", size))
	a.ResyncByHand()
	ca := a.Client()
	put = func(off int64, b byte) {
		t.Helper()
		putBytes(a, ca, image, off, b, 64<<10)
		if err := ca.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	put(3*rig.MiB, 1)
	b.JoinResource(b.Disk("r0", size))
	a.Adm("log-rotate", "r0")
	put(13*rig.MiB, 2)
	rig.Replicates(a, b, "r0")
	b.PauseFetch()
	return a, b, image, put
}

// TestLostLog: a secondary needs a log that no member has. invalidate compares only what was written since its
// position. A second invalidate without such a reason compares the whole disk, and finds a change by another program.
func TestLostLog(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 48 * rig.MiB
	a, b, image, put := cutShort(t, size)
	put(23*rig.MiB, 3)
	const lost = "log-000000002-hosta"
	a.WaitFor("has its disk in that log", func() bool { return strings.HasPrefix(a.Res("replay-"+a.Name), lost) })
	a.Adm("log-rotate", "r0")
	put(33*rig.MiB, 4)
	a.WaitFor("has written that log back to its disk", func() bool { return !strings.HasPrefix(a.Res("replay-"+a.Name), lost) })
	a.Adm("delete-file", "--force", "resource-r0/"+lost)
	a.WaitFor("has deleted the log", func() bool { _, err := os.Stat(a.Root() + "/resource-r0/" + lost); return err != nil })
	f, err := os.OpenFile(b.Path("r0"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("by other means"), 43*rig.MiB); err != nil {
		t.Fatal(err)
	}
	f.Close()
	b.Adm("resume-fetch", "r0")
	b.WaitFor("reports the missing log", func() bool { return strings.HasPrefix(b.View("diskstate", "r0"), "MissingLog") })

	for _, x := range []struct {
		said  string
		most  int64
		equal bool
	}{{"only these are compared", 24 * rig.MiB, false}, {"all 50331648 bytes", size, true}} {
		if said := b.Adm("invalidate", "r0"); !strings.Contains(said, x.said) {
			t.Errorf("invalidate does not report %q:\n%s", x.said, said)
		}
		b.WaitView("is-consistent", "1")
		rig.Replicates(a, b, "r0")
		b.WaitFor("fetches again, so that no log is missing", func() bool { return b.Res("actual-"+b.Name+"/is-copying") == "1" })
		if n := compared(b); n == 0 || n > x.most {
			t.Errorf("%d bytes were compared, want 1 to %d", n, x.most)
		}
		want := bytes.Clone(image)
		if !x.equal {
			copy(want[43*rig.MiB:], "by other means")
		}
		if !bytes.Equal(rig.ReadFile(t, b.Path("r0"))[:size], want) {
			t.Errorf("%q: unexpected content on the disk of %s", x.said, b.Name)
		}
	}
}

// TestDamageAtTheSource: a secondary cannot replay past damage in the log of the primary. The primary begins a new log,
// so that invalidate is the only command that it takes.
func TestDamageAtTheSource(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 48 * rig.MiB
	a, b, image, put := cutShort(t, size)
	list := rig.LogFiles(a, "")
	damaged := list[len(list)-1]
	at := int64(len(rig.ReadFile(t, damaged))) + 5000
	put(23*rig.MiB, 3)
	put(33*rig.MiB, 4)
	a.WaitView("writeback-rest", "0") // the rest of the data is on the disk of a, not only in the log
	f, err := os.OpenFile(damaged, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("damage"), at); err != nil {
		t.Fatal(err)
	}
	f.Close()
	b.Adm("resume-fetch", "r0")
	operator.Tells(b, "copy-outdated")
	if said := b.Adm("invalidate", "r0"); !strings.Contains(said, "only these are compared") {
		t.Errorf("invalidate compares more than the changed blocks:\n%s", said)
	}
	b.WaitView("is-consistent", "1")
	rig.Replicates(a, b, "r0")
	if !bytes.Equal(rig.ReadFile(t, b.Path("r0"))[:size], image) {
		t.Error("the disk of the secondary differs from the device")
	}
}
