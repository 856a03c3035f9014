package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"mars/cluster/model/diskstate"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// These tests run in real time, because they use the sockets of the volumes.

const walSize = 2 * mib

func filled(b byte, n int) []byte { return bytes.Repeat([]byte{b}, n) }

func (n *testNode) layout() volume.Layout {
	l, _ := volume.Parse(n.get(d0 + "size"))
	return l
}

// giveDisk creates a disk for a volume that begins at an address.
func (n *testNode) giveDisk(name string, start int64, fill byte, equal bool) {
	n.t.Helper()
	if err := os.WriteFile(n.disk+"."+name, filled(fill, walSize), 0o600); err != nil {
		n.t.Fatal(err)
	}
	n.put(schema.VolumeDisk.Of("r0", n.name, name).To(schema.DiskOfVolume{Start: start, Equal: equal, Path: n.disk + "." + name}))
}

// orderLayout makes the primary change its volumes, and waits until it has published that.
func (n *testNode) orderLayout(l volume.Layout) {
	n.t.Helper()
	n.put(schema.WantedLayout.Of("r0", n.name).To(l))
	n.await("has published "+l.String(), func() bool { return n.layout().Same(l) })
}

// addVolume adds a volume that is filled with W.
func (n *testNode) addVolume(name string) {
	n.t.Helper()
	n.giveDisk(name, n.layout().Size(), 'W', true)
	n.orderLayout(n.layout().Grow(name, walSize))
}

func (n *testNode) openVolume(name string) *nbdclient.Client {
	n.t.Helper()
	link := schema.Volume.Of("r0", n.name, name)
	n.await("exports "+name, func() bool { return link.Parse(n.get(link.Path)).V.Socket != "" })
	c, err := n.dial(context.Background(), "r0."+name)
	if err != nil {
		n.t.Fatal(err)
	}
	return c
}

// awaitOnDisk waits until the disk with a suffix has p at an offset.
func (n *testNode) awaitOnDisk(suffix string, off int, p []byte) {
	n.t.Helper()
	n.await(fmt.Sprintf("disk%s has %q at %d", suffix, p[0], off), func() bool {
		b, _ := os.ReadFile(n.disk + suffix)
		return len(b) >= off+len(p) && bytes.Equal(b[off:][:len(p)], p)
	})
}

func (n *testNode) awaitMessage(key, text string) {
	n.t.Helper()
	n.await("reports "+text, func() bool { return strings.Contains(n.get(d0+"actual-"+n.name+"/msg-"+key), text) })
}

// awaitComplete waits until a member is consistent in all volumes.
func (n *testNode) awaitComplete(l volume.Layout) {
	n.t.Helper()
	n.await("has all of "+l.String(), func() bool {
		s := n.node.tree.Snapshot()
		return diskstate.Layout(s, "r0", n.name).Same(l) && diskstate.ConsistentSize(s, "r0", n.name) == l.Size()
	})
}

// membersWithWAL returns a primary and a secondary that both have the volume wal.
func membersWithWAL(t *testing.T) (a, b *testNode) {
	a, b = members(t, "r0")
	a.addVolume("wal")
	b.giveDisk("wal", size, 'b', false)
	b.awaitComplete(a.layout())
	return a, b
}

// startAfterFailover starts a former primary, which waits for the links of its successor however busy the machine is.
// With the usual short wait it can become primary again, and the history splits.
func (n *testNode) startAfterFailover() {
	n.t.Helper()
	n.cfg.FirstContact, n.cfg.AliveWindow = deadline/2, 2*deadline
	n.start()
}

// awaitSplitBrain waits until a former primary has attached its disk and reports a split brain. While the attach runs,
// is-attached is still 0, which invalidate would take for the end of a detach.
func (n *testNode) awaitSplitBrain() {
	n.t.Helper()
	n.await("reports the split brain", func() bool {
		return n.get(d0+"actual-"+n.name+"/is-attached") == "1" &&
			strings.Contains(n.get(d0+"actual-"+n.name+"/msg-err-splitbrain-detected"), "decide")
	})
}

func expectRead(t *testing.T, c *nbdclient.Client, off int64, want []byte) {
	t.Helper()
	got := make([]byte, len(want))
	if err := c.Read(context.Background(), got, off); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("read at %d: %q...%q, %v; want %q", off, got[0], got[len(got)-1], err, want[0])
	}
}

