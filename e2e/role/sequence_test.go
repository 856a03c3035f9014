//go:build e2e

package role

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"mars/e2e/internal/rig"
)

const (
	sequenceSize  = 256 * rig.MiB // of a sparse disk that no sequence fills
	sequenceBlock = 4096
	flushEvery    = 4 // writes
)

// sequence writes one block after the other. It overwrites none, so a later write cannot hide a lost one.
type sequence struct {
	node   *rig.Node
	device string
	id     uint64
	stop   func() // closes the client, also if a request waits

	mu      sync.Mutex
	writes  []answeredWrite
	flushed int // number of writes before the last answered FLUSH
	err     error
}

type answeredWrite struct{ began, ended time.Time }

var sequences atomic.Uint64

// startSequence returns when the first writes are flushed. After an error the client stays connected, like a file system.
func startSequence(n *rig.Node, device string, pause time.Duration) *sequence {
	n.T.Helper()
	s := beginSequence(n, device, pause)
	s.continues(0)
	return s
}

// beginSequence is startSequence without the wait.
func beginSequence(n *rig.Node, device string, pause time.Duration) *sequence {
	n.T.Helper()
	s, client := &sequence{node: n, device: device, id: sequences.Add(1)}, n.Dial(device)
	ctx, cancel := context.WithCancel(n.T.Context())
	end := rig.Often(n.T, pause, func() {
		if s.err != nil {
			return
		}
		i, began := len(s.writes), time.Now()
		err := client.Write(ctx, s.block(i), int64(i)*sequenceBlock)
		s.note(err, func() { s.writes = append(s.writes, answeredWrite{began, time.Now()}) })
		if err == nil && (i+1)%flushEvery == 0 {
			s.note(client.Flush(ctx), func() { s.flushed = i + 1 })
		}
	})
	s.stop = func() { cancel(); client.Close(); end() }
	return s
}

// note records the answer to a request.
func (s *sequence) note(err error, succeeded func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	if err == nil {
		succeeded()
	}
}

func (s *sequence) answered() ([]answeredWrite, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writes, s.err
}

// block returns the incompressible data of a write.
func (s *sequence) block(i int) []byte {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], s.id<<32|uint64(i))
	data := make([]byte, sequenceBlock)
	_, _ = rand.NewChaCha8(key).Read(data) // it never fails
	return data
}

// continues waits until a write that begins after span is flushed. No request may have failed.
func (s *sequence) continues(span time.Duration) {
	s.node.T.Helper()
	from := time.Now().Add(span)
	s.node.WaitFor("the client makes progress", func() bool {
		writes, err := s.answered()
		if err != nil {
			s.node.T.Fatalf("a request on %s has failed after %d writes: %v", s.node.Name, len(writes), err)
		}
		return len(writes) > flushEvery && writes[len(writes)-flushEvery-1].began.After(from)
	})
}

// compare returns the number of answered writes that the device of n has, and the others. Those must be the last ones.
func (s *sequence) compare(n *rig.Node) (kept int, lost []answeredWrite) {
	n.T.Helper()
	writes, _ := s.answered()
	client, image := n.Dial(s.device), make([]byte, len(writes)*sequenceBlock)
	defer client.Close()
	for off := 0; off < len(image); off += rig.MiB {
		if _, err := client.ReadAt(image[off:min(off+rig.MiB, len(image))], int64(off)); err != nil {
			n.T.Fatalf("read %s on %s: %v", s.device, n.Name, err)
		}
	}
	for i := range writes {
		if !bytes.HasPrefix(image[i*sequenceBlock:], s.block(i)) {
			continue
		}
		if i != kept {
			n.T.Fatalf("%s has write %d, but lacks write %d", n.Name, i, kept)
		}
		kept++
	}
	return kept, writes[kept:]
}

// finish stops a client that must still work, and must have lost no write.
func (s *sequence) finish() {
	s.node.T.Helper()
	s.continues(0)
	if kept, lost := s.compare(s.node); len(lost) > 0 {
		s.node.T.Fatalf("%d answered writes after the first %d are lost", len(lost), kept)
	}
	s.stop()
}

// spanOf returns the least time that has passed in marsd between the first and the last of the writes.
func spanOf(writes []answeredWrite) time.Duration {
	if len(writes) < 2 {
		return 0
	}
	return writes[len(writes)-1].began.Sub(writes[0].ended)
}
