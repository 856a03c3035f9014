package transport

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// MaxProven is the most entries that one Proof covers.
const MaxProven = 64

// Proof is the signature of a node over some of its entries, so that other nodes can relay them but not forge them. A
// symlink cannot hold it, so it travels beside the entries, also from node to node. It is immutable.
type Proof struct {
	Digests   []byte `json:"digests"` // the SHA-256 of each entry
	Signature []byte `json:"signature"`
}

// signatureContext begins the signed message, so that the signature is valid for nothing else.
const signatureContext = "mars links v1\x00"

func entryDigest(e TreeEntry) [sha256.Size]byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 256), uint64(e.Stamp))
	b = append(append(b, e.Path...), 0) // no path has a NUL byte
	return sha256.Sum256(append(b, e.Value...))
}

// Prove signs at most MaxProven entries that this node has written.
func (id *Identity) Prove(entries []TreeEntry) *Proof {
	p := &Proof{Digests: make([]byte, 0, len(entries)*sha256.Size)}
	for _, e := range entries {
		sum := entryDigest(e)
		p.Digests = append(p.Digests, sum[:]...)
	}
	p.Signature = ed25519.Sign(id.key, p.message())
	return p
}

func (p *Proof) message() []byte { return append([]byte(signatureContext), p.Digests...) }

// Covers reports whether the signature covers this entry. A nil Proof covers nothing.
func (p *Proof) Covers(e TreeEntry) bool {
	if p == nil {
		return false
	}
	sum := entryDigest(e)
	for d := range slices.Chunk(p.Digests, sha256.Size) {
		if bytes.Equal(d, sum[:]) {
			return true
		}
	}
	return false
}

// SignedBy reports whether the node with that key has made the signature.
func (p *Proof) SignedBy(key string) bool {
	public, err := keyText.DecodeString(key)
	return err == nil && len(public) == ed25519.PublicKeySize && ed25519.Verify(public, p.message(), p.Signature)
}

// wellFormed reports whether a signature from a peer keeps the limits.
func (p *Proof) wellFormed() bool {
	return p != nil && len(p.Digests) <= MaxProven*sha256.Size && len(p.Signature) == ed25519.SignatureSize
}

// wireSize returns an upper bound for the size of the signature in JSON, in bytes.
func (p *Proof) wireSize() int { return 2 * (len(p.Digests) + len(p.Signature) + 32) }
