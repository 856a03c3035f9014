package cluster

import (
	"os"
	"testing"
	"time"

	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
)

// removeSamples keeps marsd from refusing a changed disk by chance: it samples random blocks.
func (n *testNode) removeSamples() {
	n.t.Helper()
	if err := os.RemoveAll(n.cfg.Root + "/" + schema.SamplesFile.Of("r0", n.name).Path); err != nil {
		n.t.Fatal(err)
	}
}

// editImage changes the closed disk of n after its first bytes, unnoticed by the samples.
func (n *testNode) editImage() {
	n.t.Helper()
	n.removeSamples()
	n.flip(oldData)
}

// A sync copies an offline edit of the primary's image, and a repair keeps it.
func TestEditedImageWins(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		a.stop()
		a.editImage()
		a.start()
		a.awaitEdit("a", verifystate.EditFound)
		v.writeBlock(mib, 'X')
		a.verify(schema.VerifyCompare, "a different tie, b different tie")
		v.syncAgain(b)
		a.awaitEdit("a", verifystate.NoEdit)
		a.verify(schema.VerifyRepair, "a equal, b equal")
		v.wantByte(oldData, 'A'^1)
	})
}

// A majority proves an edit of a secondary. Its disk stays closed, also after a restart, until a resync
// overwrites it.
func TestEditedSecondaryLoses(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b", "c")
		a, b := v.nodes[0], v.nodes[1]
		a.verify(schema.VerifyCompare, "a equal, b equal, c equal") // so each copy has a vote
		b.whileDetached(b.editImage)
		isClosed := func() bool {
			return schema.DiskDiffers.Of("r0", "b").Get(b.node.tree).Differ > 0 && !schema.IsAttached.Of("r0", "b").Get(b.node.tree)
		}
		b.await("has closed its disk", isClosed)
		b.stop()
		b.start()
		a.verify(schema.VerifyRepair, "a equal, b skipped odd detached, c equal")
		if !isClosed() || b.byteAt(oldData) == 'A' {
			t.Error("the edited disk was opened or repaired")
		}
		v.syncAgain(b)
		a.verify(schema.VerifyCompare, "a equal, b equal, c equal")
		v.wantByte(oldData, 'A')
	})
}

// Two copies without checksums cannot prove an edit, because the other one can be wrong. Both stay open and
// unchanged.
func TestUnprovenEditClosesNoDisk(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		v.writeBlock(oldData, 'A') // so the log could decide
		b.whileDetached(b.editImage)
		a.awaitEdit("b", verifystate.EditFound)
		a.verify(schema.VerifyRepair, undecided)
		a.verify(schema.VerifyForce, "a repaired, b repaired")
		v.wantByte(oldData, 'A')
	})
}

// awaitEdit waits until n has a result about an edit of a member, and no scrub is active.
func (n *testNode) awaitEdit(member string, want verifystate.Edit) {
	n.t.Helper()
	n.await("has the result about the edit", func() bool {
		s := n.node.tree.Snapshot()
		scrub := verifystate.Read(s, "r0")
		return verifystate.EditOf(s, "r0", member) == want && scrub.Run.Phase == schema.PhaseDone && !scrub.Active()
	})
}

// A sign of an edit starts a comparison, also if there was no scrub before. Neither the majority nor a plain repair
// undoes the edit of the primary.
func TestEditIsCompared(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b", "c")
		a := v.nodes[0]
		v.writeBlock(mib, 'X')
		a.stop()
		a.editImage()
		a.start()
		a.awaitEdit("a", verifystate.EditFound)
		a.verify(schema.VerifyRepair, "a different odd not-repaired, b equal, c equal")
		client := a.device("r0")
		defer client.Close()
		block := make([]byte, 4096)
		if err := client.Read(t.Context(), block, oldData); err != nil || block[0] != 'A'^1 {
			t.Errorf("a client reads %q instead of the edit: %v", block[0], err)
		}
		a.verify(schema.VerifyForce, "a repaired, b equal, c equal")
		v.wantByte(oldData, 'A'^1)
		a.await("has withdrawn its sign", func() bool { return !schema.EditSign.Of("r0", "a").Exists(a.node.tree) })
	})
}

// Neither touch nor a backup program that resets the times of an image closes a disk. The comparison waits for a
// member that is down, and ends the suspicion.
func TestUneditedDiskStaysOpen(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		v.writeBlock(mib, 'X')
		for _, n := range v.nodes {
			n.stop()
			info, err := os.Stat(n.disk)
			if err == nil {
				err = os.Chtimes(n.disk, info.ModTime(), info.ModTime().Add(time.Second))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range v.nodes {
			n.start()
			n.await("suspects an edit", func() bool { return schema.EditSign.Of("r0", n.name).Exists(n.node.tree) })
		}
		for _, n := range v.nodes {
			n.await("has withdrawn its sign", func() bool { return !schema.EditSign.Of("r0", n.name).Exists(n.node.tree) })
		}
		v.writeBlock(mib, 'Y')
		b.await("is settled", func() bool { return settled(a, b, "r0") })
	})
}
