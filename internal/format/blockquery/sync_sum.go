package blockquery

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"fmt"

	"mars/internal/storage/extent"
)

// Lengths of a digest and of its key, in bytes.
const (
	SumLen = 32
	KeyLen = 16
)

// Sum is a digest: GMAC (NIST SP 800-38D) with a nonce of zeros, followed by 16 zero bytes. Without a key it is
// SHA-256. Zeros have the all-zero digest.
type Sum = [SumLen]byte

var zeroNonce [12]byte

// AppendSums appends the digest of each piece of p; the last piece can be shorter.
func AppendSums(dst, key, p []byte, piece int64) ([]byte, error) {
	mac, err := newMAC(key)
	if err != nil {
		return nil, err
	}
	for len(p) > 0 {
		data, at := p[:min(piece, int64(len(p)))], len(dst)
		dst, p = append(dst, make([]byte, SumLen)...), p[len(data):]
		switch {
		case extent.AllZero(data):
		case mac == nil:
			*(*Sum)(dst[at:]) = sha256.Sum256(data)
		default:
			mac.Seal(dst[:at], zeroNonce[:], nil, data)
		}
	}
	return dst, nil
}

// newMAC returns nil without a key.
func newMAC(key []byte) (cipher.AEAD, error) {
	if len(key) == 0 {
		return nil, nil
	}
	if len(key) != KeyLen {
		return nil, fmt.Errorf("key of digests has %d bytes, want %d", len(key), KeyLen)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// IsUnkeyed reports whether a digest is a SHA-256, with which a source answers that does not know keys.
func IsUnkeyed(sum Sum) bool { return [16]byte(sum[16:]) != [16]byte{} }
