package cluster

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"mars/cluster/model/job"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// oldData is an offset that no test in this file writes, so no log knows its content.
const oldData = 5 << 20

// agree verifies equal copies, and waits until all members remember the digests.
func (v verified) agree(want string) {
	v.t.Helper()
	v.nodes[0].verify(schema.VerifyCompare, want)
	for _, n := range v.nodes {
		n.await("has adopted its scan", func() bool { return !isRegular(n.node.workers.Get("r0").Path(schema.ScannedFile)) })
	}
}

// whileDetached closes the disk of n, calls change, and opens the disk again.
func (n *testNode) whileDetached(change func()) {
	n.put(schema.Attach.Of("r0", n.name).To(false))
	n.awaitLink(schema.IsAttached.Of("r0", n.name).Path, "0")
	change()
	n.put(schema.Attach.Of("r0", n.name).To(true))
	n.awaitLink(schema.IsAttached.Of("r0", n.name).Path, "1")
}

// syncAgain lets n copy all of the primary.
func (v verified) syncAgain(n *testNode) {
	cursor := schema.SyncStatus.Of("r0", n.name)
	n.whileDetached(func() {
		n.put(cursor.To(0))
		v.nodes[0].awaitLink(cursor.To(0))
	})
	v.nodes[0].awaitLink(cursor.To(size))
	n.await("is settled", func() bool { return settled(v.nodes[0], n, "r0") })
}

func (n *testNode) hasChanged() bool {
	return verifystate.Changed(n.node.tree, "r0", n.name).Kind != ""
}

// undoRepair writes the only sector that the last repair has kept of a member.
func (v verified) undoRepair(member string) {
	a := v.nodes[0]
	a.job(a.restoreKept(member), `done,"1 of 1 kept sectors`)
}

// Two copies know the right one, also after writes, another log and a restart. A write voids the digest of its chunk.
func TestDigestChoosesOfTwo(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		v.agree("a equal, b equal")
		v.writeBlock(0, 'X')
		for _, n := range v.nodes {
			n.stop()
			n.start()
		}
		v.writeBlock(0, 'Y')
		a.flip(oldData)
		a.verify(schema.VerifyCompare, "a different changed, b equal")
		a.verify(schema.VerifyRepair, "a repaired, b equal")
		v.wantByte(oldData, 'A')
		if a.hasChanged() {
			t.Error("the repaired copy counts as changed")
		}
		v.writeBlock(0, 'Z')
		b.flip(8192)
		a.verify(schema.VerifyCompare, "a different tie, b different tie")
	})
}

// A digest wins against a majority, and a forced repair against a digest. Both can be undone.
func TestDigestAgainstMajority(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b", "c")
		a, c := v.nodes[0], v.nodes[2]
		v.agree("a equal, b equal, c equal")
		a.flip(oldData)
		c.flip(oldData)
		a.verify(schema.VerifyRepair, "a repaired, b equal, c repaired")
		v.wantByte(oldData, 'A')
		v.undoRepair("c")
		v.wantByte(oldData, 'A'^1)

		a.flip(oldData + mib)
		a.verify(schema.VerifyForce, "a repaired, b equal, c equal")
		v.wantByte(oldData+mib, 'A'^1)
		v.undoRepair("b")
		v.wantByte(oldData+mib, 'A')
	})
}

func TestUndoOfMajority(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b", "c")
		a := v.nodes[0]
		a.flip(oldData)
		a.verify(schema.VerifyRepair, "a repaired, b equal, c equal")
		if undo := schema.RepairUndoable.Of("r0", "a").Get(a.node.tree); !slices.Equal(undo.Members, []string{"a"}) || undo.Partial != "" {
			t.Errorf("the repair has kept %+v", undo)
		}
		for i, member := range []string{"c", "a"} {
			v.undoRepair(member)
			v.wantByte(oldData, 'A'^byte(i))
		}
	})
}

// A repair by a majority goes on if it cannot keep anything.
func TestRepairWithoutUndo(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, slowly, "a", "b", "c")
		a := v.nodes[0]
		a.flip(oldData)
		token := a.orderVerify(schema.VerifyRepair)
		obstacle := a.cfg.Root + "/" + schema.RepairFile.Of("r0", "a", token.String()).Path
		if err := os.MkdirAll(obstacle, 0o700); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = os.Remove(obstacle) }()
		a.awaitOutcomes(token, "a repaired, b equal, c equal")
		if undo := schema.RepairUndoable.Of("r0", "a").Get(a.node.tree); undo.Members != nil || undo.Partial == "" {
			t.Errorf("the repair reports %+v", undo)
		}
	})
}

// The only copy reports its corruption until a forced repair accepts it.
func TestDigestOfSingleCopy(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a")
		a := v.nodes[0]
		v.agree("a unproven alone")
		a.flip(oldData)
		for i, mode := range []schema.VerifyMode{schema.VerifyCompare, schema.VerifyRepair, schema.VerifyCompare, schema.VerifyForce, schema.VerifyCompare} {
			a.verify(mode, "a unproven alone")
			warns := schema.VerifyAgreed.Of("r0").Get(a.node.tree).Unmatched != nil
			if a.hasChanged() != (i < 3) || warns != (i < 4) {
				t.Errorf("after verify %d the copy counts as changed: %v, and the command warns: %v", i, a.hasChanged(), warns)
			}
		}
	})
}

