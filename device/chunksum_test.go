package device

import (
	"bytes"
	"testing"

	"mars/internal/format/blockquery"
)

// ChunkSum depends on the key, is zero for zeros, and can be told from the SHA-256 digest of an older source.
func TestChunkSum(t *testing.T) {
	a, b := bytes.Repeat([]byte{1}, chunkKeyLen), bytes.Repeat([]byte{2}, chunkKeyLen)
	p := bytes.Repeat([]byte("content "), 1<<17)
	q := bytes.Clone(p)
	q[len(q)-1] ^= 1
	sum := func(key, p []byte) [32]byte {
		s, err := ChunkSum(key, p)
		must(t, err)
		return s
	}
	if sum(a, p) == sum(b, p) {
		t.Error("two keys give the same digest")
	}
	if sum(a, make([]byte, 4096)) != [32]byte{} || sum(nil, make([]byte, 4096)) != [32]byte{} {
		t.Error("the digest of zeros is not all zeros")
	}
	for name, key := range map[string][]byte{"with a key": a, "of an older source": nil} {
		for _, c := range []struct {
			p    []byte
			want bool
		}{{p, true}, {q, false}, {p[:len(p)-1], false}} {
			if got := sum(key, c.p) == sum(key, p); got != c.want {
				t.Errorf("%s: equal digests: %v, want %v", name, got, c.want)
			}
		}
		if blockquery.IsUnkeyed(sum(key, p)) != (key == nil) {
			t.Errorf("%s: the digest is taken for the other kind", name)
		}
	}
	if _, err := ChunkSum(a[:3], p); err == nil {
		t.Error("a key of 3 bytes was accepted")
	}
}
