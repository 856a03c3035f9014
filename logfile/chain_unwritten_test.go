package logfile

import (
	"bytes"
	"testing"
)

// CutUnwritten removes only zeroes, and none of a complete record or of the durable part.
func TestCutUnwritten(t *testing.T) {
	rng := newRand(7)
	first := encodeAll(t, sealed(1, 0, noise(rng, 100)))
	second := encodeAll(t, sealed(2, 0, bytes.Repeat([]byte{7}, 4096)))
	log := append(bytes.Clone(first), second...)
	zeroDigest := bytes.Clone(log)
	clear(zeroDigest[len(log)-16:])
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
		t.Run(name, func(t *testing.T) {
			fsys := fillFS(t)
			chain, err := OpenChain(fsys, fillDir)
			must(t, err)
			defer chain.Close()
			copied := Name{Seq: 1, Host: "a"}
			content := make([]byte, c.size)
			copy(content, c.written)
			must(t, chain.AppendRaw(copied, 0, content))
			cut, err := chain.CutUnwritten(copied, int64(c.durable))
			must(t, err)
			if size := fileSize(t, fsys, copied); size != int64(c.want) || cut != int64(c.size-c.want) {
				t.Errorf("the copy has %d bytes after a cut of %d, want %d", size, cut, c.want)
			}
		})
	}
}
