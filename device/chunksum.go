package device

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"fmt"

	"mars/internal/format/extent"
)

// ChunkKeyLen is the length of the key of ChunkSum, in bytes.
const ChunkKeyLen = 16

// newChunkKey returns the random key of one full sync. Clients do not know it, so they cannot write two different
// chunks that have the same digest.
func newChunkKey() []byte {
	key := make([]byte, ChunkKeyLen)
	rand.Read(key)
	return key
}

// ChunkSum is the digest of a chunk that SyncSource.Digests returns: GMAC (NIST SP 800-38D) with key and a nonce of
// zeros, 16 bytes, followed by 16 zero bytes. A chunk of zeros has the all-zero digest. Without a key the digest is
// SHA-256, for peers that send none; it takes four times as long.
func ChunkSum(key, p []byte) (sum [32]byte, err error) {
	switch {
	case extent.AllZero(p):
		return sum, nil
	case len(key) == 0:
		return sha256.Sum256(p), nil
	case len(key) != ChunkKeyLen:
		return sum, fmt.Errorf("key of digests has %d bytes, want %d", len(key), ChunkKeyLen)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return sum, err
	}
	mac, err := cipher.NewGCM(block)
	if err != nil {
		return sum, err
	}
	var nonce [12]byte
	mac.Seal(sum[:0], nonce[:], nil, p)
	return sum, nil
}

// matchesSum reports whether sum is the digest of p. A source that does not know keys has answered with SHA-256.
func matchesSum(key, p []byte, sum [32]byte) (bool, error) {
	if [16]byte(sum[16:]) != [16]byte{} {
		key = nil
	}
	have, err := ChunkSum(key, p)
	return have == sum, err
}
