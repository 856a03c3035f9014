package events

import (
	"crypto/sha256"
	"encoding/base64"
	"slices"

	"mars/internal/storage/eventlog"
	"mars/transport"
)

// asLink returns what is signed for an entry. No link of the tree has such a path, so the signature proves nothing else.
func asLink(origin string, e eventlog.Entry) transport.TreeEntry {
	return transport.TreeEntry{Path: ".events/" + origin, Value: string(e.Body), Stamp: e.Seq}
}

func sign(id *transport.Identity, origin string, e eventlog.Entry) string {
	proof := id.Prove([]transport.TreeEntry{asLink(origin, e)})
	return base64.RawStdEncoding.EncodeToString(slices.Concat(proof.Digests, proof.Signature))
}

// isSignedBy reports whether the node with that key has written an entry.
func isSignedBy(key, origin string, e eventlog.Entry) bool {
	raw, err := base64.RawStdEncoding.DecodeString(e.Signature)
	if err != nil || len(raw) < sha256.Size {
		return false
	}
	proof := &transport.Proof{Digests: raw[:sha256.Size], Signature: raw[sha256.Size:]}
	return proof.Covers(asLink(origin, e)) && proof.SignedBy(key)
}
