package blockquery

import (
	"encoding/hex"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"

	"mars/internal/storage/extent"
	"mars/internal/testkit/testutil"
)

// The writes lie around the address at which all levels begin again.
func TestSetIsExact(t *testing.T) {
	const span = 16 << 20
	const start = 16<<40 - span/2
	r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	halves := []*SectorSet{NewSectorSet(), NewSectorSet()}
	var written extent.Ranges
	for i := range 46 {
		write := extent.Range{Off: start + r.Int64N(span), Len: 1 + r.Int64N(1<<(i/2))}
		written.Add(write)
		halves[i%2].Add(write)
	}
	s := DecodeSectors(halves[0].Join(halves[1]).Encode())
	for addr := int64(start); addr < start+span; addr += sector {
		want := written.Overlaps(extent.Range{Off: addr, Len: sector})
		if s.Has(addr) != want {
			t.Fatalf("the set has the sector at %d: %v, want %v", addr, !want, want)
		}
	}
}

func TestTrimLeavesOtherSectorsOut(t *testing.T) {
	s := NewSectorSet()
	s.Add(extent.Between(sector, 5<<40))
	if s.Has(0) || !s.Has(3<<40+63<<20) || s.Has(5<<40) {
		t.Error("the set differs from the trimmed range")
	}
}

func TestEncoding(t *testing.T) {
	s := NewSectorSet()
	s.Add(extent.Between(3584, 8192))
	sound := s.Encode()
	const want = "01000000" + "00000000" + "8000000000000000" + "00000400" + "0200000000000000"
	if got := hex.EncodeToString(sound[4:]); got != want {
		t.Errorf("the encoding is %s, want %s", got, want)
	}
	for i := range sound {
		flipped := slices.Clone(sound)
		flipped[i] ^= 1
		if !DecodeSectors(flipped).Has(0) || !NewSectorSet().Join(DecodeSectors(sound[:i])).Has(0) {
			t.Errorf("a set with damage in byte %d excludes a sector", i)
		}
	}
}

func FuzzSectorsDecode(f *testing.F) {
	f.Add([]byte("\x01\x00\x00\x00" + "\x07\x00\x00\x00" + "anything"))
	f.Fuzz(func(t *testing.T, checked []byte) {
		sum := le.AppendUint32(nil, crc32.Checksum(checked, castagnoli))
		encoded := DecodeSectors(append(sum, checked...)).Encode()
		if !slices.Equal(DecodeSectors(encoded).Encode(), encoded) {
			t.Error("a set changes with its encoding")
		}
	})
}
