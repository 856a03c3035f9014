package scrubsums

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"

	"mars/internal/storage/extent"
)

// Sizes of a chunk, in bytes. It doubles until the device has at most maxChunks of them.
const (
	MinChunk  = 64 << 10
	maxChunk  = 4 << 20
	maxChunks = 4 << 20
)

// ChunkSize returns how many bytes of a device share a digest.
func ChunkSize(size int64) int64 {
	chunk := int64(MinChunk)
	for chunk < maxChunk && size > chunk*maxChunks {
		chunk *= 2
	}
	return chunk
}

// Sum is the digest of a range. That of zeroes is 0. The sums of adjacent ranges add up to that of both, so they stay
// useful when the chunks grow with the device.
type Sum uint64

// Unknown stands for a missing Sum.
const Unknown Sum = 1

// Key selects the hash function of a resource.
type Key int64

// Hasher computes the sums of a Key. It is safe for concurrent use.
type Hasher struct{ mac cipher.AEAD }

// NewHasher returns the Hasher of a key. All its sums are Unknown if this program may not use GMAC.
func NewHasher(key Key) Hasher {
	derived := sha256.Sum256(fmt.Appendf(nil, "mars verify sums\x00%d", key))
	block, _ := aes.NewCipher(derived[:16]) // the length is valid
	mac, _ := cipher.NewGCM(block)
	return Hasher{mac}
}

// SumOf returns the digest of the content at an address, which is a multiple of MinChunk.
func (x Hasher) SumOf(p []byte, addr int64) (sum Sum) {
	if x.mac == nil {
		return Unknown
	}
	for block := range slices.Chunk(p, MinChunk) {
		sum += x.blockSum(block, addr)
		addr += MinChunk
	}
	return sum
}

func (x Hasher) blockSum(block []byte, addr int64) Sum {
	if extent.AllZero(block) {
		return 0
	}
	var nonce [12]byte
	h := Sum(le.Uint64(x.mac.Seal(nil, nonce[:], nil, block)))
	h += Sum(addr+1) * 0x9e3779b97f4a7c15 // SplitMix64, so that changes of two blocks do not cancel out
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

// grid divides a device into chunks. Both fields are bytes.
type grid struct{ size, chunk int64 }

func gridOf(size int64) grid { return grid{size, ChunkSize(size)} }

// count returns the number of chunks.
func (g grid) count() int64 { return (g.size + g.chunk - 1) / g.chunk }

// rangeOf returns the chunk with an index. The last one can be short.
func (g grid) rangeOf(i int64) extent.Range {
	return extent.Between(i*g.chunk, min((i+1)*g.chunk, g.size))
}

// indexes returns those of the first chunk that a range touches, and of the chunk after the last one.
func (g grid) indexes(r extent.Range) (first, end int64) {
	if r.Len <= 0 || r.Off >= g.size {
		return 0, 0
	}
	return r.Off / g.chunk, (min(r.End(), g.size)-1)/g.chunk + 1
}

// touched yields the indexes of the chunks that a range touches.
func (g grid) touched(r extent.Range) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		first, end := g.indexes(r)
		for i := first; i < end; i++ {
			if !yield(i) {
				return
			}
		}
	}
}
