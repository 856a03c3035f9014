package cluster

import (
	"os"
	"slices"
	"testing"

	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
)

// oldData is an offset that no test in this file writes, so no log knows its content.
const oldData = 5 << 20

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

// undoRepair writes the only sector that the last repair has kept of a member.
func (v verified) undoRepair(member string) {
	a := v.nodes[0]
	a.job(a.restoreKept(member), `done,"1 of 1 kept sectors`)
}

func TestUndoOfForcedRepair(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b", "c")
		a := v.nodes[0]
		a.flip(oldData)
		a.verify(schema.VerifyForce, "a repaired, b equal, c equal")
		v.wantByte(oldData, 'A'^1)
		v.undoRepair("b")
		v.wantByte(oldData, 'A')
	})
}

// A scheduled scrub repairs by a majority of proven copies. It leaves a copy alone that only unproven ones outnumber.
func TestScheduledRepair(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b", "c")
		a, b := v.nodes[0], v.nodes[1]
		b.flip(oldData)
		a.verify(schema.VerifyScheduled, "a equal, b different outnumbered not-repaired, c equal")
		if b.byteAt(oldData) == 'A' {
			t.Error("copies of one source have outvoted an older copy")
		}
		a.verify(schema.VerifyRepair, "a equal, b repaired, c equal")
		b.flip(oldData)
		a.verify(schema.VerifyScheduled, "a equal, b repaired, c equal")
		v.wantByte(oldData, 'A')
	})
}

// Copies that fake-sync has declared equal can come from one wrong image, so they do not outvote the primary.
func TestFakedCopiesShareVote(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b", "c")
		a := v.nodes[0]
		for _, n := range v.nodes[1:] {
			n.flip(oldData)
			a.put(schema.Faked.Of("r0", n.name).Path, "1")
		}
		a.verify(schema.VerifyScheduled, undecided+", c different tie not-repaired")
		if a.byteAt(oldData) != 'A' {
			t.Error("the primary was overwritten")
		}
	})
}

func TestUndoOfMajority(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b", "c")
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
		v := newVoting(t, slowly, "a", "b", "c")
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

// After an offline fsck, a repair that names no side changes nothing.
func TestEditedPrimaryIsNotReverted(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b")
		a := v.nodes[0]
		a.stop()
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

// A new copy votes with its source, so the log decides against both. Without a log they still win against the primary.
func TestNewCopyVotesWithSource(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b", "c")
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