func TestVolumeIsAddedInUse(t *testing.T) {
	t.Parallel()
	a, b := members(t, "r0")
	data := a.device("r0")
	before := b.node.workers.Get("r0").Engine().Counters()
	a.addVolume("wal")
	wal := a.openVolume("wal")
	if wal.Size() != walSize || a.get(d0+"actual-a/device-size") != fmt.Sprint(size) {
		t.Errorf("wal has %d bytes, the first volume %s", wal.Size(), a.get(d0+"actual-a/device-size"))
	}
	write(t, wal, 4096, filled('1', 4096))
	write(t, data, 0, filled('2', 4096))
	b.awaitOnDisk("", 0, filled('2', 4096)) // replay goes on without the volume

	b.put(schema.VolumeDisk.Of("r0", "b", "wal").To(schema.DiskOfVolume{Start: size, Path: b.disk + ".missing"}))
	b.awaitMessage("wrn-volume-disk", "disk.missing")
	b.giveDisk("wal", size, 'b', false)
	b.awaitComplete(a.layout())
	b.awaitOnDisk(".wal", 0, append(append(filled('W', 4096), filled('1', 4096)...), filled('W', walSize-8192)...))
	if c := b.node.workers.Get("r0").Engine().Counters(); c.SyncSame+c.SyncDifferent-before.SyncSame-before.SyncDifferent != walSize {
		t.Errorf("more than the volume was compared: %+v, before %+v", c, before)
	}

	data.Close()
	a.put(d0+"primary", "b")
	a.awaitMessage(plan.ReasonPrimary, "1 open connection") // wal keeps the primary role here
	write(t, wal, 0, filled('3', 4096))
	wal.Close()
	wal = b.openVolume("wal")
	defer wal.Close()
	expectRead(t, wal, 0, filled('3', 4096))
}

func TestEqualVolumeIsNotCopied(t *testing.T) {
	t.Parallel()
	a, b := members(t, "r0")
	b.giveDisk("wal", size, 'b', true)
	a.addVolume("wal")
	b.awaitComplete(a.layout())
	b.awaitOnDisk(".wal", 0, filled('b', walSize))
}

