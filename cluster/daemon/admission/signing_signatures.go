package admission

import (
	"bytes"
	"sync"

	"mars/transport"
)

// maxSignatures bounds the remembered signatures. Each one holds up to 2 KiB of digests.
const maxSignatures = 512

// signatures verifies each signature once, although it covers several links and arrives from several peers at the same
// time. The zero value is ready.
type signatures struct {
	mu     sync.Mutex
	recent map[string]verification // by signature
}

// verification is the result for one signature with these digests and this key.
type verification struct {
	digests []byte
	key     string
	valid   func() bool
}

// valid reports whether the node with that key has made the signature.
func (s *signatures) valid(p *transport.Proof, key string) bool {
	s.mu.Lock()
	v, known := s.recent[string(p.Signature)]
	if !known || v.key != key || !bytes.Equal(v.digests, p.Digests) {
		if s.recent == nil || len(s.recent) >= maxSignatures {
			s.recent = make(map[string]verification)
		}
		v = verification{p.Digests, key, sync.OnceValue(func() bool { return p.SignedBy(key) })}
		s.recent[string(p.Signature)] = v
	}
	s.mu.Unlock()
	return v.valid()
}
