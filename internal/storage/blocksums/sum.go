package blocksums

import "github.com/zeebo/xxh3"

// BlockSize is the number of bytes that one Sum covers.
const BlockSize = 4096

// Sum is the checksum of a block.
type Sum uint32

// Unknown is the Sum of a block about whose content nothing is known.
const Unknown Sum = 0

// Zero is the Sum of a block of zeroes.
var Zero = Of(nil)

// Of returns the Sum of a block. Zeroes fill up a short one.
//
// The hash is not CRC-32C, because all blocks that end in their own CRC-32C have the same one. A lost write of such
// metadata would pass.
func Of(block []byte) Sum {
	if len(block) < BlockSize {
		padded := make([]byte, BlockSize)
		copy(padded, block)
		block = padded
	}
	return max(Sum(xxh3.Hash(block)), Unknown+1)
}

// Contradicts reports whether s is known, and is not the Sum of a block.
func (s Sum) Contradicts(block []byte) bool { return s != Unknown && s != Of(block) }

// Count returns the number of blocks that length bytes need.
func Count(length int64) int64 { return (length + BlockSize - 1) / BlockSize }
