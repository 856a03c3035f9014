package scrub

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"

	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/storage/snapshot"
)

// chunkReader reads chunks and computes their digests: GMAC (NIST SP 800-38D) with a nonce of zeroes.
type chunkReader struct {
	header
	src  source
	mac  cipher.AEAD
	buf  []byte
	zero sum // of a chunk of zeroes

	keyed *scrubsums.Hasher // nil: the job has no Key
}

func (s *digestScanner) newChunkReader() (*chunkReader, error) {
	key := derive("key", s.job.Token)
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	r := &chunkReader{header: s.header, src: s.src, buf: snapshot.AlignedBuffer(int(min(max(readSize, s.chunk), s.size+s.chunk)))}
	if s.job.Key != 0 {
		r.keyed = new(scrubsums.NewHasher(s.job.Key))
	}
	if r.mac, err = cipher.NewGCM(block); err != nil {
		return nil, err
	}
	clear(r.buf[:r.chunk])
	r.zero = r.digest(r.buf[:r.chunk])
	return r, nil
}

// readSteps reads steps until the channel is closed.
func (s *digestScanner) readSteps(steps <-chan *digestStep) {
	var r *chunkReader // is created for the first step: a scan of few chunks needs few buffers
	for st := range steps {
		if r == nil {
			r, st.err = s.newChunkReader()
		}
		if st.err == nil {
			st.entries, st.err = r.read(nil, st.Range)
		}
		close(st.done)
	}
}

func (r *chunkReader) digest(p []byte) (s sum) {
	var nonce [12]byte
	r.mac.Seal(s[:0], nonce[:], nil, p)
	return s
}

// entryOf returns the entry of the chunk at an offset, and whether it has other bytes than zeroes.
func (r *chunkReader) entryOf(chunk []byte, off int64) (e entry, hasData bool) {
	e.off = off
	if r.keyed != nil {
		keyed := r.keyed.SumOf(chunk[:r.length(off)], off)
		le.PutUint64(e.sum[:], uint64(keyed))
		return e, keyed != 0
	}
	e.sum = r.digest(chunk)
	return e, e.sum != r.zero
}

// read appends the entries of a range of whole chunks. If the disk cannot read the range, it tries each chunk alone.
func (r *chunkReader) read(entries []entry, rg extent.Range) ([]entry, error) {
	err := r.src.ReadDirect(r.buf[:rg.Len], rg.Off)
	switch {
	case err == nil:
		clear(r.buf[rg.Len : (rg.Len+r.chunk-1)/r.chunk*r.chunk]) // zeroes fill up the last chunk of the device
		for at := int64(0); at < rg.Len; at += r.chunk {
			if e, hasData := r.entryOf(r.buf[at:][:r.chunk], rg.Off+at); hasData {
				entries = append(entries, e)
			}
		}
		return entries, nil
	case !errors.Is(err, snapshot.ErrUnreadable):
		return nil, fmt.Errorf("read %d bytes at %d: %w", rg.Len, rg.Off, err)
	case rg.Len <= r.chunk:
		return append(entries, entry{off: rg.Off, unreadable: true}), nil
	}
	for off := rg.Off; off < rg.End(); off += r.chunk {
		if entries, err = r.read(entries, extent.Range{Off: off, Len: r.length(off)}); err != nil {
			return nil, err
		}
	}
	return entries, nil
}
