package snapshot

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"syscall"
)

// The two sides of a transfer compare the content at the start of one delta each, by digests of blocks.

// The digests of a region are the byte zeroRegion, or dataRegion and digestSize bytes for each block.
const (
	zeroRegion = 0
	dataRegion = 1
	digestSize = 16
)

// blockDigest is zero for a block of zeroes.
type blockDigest [digestSize]byte

var unreadableDigest = blockDigest{1}

// readStart calls read with the content at the start of a delta, which need not have a snapshot.
func (s *Store) readStart(id uint64, read func(*Snapshot) error) error {
	find := func() *delta {
		s.view.RLock()
		defer s.view.RUnlock()
		if i := slices.IndexFunc(s.deltas, func(p *delta) bool { return p.ID == id }); i >= 0 {
			return s.deltas[i]
		}
		return nil
	}
	start := &Snapshot{store: s, delta: find()}
	if start.delta == nil {
		return errChanged
	}
	start.info.Store(&Info{Spec: TransferSpec, Size: roundUp(start.delta.Size)})
	if err := read(start); err != nil || find() != nil {
		return err
	}
	return errChanged
}

// blocksAt returns ranges of the content at the start of a delta.
func (s *Store) blocksAt(id uint64, ranges []byteRange) ([]byte, error) {
	all := make([]byte, totalLength(ranges))
	err := s.readStart(id, func(start *Snapshot) error {
		rest := all
		for _, r := range ranges {
			offset, length := r[0], r[1]
			if err := start.ReadAt(rest[:length], offset); err != nil {
				return err
			}
			rest = rest[length:]
		}
		return nil
	})
	return all, err
}

// regionsAt returns the numbers of the first maxRegions regions of a range in which the content at the start of a delta
// is not known to be zero.
func (s *Store) regionsAt(ctx context.Context, id uint64, r byteRange) ([]int64, error) {
	regions := []int64{}
	err := s.readStart(id, func(start *Snapshot) error {
		for off, end := r[0], min(r[0]+r[1], start.delta.Size); off < end && len(regions) < maxRegions && ctx.Err() == nil; {
			n, zero, err := start.Extent(off, end)
			if err != nil {
				n = 1 // the digests of the region tell more
			} else if zero {
				off += n
				continue
			}
			for stop := off + n; off < stop && len(regions) < maxRegions; off += regionSize - off%regionSize {
				regions = append(regions, off/regionSize)
			}
		}
		return context.Cause(ctx)
	})
	return regions, err
}

// Lengths of the reads for digests, in bytes.
const (
	digestBuffer = 1 << 20
	shortestRead = 64 << 10 // asking for each short hole costs more than reading it
)

// digestsAt returns the digests of ranges of the content at the start of a delta, and how many bytes it has read.
func (s *Store) digestsAt(ctx context.Context, id uint64, ranges []byteRange) ([]byte, int64, error) {
	var d digester
	err := s.readStart(id, func(start *Snapshot) error {
		d.snap = start
		for _, r := range ranges {
			for blocks := range regionSpans(r[0], r[0]+r[1]) {
				if err := context.Cause(ctx); err != nil {
					return err
				}
				if err := d.addRegion(blocks); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	return d.digests, d.read, nil
}

// digester is one call of digestsAt.
type digester struct {
	snap    *Snapshot
	buf     []byte
	digests []byte
	read    int64 // bytes
}

// addRegion adds the digests of blocks of one region. It does not read what is known to be zero.
func (d *digester) addRegion(blocks span) error {
	start, end := blocks.first*blockSize, (blocks.first+blocks.n)*blockSize
	for off := start; off < end; {
		n, zero, err := d.snap.Extent(off, min(end, d.snap.delta.Size))
		if err != nil || off+n >= d.snap.delta.Size {
			n = end - off
		}
		if zero && n == end-start {
			d.digests = append(d.digests, zeroRegion)
			return nil
		}
		if off == start {
			d.digests = append(d.digests, dataRegion)
		}
		if zero && n >= blockSize {
			d.digests = append(d.digests, make([]byte, n/blockSize*digestSize)...)
			off += n - n%blockSize
			continue
		}
		n = min(max(roundUp(n), shortestRead), digestBuffer, end-off)
		if int64(len(d.buf)) < n {
			d.buf = AlignedBuffer(int(n))
		}
		if d.digests, err = appendDigests(d.digests, d.snap, d.buf[:n], off); err != nil {
			return err
		}
		off += n
		d.read += n
	}
	return nil
}

// appendDigests reads blocks into buf, and appends their digests.
func appendDigests(digests []byte, snap *Snapshot, buf []byte, off int64) ([]byte, error) {
	err := snap.ReadDirect(buf, off)
	if _, damaged := errors.AsType[damagedError](err); damaged || errors.Is(err, ErrUnreadable) {
		half := len(buf) / blockSize / 2 * blockSize
		if half == 0 {
			return append(digests, unreadableDigest[:]...), nil
		}
		if digests, err = appendDigests(digests, snap, buf[:half], off); err != nil {
			return nil, err
		}
		return appendDigests(digests, snap, buf[half:], off+int64(half))
	}
	for block := range slices.Chunk(buf, blockSize) {
		var sum [sha256.Size]byte
		if !bytes.Equal(block, zeroBlock[:]) {
			sum = sha256.Sum256(block)
		}
		digests = append(digests, sum[:digestSize]...)
	}
	return digests, err
}

// digestList is the unread part of a result of digestsAt.
type digestList []byte

// next removes the digests of a region with so many blocks.
func (l *digestList) next(blocks int64) (regionDigests, error) {
	raw, n := *l, blocks*digestSize
	if len(raw) > 0 && raw[0] == zeroRegion {
		n = 0
	}
	if int64(len(raw)) <= n {
		return nil, syscall.EPROTO
	}
	*l = raw[1+n:]
	return regionDigests(raw[1 : 1+n]), nil
}

// regionDigests has the digests of the blocks of a region. It is empty for zeroes.
type regionDigests []byte

func (r regionDigests) of(block int64) blockDigest {
	if len(r) == 0 {
		return blockDigest{}
	}
	return blockDigest(r[block*digestSize:])
}