// After an offline fsck the other member does not win, although it has the remembered content.
func TestEditedPrimaryIsNotReverted(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b")
		a := v.nodes[0]
		v.agree("a equal, b equal")
		samples := a.node.workers.Get("r0").Path(schema.SamplesFile) // by chance they could refuse the disk
		a.stop()
		if err := os.RemoveAll(samples); err != nil {
			t.Fatal(err)
		}
		a.flip(1024) // the superblock
		a.flip(oldData)
		a.start()
		a.awaitEdit("a", verifystate.EditFound)
		v.writeBlock(mib, 'X')
		a.verify(schema.VerifyRepair, undecided)
		a.verify(schema.VerifyForce, "a repaired, b repaired")
		v.wantByte(oldData, 'A'^1)
	})
}

// A sync gets a corrupted chunk from another member, unless invalidate --full has ordered it.
func TestSyncChecksSource(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b", "c")
		a, c := v.nodes[0], v.nodes[2]
		v.agree("a equal, b equal, c equal")
		a.flip(oldData)
		c.flip(oldData)
		v.syncAgain(c)
		if c.byteAt(oldData) != 'A' || !a.hasChanged() {
			t.Error("the sync has copied the flipped bit, or has not reported it")
		}
		a.put(schema.CopyAsIs.Of("r0", "c").To(true))
		v.syncAgain(c)
		if c.byteAt(oldData) == 'A' || a.hasChanged() {
			t.Error("the digest has overruled invalidate --full")
		}
	})
}

// A new copy votes with its source, so the log decides against both. Without a log they still win against the primary.
func TestNewCopyVotesWithSource(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b", "c")
		a, b, c := v.nodes[0], v.nodes[1], v.nodes[2]
		v.writeBlock(0, 'X')
		a.flip(0)
		c.put(schema.SkipCheck.Of("r0", "c").To(schema.FirstLog{Seq: 1})) // as invalidate does
		v.syncAgain(c)
		b.flip(oldData)
		b.handOver().Close()
		b.verify(schema.VerifyCompare, "a equal, b different outnumbered, c equal")
		pointInTime := b.logEnd()
		checkRecoveryWindow := func() error { return verifystate.CheckRecoveryWindow(b.node.tree.Snapshot(), "r0", "a", pointInTime) }
		if err := checkRecoveryWindow(); err != nil {
			t.Errorf("a backup of most copies is refused: %v", err)
		}
		b.verify(schema.VerifyRepair, "a repaired, b repaired, c repaired")
		v.awaitSameDisks(b)
		if b.byteAt(0) != 'X' || b.byteAt(oldData) != 'A' {
			t.Error("a flipped bit has won")
		}
		if checkRecoveryWindow() == nil {
			t.Error("a rewind would take the flipped bit from the past of a")
		}
	})
}

func TestBackupChecksSource(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := archived{verified: newVerified(t, nil, "a", "b"), target: t.TempDir()}
		x.writer = x.nodes[1]
		x.agree("a equal, b equal")
		x.writeBlock(4096, 1)
		x.writer.flip(oldData)
		x.order(job.ArchiveOrder{Action: job.ArchiveBackUp, Target: x.target}, "done")
		if !x.has(x.nodes[0].logEnd(), 1) || !x.writer.hasChanged() {
			t.Error("the backup is missing, or has not reported the flipped bit")
		}
	})
}

// A clone gets a corrupted chunk from another member. It keeps the older content of its snapshot, and the writes to that.
func TestCloneChecksSource(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVerified(t, nil, "a", "b")
		a := v.nodes[0]
		snap, err := a.node.workers.Get("r0").Engine().TakeSnapshot(t.Context(), snapshot.Spec{Name: "s", Writable: true})
		if err == nil {
			err = snap.WriteAt(pattern('W'), mib)
		}
		if err != nil {
			t.Fatal(err)
		}
		v.writeBlock(0, 'X')
		v.agree("a equal, b equal")
		a.flip(oldData)

		a.disk += "-clone"
		a.makeDisk('C')
		a.create("clone")
		a.device("clone").Close()
		a.put(schema.Incomplete.Of("clone").To(schema.CloneOrder{Source: "r0", Snapshot: "s", Token: "T"}))
		a.newJob("clone").await(job.Fill.Request(job.FillArgs{Order: "T"}).String(), "done,")
		want := bytes.Repeat([]byte{'A'}, size)
		copy(want[mib:], pattern('W'))
		if a.diskSum() != digestOf(want) {
			t.Error("the clone does not have the right content of the snapshot")
		}
	})
}

// scrubSumsMutants are the negative control of the tests above, and of TestSingleFaults.
var scrubSumsMutants = mutants.Group{
	LongForms: true,
	Needs:     func(t *testing.T) { testutil.Soak(t) },
	Mutants: []mutants.Mutant{
		{Name: "digests decide when they cannot", Run: "^TestSingleFaults$",
			In: "scrub.env.compare", Old: "if e.digestsDecide(", New: "if !e.digestsDecide("},
		{Name: "an offline edit is reverted", Run: "^TestEditedPrimaryIsNotReverted$",
			In: "scrub.env.digestsDecide", Old: " && !e.cfg.ScrubSums.Edited()", New: ""},
		{Name: "an edited image goes unnoticed", Run: "^TestEditedImageWins$",
			In: "scrubsums.Store.findGap", Old: ", l.imagesEdited():", New: ":"},
		{Name: "a backup does not check its source", Run: "^TestBackupChecksSource$",
			In: "archiver.writer.readPart", Old: "w.cfg.ScrubSums.CheckSnapshot(ctx, snap, w.noteWrong)", New: "snap"},
		{Name: "a clone does not check its source", Run: "^TestCloneChecksSource$",
			In: "snapshot.SharesDisk", Old: "shared := false", New: "shared := true"},
	},
}
