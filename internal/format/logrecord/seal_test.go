package logrecord

import (
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"mars/internal/testkit/testutil"
)

func TestSealEqualsPlainCRCAtEachLength(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	rec := make([]byte, MaxTotal)
	for i := range rec {
		rec[i] = byte(random.Uint32())
	}
	clear(rec[offSeal : offSeal+4])
	for n := Overhead + 1; n <= MaxTotal; n++ {
		got, _ := recordCRC(rec[:n])
		if want := crc32.Checksum(rec[:n], Castagnoli); got != want {
			t.Fatalf("record of %d bytes: seal %08x, want %08x", n, got, want)
		}
	}
}