// The first volume grows after wal was added, so it gets a second segment.
func TestVolumeGrows(t *testing.T) {
	t.Parallel()
	a, b := membersWithWAL(t)
	for _, n := range []*testNode{a, b} {
		f, err := os.OpenFile(n.disk, os.O_WRONLY|os.O_APPEND, 0)
		if err == nil {
			_, err = f.Write(filled('x', mib))
			f.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	grown := a.layout().Grow(volume.First, size+mib)
	a.put(schema.GrowToLayout.Of("r0").To(grown))
	a.awaitLink(d0+"actual-a/device-size", fmt.Sprint(size+mib))
	data := a.device("r0")
	defer data.Close()
	write(t, data, size-4096, filled('1', 8192))
	want := append(filled('1', 8192), filled(0, mib-4096)...)
	expectRead(t, data, size-4096, want)
	b.awaitComplete(grown)
	for _, n := range []*testNode{a, b} {
		n.awaitOnDisk("", size-4096, want)
		n.awaitOnDisk(".wal", 0, filled('W', walSize))
	}
}

func TestFailoverWithoutVolume(t *testing.T) {
	t.Parallel()
	a, b := members(t, "r0")
	a.addVolume("wal")
	wal, data := a.openVolume("wal"), a.device("r0")
	write(t, wal, 0, filled('1', 4096))
	write(t, data, 0, filled('2', 4096))
	b.awaitOnDisk("", 0, filled('2', 4096))
	wal.Close()
	data.Close()
	a.stop()
	b.put(d0+"primary", "b")
	b.awaitMessage(plan.ReasonInconsistent, "no copy of wal")
	b.force()
	data = b.device("r0")
	defer data.Close()
	expectRead(t, data, 0, filled('2', 4096))
	without := volume.Plain(size).Pad(size + walSize)
	b.await("has removed wal", func() bool { return b.layout().Same(without) })

	a.startAfterFailover()
	write(t, data, 0, filled('3', 4096))
	a.awaitOnDisk("", 0, filled('3', 4096))
	a.awaitComplete(without)
	a.awaitOnDisk(".wal", 0, filled('1', 4096))
	noSplit(t, a, b)
}

// failOverUnaware returns a stopped member that has added wal, and a member that is promoted without knowing of wal.
func failOverUnaware(t *testing.T) (a, b *testNode) {
	a, b = members(t, "r0")
	b.stop()
	a.addVolume("wal")
	a.stop()
	b.force()
	b.start()
	b.consentToStart()
	return a, b
}

// b is promoted without knowing that a has added a volume.
func TestPrimaryOverrulesUnknownVolume(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := failOverUnaware(t)
	data := b.device("r0")
	defer data.Close()
	a.startAfterFailover()
	b.awaitComplete(volume.Plain(size).Pad(size + walSize))
	a.await("knows that wal is gone", func() bool { return a.layout().SizeOf("wal") == 0 })
	write(t, data, 0, filled('1', 4096))
	expectRead(t, data, 0, filled('1', 4096))
}

func TestRemovalWaitsForClientsAndReplay(t *testing.T) {
	t.Parallel()
	a, b := membersWithWAL(t)
	b.put(d0+"todo-b/allow-replay", "0")
	b.awaitLink(d0+"actual-b/is-replaying", "0")
	wal, with, without := a.openVolume("wal"), a.layout(), a.layout().Remove("wal")
	a.put(schema.WantedLayout.Of("r0", "a").To(without))
	a.awaitMessage(plan.ReasonResize, "r0.wal")
	write(t, wal, 0, filled('1', 4096))
	wal.Close()
	b.await("knows of the removal", func() bool { return b.layout().Same(without) })
	b.stop()
	b.start()
	b.awaitLink(d0+"actual-b/is-attached", "1")
	b.awaitComplete(with)

	b.put(d0+"todo-b/allow-replay", "1")
	b.awaitComplete(without)
	for _, n := range []*testNode{a, b} {
		n.awaitLink(schema.Volume.Of("r0", n.name, "wal").Path, "")
		n.awaitOnDisk(".wal", 0, filled('1', 4096)) // the last write before the removal
	}
	a.addVolume("wal") // its disk is free, and the old link of b does not apply
	b.await("lacks the new wal", func() bool { return len(diskstate.Lacks(b.node.tree.Snapshot(), "r0", "b")) == 1 })
	b.awaitLink(schema.Volume.Of("r0", "b", "wal").Path, "{}")
}

// a has a volume that b never hears of. b adds one of the same name and size, and withdraws the disk of a, as marsadm does.
// Each log has a layout record that the other lacks, so this is a split brain.
func TestVolumeIsAddedOnTwoPrimaries(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := failOverUnaware(t)
	b.device("r0").Close()
	b.edit(func(tr *symlinktree.Tree) error { return tr.Delete(schema.VolumeDisk.Of("r0", "a", "wal").Path) })
	b.giveDisk("wal", size, 'V', true)
	b.orderLayout(b.layout().Grow("wal", walSize))
	a.startAfterFailover()
	a.awaitLink(d0+"syncstatus-a", fmt.Sprint(size))
	a.awaitLink(schema.Volume.Of("r0", "a", "wal").Path, "{}")
	a.awaitSplitBrain()
	a.giveDisk("wal", size, 'a', false)
	a.invalidate("r0", "b")
	a.awaitComplete(b.layout())
	a.awaitOnDisk(".wal", 0, filled('V', walSize))
}

// A crash has interrupted add-volume after its first link. The part that the device gets later still has to be zeroed.
func TestInterruptedAdditionIsUndone(t *testing.T) {
	t.Parallel()
	a, _ := members(t, "r0")
	a.stop()
	a.put(d0+"syncstatus-a", fmt.Sprint(size+walSize))
	a.edit(func(tr *symlinktree.Tree) error { return tr.Delete(schema.WantedLayout.Of("r0", "a").Path) })
	a.start()
	a.awaitLink(d0+"syncstatus-a", fmt.Sprint(size))
}

// Each volume has an identity: a member does not use another disk in its place.
func TestExchangedVolumeDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := membersWithWAL(t)
	wal, data := a.openVolume("wal"), a.device("r0")
	write(t, wal, 0, filled('1', 4096))
	b.awaitOnDisk(".wal", 0, filled('1', 4096))
	for i := range 16 { // many more cycles in the first volume
		p := filled(byte('a'+i), 256<<10)
		write(t, data, int64(i*len(p)), p)
		b.awaitOnDisk("", i*len(p), p)
	}
	wal.Close()
	data.Close()
	b.stop()
	if err := os.WriteFile(b.disk+".wal", filled('x', walSize), 0o600); err != nil {
		t.Fatal(err)
	}
	b.start()
	b.await("does not use the disks", func() bool { return b.get(d0+"actual-b/disk-differs") != "" })
}
