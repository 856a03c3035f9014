package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"mars/internal/sys/window"
)

// The receiver of a transfer builds the delta that connects the copied deltas with its own.

const (
	// maxComparisons is how many requests for digests run at a time. Each reads up to digestWindow of both disks.
	maxComparisons = 8
	// comparisonBytes is the memory of one: the digests of both sides, and the buffer for reading.
	comparisonBytes = 2*digestWindow/blockSize*digestSize + digestBuffer
)

// connector is one call of connect.
type connector struct {
	*copier
	to         *blockFile
	theirs     uint64
	compared   int64        // up to this offset
	unpaced    atomic.Int64 // bytes that were read since the last call of Pace
	unreadable int          // blocks
}

// connect fills a file with the blocks in which the start of a delta of the sender differs from the oldest own delta.
func (t *transfer) connect(ctx context.Context, f *blockFile, theirs uint64) error {
	return t.withCopier(ctx, func(blocks *copier) error {
		c := &connector{copier: blocks, to: f, theirs: theirs}
		err := window.Run(ctx, t.Budget, maxComparisons, t.Pause, func(q *window.Queue) error { return c.compareAll(ctx, q) })
		if err != nil {
			return err
		}
		t.advance(f.size - c.compared)
		return c.finish(func() error {
			sealErr := f.list.seal()
			completeErr := t.complete(ctx, f)
			return cmp.Or(sealErr, completeErr)
		})
	})
}

// compareAll compares the regions in which either side may have data.
func (c *connector) compareAll(ctx context.Context, q *window.Queue) error {
	for off := int64(0); off < c.to.size; {
		regions, err := c.nextRegions(ctx, byteRange{off, c.to.size - off})
		if err != nil {
			return err
		}
		for part := range slices.Chunk(regions, digestWindow/regionSize) {
			if read := c.unpaced.Swap(0); read > 0 {
				c.Pace(ctx, read)
			}
			if err := q.Go(c.comparison(ctx, part)); err != nil {
				return err
			}
		}
		if len(regions) < maxRegions {
			break
		}
		off = (regions[maxRegions-1] + 1) * regionSize
	}
	return nil
}

// nextRegions returns the next regions in which either side may have data.
func (c *connector) nextRegions(ctx context.Context, r byteRange) (regions []int64, err error) {
	first := r[0] / regionSize
	var text []byte
	err = c.Pause.Retry(ctx, func() (err error) {
		text, err = c.ask(ctx, request{Kind: askRegions, ID: c.theirs, Ranges: []byteRange{r}})
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &regions); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(regions, func(region int64) bool { return region < first || region >= c.to.regions() }) {
		return nil, fmt.Errorf("%w: the old replica names a region outside of %d+%d", syscall.EPROTO, r[0], r[1])
	}
	own, err := c.Store.regionsAt(ctx, c.oldest, r)
	regions = append(regions, own...)
	slices.Sort(regions)
	regions = slices.Compact(regions)
	return regions[:min(len(regions), maxRegions)], err
}

// rangeOf returns the part of the device in a region.
func (c *connector) rangeOf(region int64) (off, length int64) {
	return region * regionSize, min(regionSize, c.to.size-region*regionSize)
}

// comparison returns the request that compares some regions. Both sides read at the same time.
func (c *connector) comparison(ctx context.Context, regions []int64) window.Request {
	var ranges []byteRange
	for _, region := range regions {
		off, length := c.rangeOf(region)
		ranges = appendRange(ranges, off, length)
	}
	var have []byte // stays during an outage, so that the disk is read once
	var read int64
	fetch := func(ctx context.Context) (want []byte, err error) {
		var asking sync.WaitGroup
		var ownErr error
		asking.Go(func() { want, err = c.ask(ctx, request{Kind: askDigests, ID: c.theirs, Ranges: ranges}) })
		if have == nil {
			have, read, ownErr = c.Store.digestsAt(ctx, c.oldest, ranges)
		}
		asking.Wait()
		return want, cmp.Or(ownErr, err)
	}
	return window.Request{Bytes: comparisonBytes, Fetch: fetch, Commit: func(want []byte) error {
		if err := c.addDifferent(regions, want, have); err != nil {
			return err
		}
		off, length := c.rangeOf(regions[len(regions)-1])
		c.advance(off + length - c.compared)
		c.compared = off + length
		c.unpaced.Add(read)
		return nil
	}}
}

// addDifferent adds the blocks of some regions whose digests differ.
func (c *connector) addDifferent(regions []int64, want, have digestList) error {
	var empty []update
	var differing []byteRange
	for _, region := range regions {
		off, length := c.rangeOf(region)
		blocks := roundUp(length) / blockSize
		theirs, err := want.next(blocks)
		if err != nil {
			return err
		}
		own, _ := have.next(blocks) // digestsAt has made them
		for i := int64(0); i < blocks && len(theirs)+len(own) > 0; i++ {
			switch block := off/blockSize + i; theirs.of(i) {
			case unreadableDigest:
				empty, c.unreadable = appendEmpty(empty, span{block, 1}, slotUnreadable), c.unreadable+1
			case own.of(i):
			case blockDigest{}:
				empty = appendEmpty(empty, span{block, 1}, slotZero)
			default:
				differing = appendRange(differing, block*blockSize, blockSize)
			}
		}
	}
	if c.unreadable > maxUnreadable {
		return ErrUnreadable // the disk has failed as a whole, and can come back
	}
	// Also without entries: a Queue repeats its failed requests only while it is called.
	if err := c.requests.Go(window.Request{Commit: func([]byte) error { return c.to.list.append(empty) }}); err != nil {
		return err
	}
	return c.fetch(request{Kind: askBlocks, ID: c.theirs, Ranges: differing}, c.addBlocks, c.to.file.Datasync)
}

func (c *connector) addBlocks(data []byte, off int64) error {
	slot, err := c.to.appendSlots(data)
	if err != nil {
		return err
	}
	var updates []update
	for block := off / blockSize; len(data) > 0; block++ {
		updates = append(updates, update{span{block, 1}, entry{slot, c.to.checksum(block, slot, data[:blockSize])}})
		slot++
		data = data[blockSize:]
	}
	return c.to.list.append(updates)
}
