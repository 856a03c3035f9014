package scrubsums

import (
	"bytes"
	"testing"
)

func TestCheckCorrectsSource(t *testing.T) {
	for _, piece := range []int64{4096, 3 * 4096, MinChunk, testSize} {
		w := newWorld(t)
		w.write(5)
		if !bytes.Equal(w.synced(piece), w.other) || w.asked > 0 {
			t.Errorf("pieces of %d: a sound source is changed, or has caused %d requests", piece, w.asked)
		}
		w.own[MinChunk] ^= 1
		w.own[testSize-1] ^= 1
		if !bytes.Equal(w.synced(piece), w.other) {
			t.Errorf("pieces of %d: the copy has a flipped bit", piece)
		}
		if !bytes.Equal(w.synced(1024), w.other) {
			t.Error("a small read has the bit that a large one has found")
		}
	}
}

func TestCheckFindsHole(t *testing.T) {
	w := newWorld(t)
	clear(w.own[2*MinChunk : 4*MinChunk])
	if !bytes.Equal(w.synced(2*MinChunk), w.other) {
		t.Error("the copy has the hole")
	}
}

func TestCheckGoesOnWithoutRightCopy(t *testing.T) {
	w := newWorld(t)
	w.own[1] ^= 1
	w.other[2] ^= 1
	if !bytes.Equal(w.synced(MinChunk), w.own) || w.asked != 1 {
		t.Errorf("the copy is not the source after %d requests", w.asked)
	}
}

func TestOverruledDigestIsForgotten(t *testing.T) {
	w := newWorld(t)
	w.own[1] ^= 1
	w.overrules = true
	if !bytes.Equal(w.synced(MinChunk), w.own) {
		t.Error("the digest has won")
	}
	w.wantKnown("12345")
}

// A write between the lookup of a digest and the read of its chunk is no corruption.
func TestWriteDuringCheck(t *testing.T) {
	w := newWorld(t)
	c := w.store.CheckDevice(t.Context(), w).(checked)
	d, _ := c.nextDigest(gridOf(testSize).rangeOf(0), false)
	w.write(0)
	if c.rightContent(d) != nil || w.asked > 0 {
		t.Error("the write counts as corruption")
	}
}
