package cluster

import (
	"bytes"
	"testing"
	"time"

	"mars/internal/schema"
	"mars/internal/testkit/overlay"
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

// Without a majority the log decides each sector, also an earlier log. The primary wins the other sectors.
func TestRepairByLog(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		const off = 5 << 20
		v := newVerified(t, nil, "a", "b")
		a, b := v.nodes[0], v.nodes[1]
		v.writeBlock(off, 'X')
		v.writeBlock(off, 'Y')
		b.handOver().Close()
		a.handOver().Close()
		v.writeBlock(0, 'Z')
		a.flip(off)
		b.flip(off + 512)
		b.flip(off + 8192)
		a.verify(schema.VerifyRepair, "a repaired, b repaired")
		v.wantByte(off, 'Y')
		v.wantByte(off+512, 'Y')
		v.wantByte(off+8192, 'A')
	})
}

// A wrong primary and the copy that was made from it do not outvote the last right copy.
func TestCopyIsNoSecondVote(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		const off = 5 << 20
		v := newVerified(t, nil, "a", "b", "c")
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

// The past of the primary has corruption that no verify can find any more. One witness stops a rewind, and two correct it.
func TestRewindAsksWitnesses(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		const off = 5 << 20
		v := newVerified(t, nil, "a", "b", "c")
		a, c := v.nodes[0], v.nodes[2]
		for _, n := range v.nodes {
			n.retain()
		}
		v.writeBlock(0, 'X')
		moment := a.logEnd()
		a.flip(off)
		v.writeBlock(off, 'Y')
		allowReplay := func(on string) {
			c.put(d0+"todo-c/allow-replay", on)
			a.awaitLink(d0+"todo-c/allow-replay", on)
		}
		allowReplay("0")
		a.order(rewindTo(moment), "no,the pasts of a and b differ")
		allowReplay("1")
		a.order(rewindTo(moment), "done,")
		v.wantByte(off, 'A')
	})
}

// A rewind does not begin if --max-size would drop its target.
func TestRewindKeepsItsTarget(t *testing.T) {
	testutil.Long(t)
	fakeTime(t, func(t *testing.T) {
		r := newRewound(t)
		r.allHave(r.sum, r.c)
		r.a.order("measure,-,ro,at="+r.old.String(), "done,")
		line := r.c.past().Timeline()
		limit := line.Bytes + size/2
		r.c.put(schema.Retention.Of("r0", "c").To(schema.RetentionPolicy{Keep: time.Hour, MaxSize: limit}))
		r.c.await("has the limit", func() bool { return r.c.past().Timeline().Policy.MaxSize == limit })
		r.a.order(rewindTo(line.Points[0].At), "no,(c) the rewind can push its target")
		if r.a.firstContent() != r.sum {
			t.Error("the refused rewind has changed the device")
		}
	})
}

// TestLastCopyMutants is the negative control of the tests above.
func TestLastCopyMutants(t *testing.T) {
	testutil.Soak(t)
	for test, p := range map[string]overlay.Patch{
		"TestRepairByLog":         {File: "cluster/internal/verifier/logged.go", Old: "copy(p[at:], sector)", New: ""},
		"TestCopyIsNoSecondVote":  {File: "cluster/internal/verifier/votes.go", Old: "stays && verifystate", New: "!stays && verifystate"},
		"TestRewindAsksWitnesses": {File: "cluster/internal/past/witness.go", Old: "sum.Write(then[at:end])", New: ""},
	} {
		t.Run(test, func(t *testing.T) { testutil.Detects(t, p, "-run=^"+test+"$") })
	}
}
