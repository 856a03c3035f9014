package logfile

import (
	"bytes"
	"slices"
	"testing"

	"mars/internal/format/logrecord"
)

// WrittenEnd leaves out only zeroes, and none of a complete record or of the durable part.
func TestWrittenEnd(t *testing.T) {
	rng := newRand(7)
	first := encodeAll(t, sealed(1, 0, noise(rng, 100)))
	log := slices.Concat(first, encodeAll(t, sealed(2, 0, noise(rng, 4096))))
	// The halves of the digest of a uniform payload cancel each other.
	zeroDigest := slices.Concat(first, encodeAll(t, sealed(2, 0, bytes.Repeat([]byte{7}, 4096))))
	unfinished := log[:len(first)+1000]
	const long = 100_001
	for name, c := range map[string]struct {
		written             []byte
		size, durable, want int
	}{
		"complete":                          {log, len(log), 0, len(log)},
		"a digest of zeroes":                {zeroDigest, len(log), 0, len(log)},
		"an unfinished record":              {unfinished, len(unfinished), 0, len(unfinished)},
		"zeroes after a record":             {log, long, len(first), len(log)},
		"zeroes after the durable part":     {zeroDigest, long, len(log), len(log)},
		"zeroes after a digest of zeroes":   {zeroDigest, long, 0, len(log)},
		"zeroes from the middle of a write": {unfinished, long, len(first), len(unfinished)},
		"nothing but zeroes":                {nil, long, 0, 0},
		"zeroes in the durable part":        {unfinished, long, len(log), len(log)},
		"all is durable":                    {unfinished, long, long, long},
	} {
		content := make([]byte, c.size)
		copy(content, c.written)
		got, err := logrecord.WrittenEnd(bytes.NewReader(content), int64(c.durable), int64(c.size))
		if err != nil || got != int64(c.want) {
			t.Errorf("%s: got %d (%v), want %d", name, got, err, c.want)
		}
	}
}

// Wherever the zeroes begin in a record, the copy ends before them, so that replay waits for the rest.
func TestWrittenEndWithinARecord(t *testing.T) {
	rng := newRand(7)
	log := encodeAll(t, sealed(1, 0, noise(rng, 100)), sealed(2, 0, noise(rng, 512)))
	for _, size := range []int{len(log), len(log) + 5000} {
		for written := range len(log) {
			content := make([]byte, size)
			copy(content, log[:written])
			want := len(bytes.TrimRight(content, "\x00"))
			got, err := logrecord.WrittenEnd(bytes.NewReader(content), 0, int64(size))
			if err != nil || got != int64(want) {
				t.Errorf("%d of %d bytes are written: got %d (%v), want %d", written, size, got, err, want)
			}
		}
	}
}
