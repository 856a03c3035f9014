package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"syscall"
)

// The two sides of a transfer compare the content at the start of one period each, by digests of blocks.

// The digests of a region are the byte zeroRegion, or dataRegion and digestSize bytes for each block.
const (
	zeroRegion = 0
	dataRegion = 1
	digestSize = 16
)

// blockDigest is zero for a block of zeroes.
type blockDigest [digestSize]byte

var unreadableDigest = blockDigest{1}

// readStart calls read with the content at the start of a period, which need not have a snapshot.
func (s *Store) readStart(id uint64, read func(*Snapshot) error) error {
	find := func() *period {
		s.view.RLock()
		defer s.view.RUnlock()
		if i := slices.IndexFunc(s.periods, func(p *period) bool { return p.ID == id }); i >= 0 {
			return s.periods[i]
		}
		return nil
	}
	start := &Snapshot{store: s, period: find()}
	if start.period == nil {
		return errChanged
	}
	start.info.Store(&Info{Spec: TransferSpec, Size: roundUp(start.period.Size)})
	if err := read(start); err != nil || find() != nil {
		return err
	}
	return errChanged
}

// blocksAt returns ranges of the content at the start of a period.
func (s *Store) blocksAt(id uint64, ranges []byteRange) ([]byte, error) {
	all := make([]byte, totalLength(ranges))
	return all, s.readStart(id, func(start *Snapshot) (err error) {
		for rest := all; len(ranges) > 0 && err == nil; rest, ranges = rest[ranges[0][1]:], ranges[1:] {
			err = start.ReadAt(rest[:ranges[0][1]], ranges[0][0])
		}
		return err
	})
}

// digestsAt returns the digests of a range of the content at the start of a period, and how many bytes it has read.
func (s *Store) digestsAt(ctx context.Context, id uint64, r byteRange) (digests []byte, read int64, err error) {
	buf := AlignedBuffer(int(min(regionSize, roundUp(r[1])+blockSize)))
	err = s.readStart(id, func(start *Snapshot) (err error) {
		for blocks := range regionSpans(r[0], r[0]+r[1]) {
			off, length := blocks.first*blockSize, blocks.n*blockSize
			end := min(off+length, start.period.Size)
			if n, zero, err := start.Extent(off, end); err == nil && zero && off+n == end {
				digests = append(digests, zeroRegion)
				continue
			}
			digests, err = appendDigests(append(digests, dataRegion), start, buf[:length], off)
			if read += length; err != nil || ctx.Err() != nil {
				break
			}
		}
		return cmp.Or(err, context.Cause(ctx))
	})
	return digests, read, err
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

// parseDigests returns the digest of each block of a range.
func parseDigests(raw []byte, r byteRange) ([]blockDigest, error) {
	list := make([]blockDigest, roundUp(r[1])/blockSize)
	for region := range slices.Chunk(list, regionBlocks) {
		if len(raw) == 0 || raw[0] != zeroRegion && len(raw) <= len(region)*digestSize {
			return nil, syscall.EPROTO
		}
		hasData := raw[0] != zeroRegion
		raw = raw[1:]
		for i := 0; hasData && i < len(region); i++ {
			region[i], raw = blockDigest(raw), raw[digestSize:]
		}
	}
	return list, nil
}

// connect fills a file with the blocks in which the start of a period of the sender differs from the oldest own period.
func (t *transfer) connect(ctx context.Context, f *blockFile, theirs uint64) error {
	for off := int64(0); off < f.size; off += digestWindow {
		window := byteRange{off, min(digestWindow, f.size-off)}
		rawWant, err := t.ask(ctx, request{Kind: askDigests, ID: theirs, Ranges: []byteRange{window}})
		if err != nil {
			return err
		}
		rawHave, read, err := t.Store.digestsAt(ctx, t.oldest, window)
		if err != nil {
			return err
		}
		want, err := parseDigests(rawWant, window)
		if err != nil {
			return err
		}
		have, _ := parseDigests(rawHave, window) // digestsAt has made them
		if err := t.addDifferent(ctx, f, theirs, off/blockSize, want, have); err != nil {
			return err
		}
		t.advance(window[1], read)
	}
	return f.file.Datasync()
}

// addDifferent adds the blocks from first on whose digests differ.
func (t *transfer) addDifferent(ctx context.Context, f *blockFile, theirs uint64, first int64, want, have []blockDigest) error {
	var updates []update
	var withData []byteRange
	for i, digest := range want {
		switch block := first + int64(i); digest {
		case unreadableDigest:
			updates, t.unreadable = append(updates, update{block, f.emptyEntry(block, slotUnreadable)}), t.unreadable+1
		case have[i]:
		case blockDigest{}:
			updates = append(updates, update{block, f.emptyEntry(block, slotZero)})
		default:
			withData = appendRange(withData, block*blockSize, blockSize)
		}
	}
	if t.unreadable > maxUnreadable {
		return ErrUnreadable // the disk has failed as a whole, and can come back
	}
	err := t.fetch(ctx, request{Kind: askBlocks, ID: theirs, Ranges: withData}, func(data []byte, off int64) error {
		slot, err := f.appendSlots(data)
		for block := off / blockSize; len(data) > 0; block, slot, data = block+1, slot+1, data[blockSize:] {
			updates = append(updates, update{block, entry{slot, f.checksum(block, slot, data[:blockSize])}})
		}
		return err
	})
	if err != nil || len(updates) == 0 {
		return err
	}
	slices.SortFunc(updates, func(a, b update) int { return cmp.Compare(a.block, b.block) })
	return cmp.Or(f.prepare(updates), f.writeEntries(updates))
}
