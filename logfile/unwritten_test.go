package logfile

import (
	"bytes"
	"slices"
	"testing"

	"mars/internal/format/logrecord"
)

// IntactEnd ends a copy at its first invalid record, and keeps the whole durable part.
func TestIntactEnd(t *testing.T) {
	rng := newRand(7)
	nested := make([]byte, 4096) // a device can store logs
	copy(nested, encodeAll(t, sealed(1, 0, noise(rng, 512)), sealed(2, 0, noise(rng, 512))))
	uniform := bytes.Repeat([]byte{7}, 4096) // the halves of its digest cancel each other
	var log []byte
	ends := []int{0} // ends[n] is the end of the record n
	for n := 1; n <= 30; n++ {
		payload := noise(rng, 4096)
		switch n {
		case 20:
			payload = nested
		case 30:
			payload = uniform
		}
		log = append(log, encodeAll(t, sealed(uint32(n), 0, payload))...)
		ends = append(ends, len(log))
	}
	zeroed := func(from, to int) []byte {
		return slices.Concat(log[:from], make([]byte, to-from), log[min(to, len(log)):])
	}
	flipped := func(at int) []byte {
		content := slices.Clone(log)
		content[at] ^= 1
		return content
	}
	const long = 300_001
	for name, c := range map[string]struct {
		content       []byte
		durable, want int
	}{
		"complete":                            {log, 0, len(log)},
		"complete, durable inside a record":   {log, ends[15] + 100, len(log)},
		"complete, durable in a nested log":   {log, ends[19] + 300, len(log)},
		"an unfinished record":                {log[:ends[15]+1000], ends[12], ends[15]},
		"zeroes after the last record":        {zeroed(len(log), long), ends[1], len(log)},
		"zeroes after the durable part":       {zeroed(len(log), long), len(log), len(log)},
		"nothing but zeroes":                  {make([]byte, long), 0, 0},
		"a hole at the durable length":        {zeroed(ends[15], ends[22]+100), ends[15], ends[15]},
		"a hole of whole records":             {zeroed(ends[15], ends[17]), ends[12], ends[15]},
		"a hole in a payload":                 {zeroed(ends[15]+512, ends[15]+1024), ends[12], ends[15]},
		"a hole in a record that is durable":  {zeroed(ends[15]+512, ends[15]+1024), ends[15] + 100, ends[15] + 100},
		"other data after the durable length": {flipped(ends[15] + 512), ends[12], ends[15]},
		"damage in the durable part":          {flipped(ends[14] + 512), ends[15], len(log)},
		"zeroes in the durable part":          {zeroed(ends[15], long), len(log), len(log)},
		"all is durable":                      {zeroed(ends[15], long), long, long},
		"shorter than the durable length":     {log[:1000], len(log), 1000},
	} {
		got, err := logrecord.IntactEnd(bytes.NewReader(c.content), Name{}, int64(c.durable), int64(len(c.content)))
		if err != nil || got != int64(c.want) {
			t.Errorf("%s: got %d (%v), want %d", name, got, err, c.want)
		}
	}
}

// Wherever the durable part ends, and wherever a hole begins after it, the copy keeps each record before the hole.
func TestIntactEndAtEachOffset(t *testing.T) {
	rng := newRand(7)
	first := encodeAll(t, sealed(1, 0, noise(rng, 100)))
	log := slices.Concat(first, encodeAll(t, sealed(2, 0, noise(rng, 512))))
	after := encodeAll(t, sealed(3, 0, noise(rng, 100)))
	for written := range len(log) + 1 {
		content := slices.Concat(log[:written], make([]byte, len(log)-written+512), after)
		complete := 0
		for _, records := range [][]byte{first, log} {
			if bytes.HasPrefix(content, records) {
				complete = len(records)
			}
		}
		for _, durable := range []int{0, written / 2, written} {
			got, err := logrecord.IntactEnd(bytes.NewReader(content), Name{}, int64(durable), int64(len(content)))
			if want := max(complete, durable); err != nil || got != int64(want) {
				t.Errorf("%d bytes are written, %d are durable: got %d (%v), want %d", written, durable, got, err, want)
			}
		}
	}
}
