package cluster

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/history"
	"mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// These tests keep wrong content from replacing the last right copy.

// writeBlock writes a block on the primary, and waits until all disks have it.
func (v verified) writeBlock(off int64, value byte) {
	a := v.nodes[0]
	c := a.device("r0")
	write(v.t, c, off, bytes.Repeat([]byte{value}, 4096))
	flush(v.t, c)
	c.Close()
	for _, n := range v.nodes {
		n.awaitLink(d0+"replay-"+n.name, a.logEnd().String()+",0")
	}
	a.awaitLink(d0+"actual-a/open-count", "0")
}

func (v verified) wantByte(off int64, want byte) {
	v.t.Helper()
	v.awaitSameDisks(v.nodes[0])
	if got := v.nodes[0].byteAt(off); got != want {
		v.t.Errorf("all copies have %q at %d, want %q", got, off, want)
	}
}

// undecided are the verdicts of two members after a repair that has left a tie.
const undecided = "a different tie not-repaired, b different tie not-repaired"

// lastRepair returns the number of the last repair of which n keeps sectors.
func (n *testNode) lastRepair() string {
	return schema.RepairUndoable.Of("r0", n.name).Get(n.node.tree).Order.String()
}

// Without evidence a repair changes no copy.
func TestRepairDoesNotGuess(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		const tie = 6 << 20
		v := newVoting(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		a.flip(tie)
		b.flip(oldData)
		a.verify(schema.VerifyCompare, "a different tie, b different tie")
		a.verify(schema.VerifyRepair, undecided)
		if a.byteAt(tie) == b.byteAt(tie) || a.byteAt(oldData) == b.byteAt(oldData) {
			t.Error("the repair has changed an undecided sector")
		}
	})
}

// Without a majority the log decides each sector, also an earlier log. The other sectors stay as they are on
// each copy, also in the same chunk.
func TestRepairByLog(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		const off = 5 << 20
		v := newVoting(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		v.writeBlock(off, 'X')
		v.writeBlock(off, 'Y')
		b.handOver().Close()
		a.handOver().Close()
		v.writeBlock(0, 'Z')
		a.flip(off)
		b.flip(off + 512)
		a.flip(off + 8192)
		a.verify(schema.VerifyRepair, undecided)
		for _, n := range v.nodes {
			n.await("has the sectors of the log", func() bool { return n.byteAt(off) == 'Y' && n.byteAt(off+512) == 'Y' })
		}
		if a.byteAt(off+8192) != 'A'^1 || b.byteAt(off+8192) != 'A' {
			t.Error("the repair has changed an undecided sector")
		}
		a.job(a.restoreKept("a"), `done,"2 of 2 kept sectors`)
	})
}

// The kept log of a secondary decides after the primary has deleted its log. It also stops a rollback to a corrupted
// recovery point.
func TestKeptLogDecides(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		const off = 5 << 20
		v := newVoting(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		b.retain()
		v.writeBlock(off, 'X')
		first := a.logEnd().Log
		b.handOver().Close()
		a.handOver().Close()
		v.writeBlock(0, 'Z')
		chain, _ := a.node.workers.Get("r0").Storage()
		if err := chain.Remove(first); err != nil {
			t.Fatal(err)
		}
		a.flip(off)
		a.verify(schema.VerifyRepair, "a repaired, b repaired")
		v.wantByte(off, 'X')

		v.writeBlock(0, 'Z')
		if _, err := b.node.workers.Get("r0").Engine().TakeSnapshot(t.Context(), snapshot.NextPoint); err != nil {
			t.Fatal(err)
		}
		pointInTime := a.logEnd()
		b.flip(off)
		v.writeBlock(off, 'Y')
		a.job(rewindTo(pointInTime), "failed,(b) the recovery point on b contradicts the retained log")
	})
}

// The sectors that a repair has overwritten can be chosen later, in both directions. A later write stays.
func TestRepairKeepsOverwritten(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		const off, later = 5 << 20, 5<<20 + 8192
		v := newVoting(t, nil, "a", "b")
		a := v.nodes[0]
		a.flip(off)
		a.flip(later)
		a.verify(schema.VerifyForce, "a repaired, b repaired")
		v.wantByte(off, 'A'^1)
		v.writeBlock(later, 'N')
		for i, member := range []string{"b", "a"} {
			a.job(a.restoreKept(member), `done,"1 of 2 kept sectors`)
			v.writeBlock(0, 'Z')
			v.wantByte(off, 'A'^byte(i))
			v.wantByte(later, 'N')
		}
	})
}

// A primary does not undo a rollback with content that a scrub has found wrong. A healthy member does it, and does not
// continue its own rollback when it is promoted again.
func TestUndoKeepsWrongContentBack(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		r := newRewound(t)
		r.allHave(r.sum, r.nodes...)
		turnChecksumsOff(r.nodes...)
		r.a.verify(schema.VerifyCompare, "a equal, b equal, c equal") // so each copy has a vote
		r.b.flip(0)
		r.b.flip(1)
		r.a.verify(schema.VerifyCompare, "a equal, b different odd, c equal")
		r.beginSlowly()
		r.b.put(d0+"primary", "b")
		r.b.await("refuses the undo", func() bool { return strings.Contains(r.b.get(schema.Rewinding.Of("r0", "b").Path), "found different") })
		r.b.put(d0+"primary", "a")
		r.allHave(r.sum, r.nodes...)
	})
}

