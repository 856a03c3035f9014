package emptymap

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// BlockSize is the smallest range that can be empty, in bytes.
const BlockSize = 4096

const (
	chunkBlocks = 1 << 15 // 128 MiB of the disk
	bitmapBytes = chunkBlocks / 8
	maxBorders  = 512 // a chunk with more is stored as a bitmap, which is faster to decode
)

var le = binary.LittleEndian

// bitmap has a set bit for each empty block of a chunk.
type bitmap [chunkBlocks / 64]uint64

func (b *bitmap) isEmpty(block int) bool { return b[block/64]>>(block%64)&1 != 0 }

// wordOf returns the bits of 64 blocks in one state.
func wordOf(empty bool) uint64 {
	if empty {
		return math.MaxUint64
	}
	return 0
}

// set changes the blocks [from, to).
func (b *bitmap) set(from, to int, empty bool) {
	if from >= to {
		return
	}
	words, fill := b[from>>6:(to+63)>>6], wordOf(empty)
	last := len(words) - 1
	before, after := (words[0]^fill)&(1<<(from&63)-1), (words[last]^fill)&^(math.MaxUint64>>(-to&63))
	for i := range words {
		words[i] = fill
	}
	words[0] ^= before // restores the blocks outside of the range
	words[last] ^= after
}

// runEnd returns the first block of [from, to) that is not in the given state, or to.
func (b *bitmap) runEnd(from, to int, empty bool) int {
	same, counted := wordOf(empty), uint64(math.MaxUint64)<<(from&63)
	for i, word := range b[from>>6 : (to+63)>>6] {
		if other := (word ^ same) & counted; other != 0 {
			return min(to, from&^63+64*i+bits.TrailingZeros64(other))
		}
		counted = math.MaxUint64
	}
	return to
}

// encode appends the blocks at which the state changes, or the bitmap if they are many.
func (b *bitmap) encode(dst []byte) []byte {
	start := len(dst)
	for at := b.runEnd(0, chunkBlocks, false); at < chunkBlocks; at = b.runEnd(at, chunkBlocks, b.isEmpty(at)) {
		if len(dst)-start == 2*maxBorders {
			dst = dst[:start]
			for _, word := range b {
				dst = le.AppendUint64(dst, word)
			}
			break
		}
		dst = le.AppendUint16(dst, uint16(at))
	}
	return dst
}

// decode is the inverse of encode.
func (b *bitmap) decode(p []byte) error {
	if len(p) == bitmapBytes {
		for i := range b {
			b[i] = le.Uint64(p[8*i:])
		}
		return nil
	}
	from, empty := 0, false
	for ; len(p) >= 2; p, empty = p[2:], !empty {
		to := int(le.Uint16(p))
		if to < from || to >= chunkBlocks {
			return errDamaged
		}
		b.set(from, to, empty)
		from = to
	}
	b.set(from, chunkBlocks, empty)
	return nil
}
