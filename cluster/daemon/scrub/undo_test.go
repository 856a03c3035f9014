package scrub

import (
	"bytes"
	"slices"
	"syscall"
	"testing"
)

// What a repair keeps leaves room for its log, and has a limit.
func TestUndoRoom(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct{ free, logged, want int64 }{
		"the log fits":          {100 * mib, 70 * mib, 30 * mib},
		"the log needs a purge": {100 * mib, 500 * mib, 25 * mib},
		"much space":            {1 << 40, 1 << 32, maxKeptFile},
	} {
		room := undoRoom{unlogged: c.logged, logFits: c.logged <= c.free}
		room.spare = func(bytes int64) error {
			if room.used+bytes > c.free {
				return syscall.ENOSPC
			}
			return nil
		}
		var kept int64
		for room.take(mib) == nil {
			kept += mib
		}
		if kept != c.want {
			t.Errorf("%s: %d bytes are kept, want %d", name, kept, c.want)
		}
	}
}

// sectors returns one sector for each letter, filled with that letter.
func sectors(fills string) (content []byte) {
	for _, fill := range []byte(fills) {
		content = append(content, bytes.Repeat([]byte{fill}, sectorSize)...)
	}
	return content
}

// Only sectors that differ are kept, and not those that a client has written while the copies were read.
func TestOverwrittenSectors(t *testing.T) {
	right := sectors("rrr")
	c := contents{off: 4096, copies: map[string][]byte{"a": right, "b": sectors("rxw")}, before: right, after: sectors("rrw")}
	kept := c.overwrittenBy(right)
	isExact := slices.Equal(kept.Offsets, []int64{4096 + sectorSize}) && bytes.Equal(kept.Copies["b"], sectors("x"))
	if !isExact || !slices.Equal(kept.losers, letters("b")) {
		t.Errorf("the offsets %v are kept of %v", kept.Offsets, kept.losers)
	}
}