// After a failover, a scrub works and counts as no write.
func TestVerifyAfterFailover(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		v := newVoting(t, nil, "a", "b", "c")
		a, b := v.nodes[0], v.nodes[1]
		v.writeBlock(0, 'X')
		a.kill()
		b.force()
		b.device("r0").Close()
		b.await("knows that a is dead", func() bool { return !b.node.peers.Alive()["a"] })
		written := func() (beyond, all int64) {
			b.awaitLink(d0+"replay-b", b.logEnd().String()+",0")
			h := history.Read(b.node.tree.Snapshot(), "r0")
			return h.WrittenBeyond("b", "a"), h.Relate("b", "a").ExtraA
		}
		b.verify(schema.VerifyCompare, "a skipped unreachable, b equal, c equal")
		if beyond, all := written(); beyond != 0 || all == 0 {
			t.Errorf("%d of %d bytes count as writes after the verify", beyond, all)
		}
		c := b.device("r0")
		defer c.Close()
		write(t, c, 0, pattern('Y'))
		b.verify(schema.VerifyCompare, "a skipped unreachable, b equal, c equal")
		if beyond, _ := written(); beyond < 4096 {
			t.Errorf("%d bytes count as writes after a write", beyond)
		}
	})
}

// A wrong primary and the copy that was made from it do not outvote the last right copy.
func TestCopyIsNoSecondVote(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		const off = 5 << 20
		v := newVoting(t, nil, "a", "b", "c")
		a, c := v.nodes[0], v.nodes[2]
		a.flip(off)
		c.verify(schema.VerifyCompare, "a different odd, b equal, c equal")
		c.put(d0+"todo-c/attach", "0")
		c.awaitLink(d0+"actual-c/is-attached", "0")
		c.put(d0+"syncstatus-c", "0", d0+"todo-c/attach", "1")
		c.await("has copied the wrong bit", func() bool { return c.byteAt(off) != 'A' && settled(a, c, "r0") })
		a.verify(schema.VerifyRepair, "a repaired, b equal, c repaired")
		v.wantByte(off, 'A')
	})
}

// The recovery window of the primary has corruption that no scrub can find any more. One cross-check stops a rollback,
// and two correct it.
func TestRewindAsksWitnesses(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		const off = 5 << 20
		v := newVoting(t, nil, "a", "b", "c")
		a, c := v.nodes[0], v.nodes[2]
		for _, n := range v.nodes {
			n.retain()
		}
		v.writeBlock(0, 'X')
		pointInTime := a.logEnd()
		a.flip(off)
		v.writeBlock(off, 'Y')
		allowReplay := func(on string) {
			c.put(d0+"todo-c/allow-replay", on)
			a.awaitLink(d0+"todo-c/allow-replay", on)
		}
		allowReplay("0")
		a.job(rewindTo(pointInTime), "failed,a and b have different data for that point in time")
		allowReplay("1")
		a.job(rewindTo(pointInTime), "done,")
		v.wantByte(off, 'A')
	})
}

// A rollback does not begin if --max-size would drop its target.
func TestRewindKeepsItsTarget(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		r := newRewound(t)
		r.allHave(r.sum, r.c)
		r.a.job(rewindRequest(job.RewindArgs{Moment: r.old.String(), Measure: true}), "done,")
		line := r.c.pitr().Timeline()
		limit := line.Bytes + size/2
		r.c.put(schema.Retention.Of("r0", "c").To(schema.RetentionPolicy{Keep: time.Hour, MaxSize: limit}))
		r.c.await("has the limit", func() bool { return r.c.pitr().Timeline().Policy.MaxSize == limit })
		r.a.job(rewindTo(line.Points[0].At), "failed,(c) the rollback can push its recovery point")
		if r.a.firstContent() != r.sum {
			t.Error("the refused rewind has changed the device")
		}
	})
}

// lastCopyMutants are the negative control of the tests above.
var lastCopyMutants = mutants.Group{
	Needs: func(t *testing.T) { testutil.Soak(t) },
	Mutants: []mutants.Mutant{
		{Name: "the log does not choose the source", Run: "^TestRepairByLog$",
			In: "scrub.piece.sourcesOf", Old: "return p.from, true", New: "return members[:1], true"},
		{Name: "a tie goes to this node", Run: "^TestRepairDoesNotGuess$",
			In: "scrub.sources", Old: "return d.Most", New: "return []string{node}"},
		{Name: "kept logs have no say", Run: "^TestKeptLogDecides$",
			In: "scrub.repairer.lastWrites", Old: "maps.Copy(sums, kept)", New: "maps.Copy(kept, sums)"},
		{Name: "a copy is a second vote", Run: "^TestCopyIsNoSecondVote$",
			In: "scrub.inherited", Old: "stays && verifystate", New: "!OLD"},
		{Name: "a rollback is not compared with other members", Run: "^TestRewindAsksWitnesses$",
			In: "pitr.Controller.digestOf", Old: "sum.Write(then[at:end])", New: ""},
	},
}

// restoreKept returns the request that restores what the last repair has overwritten on a member.
func (n *testNode) restoreKept(member string) string {
	return job.RestoreKept.Request(job.RestoreKeptArgs{Repair: n.lastRepair(), Member: member}).String()
}
