package cluster

import (
	"context"
	"os"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// dialExport connects to the export with a name, such as r0.wal@s.
func (n *testNode) dialExport(name string) (c *nbdclient.Client) {
	n.t.Helper()
	n.await("exports "+name, func() bool { c, _ = n.dial(context.Background(), name); return c != nil })
	n.t.Cleanup(func() { c.Close() })
	return c
}

// writeBlocks fills the first block of each export, and returns the position after that.
func (n *testNode) writeBlocks(fill byte, names ...string) logfile.Position {
	n.t.Helper()
	for _, name := range names {
		c := n.dialExport(name)
		write(n.t, c, 0, pattern(fill))
		flush(n.t, c)
		c.Close()
	}
	n.awaitLink(d0+"actual-"+n.name+"/open-count", "0")
	return n.logEnd()
}

func (n *testNode) snapshotVolume(key string) schema.SnapshotVolumeState {
	link := schema.SnapshotVolume.Of("r0", n.name, key)
	return link.Parse(n.get(link.Path)).V
}

// A snapshot has the volumes that existed when it was taken. Each keeps its client over a reload, and loses it when the
// volume is removed.
func TestSnapshotOfVolumes(t *testing.T) {
	t.Parallel()
	a, b := members(t, "r0")
	b.order("take,old,ro", "taken,")
	a.addVolume("wal")
	b.giveDisk("wal", size, 'b', false)
	b.awaitComplete(a.layout())
	a.writeBlocks('1', "r0", "r0.wal")
	b.awaitOnDisk(".wal", 0, pattern('1'))
	b.order("take,s,rw", "taken,")
	a.writeBlocks('2', "r0", "r0.wal")
	b.awaitOnDisk(".wal", 0, pattern('2'))

	wal := b.dialExport("r0.wal@s")
	write(t, wal, 4096, pattern('w'))
	if s, v := b.snapshotOf("b", "s"), b.snapshotVolume("s@wal"); s.Size != size || v.Size != walSize || wal.Size() != walSize || !strings.Contains(v.Socket, "r0.wal@s") {
		t.Errorf("the links have %+v and %+v, the export has %d bytes", s, v, wal.Size())
	}
	if s, v := b.snapshotOf("b", "old"), b.snapshotVolume("old@wal"); s.Ended != "" || v.Size != 0 {
		t.Errorf("the snapshot from before wal is %+v, with %+v", s, v)
	}
	b.order("delete,s,ro", "in-use,r0.wal@s: 1 NBD connection")
	data := b.dialExport("r0@s")
	b.reloadMarsd()
	wantBlock(t, wal, 0, '1')
	wantBlock(t, wal, 4096, 'w')
	wantBlock(t, data, 0, '1')
	wantBlock(t, data, 4096, 'A')
	wantBlock(t, b.dialExport("r0@old"), 0, 'A')

	a.orderLayout(a.layout().Remove("wal"))
	b.await("has no link of the volume", func() bool { return b.snapshotVolume("s@wal").Size == 0 })
	if err := wal.Read(t.Context(), make([]byte, 4096), 0); err == nil {
		t.Error("a client reads a removed volume")
	}
	a.addVolume("wal") // another volume with that name
	b.giveDisk("wal", size+walSize, 'b', false)
	b.awaitComplete(a.layout())
	wantBlock(t, data, 0, '1')
	if left := mustGlob(t, b.cfg.NBDDir+"/r0.wal@*"); len(left) > 0 {
		t.Errorf("older snapshots export the new volume: %v", left)
	}
}

// Each volume of a snapshot has a kernel device that outlives marsd. One that is in use keeps all of them.
func TestSnapshotKernelDevicesOfVolumes(t *testing.T) {
	t.Parallel()
	a, k := newKernelNode(t)
	a.addVolume("wal")
	a.await("has the device of wal", func() bool { return k.name("r0.wal") != "" })
	a.order("take,s,rw", "taken,")
	index := int(k.name("r0.wal@s")[len("/dev/nbd")] - '0')
	device := func() *fakeDevice { k.mu.Lock(); defer k.mu.Unlock(); return k.devices[index] }
	first := device()
	k.mount(index)
	a.order("delete,s,ro", "in-use,r0.wal@s: mounted on /srv")
	a.await("has the first device", func() bool { return k.name("r0@s") != "" })
	a.stop()
	done := make(chan error, 1)
	go func() { done <- k.write(index, 4096, pattern('1')) }()
	a.start()
	awaitWrite(t, done)
	wal := a.dialExport("r0.wal@s")
	wantBlock(t, wal, 0, 'W')
	wantBlock(t, wal, 4096, '1')
	a.await("publishes the device", func() bool { return a.snapshotVolume("s@wal").Device == k.dir+"/r0.wal@s" })
	if device() != first {
		t.Error("the device has not survived the restart")
	}
	a.order("force-delete,s,ro", "deleted,r0.wal@s: mounted on /srv")
	if k.name("r0@s")+k.name("r0.wal@s") != "" || a.snapshotVolume("s@wal").Size != 0 {
		t.Error("a device or a link of the deleted snapshot is left")
	}
}

// A scrub skips a member that lacks a volume, and keeps its snapshots. It finds and repairs a difference in a further
// volume, and none in a removed one.
func TestVerifyVolumes(t *testing.T) {
	t.Parallel()
	a, b := members(t, "r0")
	b.order("take,s,ro", "taken,")
	a.addVolume("wal")
	b.await("lacks wal", func() bool { return b.get(schema.Volume.Of("r0", "b", "wal").Path) != "" })
	token := a.orderVerify(schema.VerifyCompare)
	a.awaitOutcomes(token, "a unproven alone, b skipped inconsistent")
	if got := a.verdicts()["b"].Detail; got != "it has no copy of r0.wal" {
		t.Errorf("the detail is %q", got)
	}
	b.giveDisk("wal", size, 'b', false)
	b.awaitComplete(a.layout())
	wantBlock(t, b.dialSnapshot("s"), 0, 'A')

	turnChecksumsOff(a, b)
	damage := func() {
		f, err := os.OpenFile(b.disk+".wal", os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt([]byte{'x'}, mib)
			f.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	damage()
	a.awaitOutcomes(a.orderVerify(schema.VerifyCompare), "a different tie, b different tie")
	if spans := a.verdicts()["b"].Defect.Spans; len(spans) != 1 || spans[0].Off != size+mib {
		t.Errorf("the difference is at %v", spans)
	}
	a.awaitOutcomes(a.orderVerify(schema.VerifyForce), "a repaired, b repaired")
	b.awaitOnDisk(".wal", 0, filled('W', walSize))
	damage()
	a.orderLayout(a.layout().Remove("wal"))
	a.awaitOutcomes(a.orderVerify(schema.VerifyCompare), "a equal, b equal")
}

// The primary removes a volume that the secondary has read already, and that it has not reached itself.
func TestVerifyDuringRemoval(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := membersWithWAL(t)
	a.node.workers.SetVerifyRate(1)
	token := a.orderVerify(schema.VerifyCompare)
	state := func(n *testNode) schema.ScanState {
		return schema.VerifyScanning.Of("r0", n.name).Get(a.node.tree).State
	}
	a.await("reads, and b is done", func() bool { return state(a) == schema.ScanReads && state(b) == schema.ScanDone })
	a.orderLayout(a.layout().Remove("wal"))
	a.node.workers.SetVerifyRate(0)
	a.awaitOutcomes(token, "a equal, b equal")
}

// The recovery window lasts over the addition, the growth and the removal of volumes. A rollback restores the volumes
// of its point in time.
func TestPITROfVolumes(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := members(t, "r0")
	b.retain()
	a.await("knows the timeline", func() bool { return a.get(schema.Retained.Of("r0", "b").Path) != "" })
	rewind := func(at logfile.Position, data, wal byte) {
		t.Helper()
		a.job(rewindTo(at), "done,")
		for name, fill := range map[string]byte{"r0": data, "r0.wal": wal} {
			c := a.dialExport(name)
			wantBlock(t, c, 0, fill)
			c.Close()
			b.awaitOnDisk(strings.TrimPrefix(name, "r0"), 0, pattern(fill))
		}
	}
	alone := a.writeBlocks('1', "r0")
	b.awaitRecoveryWindow(a.writeBlocks('2', "r0"))
	for _, name := range []string{"wal", "tmp"} {
		start := a.layout().Size()
		a.addVolume(name)
		b.giveDisk(name, start, 'b', false)
		b.awaitComplete(a.layout())
	}
	b.await("has a new range", func() bool {
		points := b.pitr().Timeline().Points
		return b.pitr().Timeline().Growing() && points[len(points)-1].Size == a.layout().Size()
	})
	three, ranges := a.writeBlocks('3', "r0", "r0.wal", "r0.tmp"), len(b.pitr().Timeline().Ranges())

	for _, n := range []*testNode{a, b} {
		if err := os.Truncate(n.disk+".wal", 2*walSize); err != nil {
			t.Fatal(err)
		}
	}
	grown := a.layout().Grow("wal", 2*walSize)
	a.put(schema.GrowToLayout.Of("r0").To(grown))
	a.awaitComplete(grown)
	b.awaitComplete(grown)
	a.await("has published the growth", func() bool { return a.layout().Same(grown) })
	wal := a.dialExport("r0.wal")
	write(t, wal, walSize, pattern('g'))
	wal.Close()
	a.writeBlocks('4', "r0", "r0.wal", "r0.tmp")
	a.orderLayout(grown.Remove("tmp"))
	last := a.writeBlocks('5', "r0", "r0.wal")
	b.awaitRecoveryWindow(last)
	if got := b.pitr().Timeline().Ranges(); len(got) != ranges {
		t.Errorf("growth or removal has made a gap: %+v", got)
	}

	b.order("take,s,ro,at="+three.String(), "taken,")
	if old := b.dialExport("r0.wal@s"); old.Size() != walSize || b.snapshotVolume("s@tmp").Size != 0 {
		t.Errorf("wal had %d bytes; the removed volume is %+v", old.Size(), b.snapshotVolume("s@tmp"))
	} else {
		wantBlock(t, old, 0, '3')
	}
	rewind(three, '3', '3')
	b.awaitOnDisk(".wal", walSize, pattern('g'))
	rewind(last, '5', '5')
	rewind(alone, '1', '5')
	b.awaitOnDisk(".tmp", 0, pattern('4'))
}
