package device

import "mars/internal/format/blockquery"

// chunkKeyLen is the length of the key of ChunkSum, in bytes.
const chunkKeyLen = blockquery.KeyLen

// ChunkSum is the digest of a chunk that a SyncSource returns: GMAC (NIST SP 800-38D) with key and a nonce of
// zeros, 16 bytes, followed by 16 zero bytes. A chunk of zeros has the all-zero digest. Without a key the digest is
// SHA-256, for peers that send none; it takes four times as long.
func ChunkSum(key, p []byte) (sum [32]byte, err error) {
	b, err := blockquery.AppendSums(nil, key, p, int64(len(p)))
	copy(sum[:], b)
	return sum, err
}
