package emptymap

import (
	"encoding/binary"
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

// set changes the blocks [from, to).
func (b *bitmap) set(from, to int, empty bool) {
	for from < to {
		n := min(to-from, 64-from%64)
		if mask := ^uint64(0) >> (64 - n) << (from % 64); empty {
			b[from/64] |= mask
		} else {
			b[from/64] &^= mask
		}
		from += n
	}
}

// runEnd returns the first block of [from, to) that is not in the given state, or to.
func (b *bitmap) runEnd(from, to int, empty bool) int {
	for ; from < to; from += 64 - from%64 {
		word := b[from/64]
		if empty {
			word = ^word
		}
		if word >>= from % 64; word != 0 {
			return min(to, from+bits.TrailingZeros64(word))
		}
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
