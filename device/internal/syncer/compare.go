package syncer

import (
	"context"
	"slices"
	"sync"

	"mars/device/internal/disk"
	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
	"mars/internal/sys/window"
)

const (
	// compareJobs is how many comparisons run ahead of the copy. The source still has their data in its page cache when
	// the copy asks for it.
	compareJobs  = 32
	localReaders = 3    // comparisons that read this disk at a time, and fill its page cache
	blockSize    = 4096 // the smallest piece that is compared
	maxDigests   = 4096 // for the whole pieces of one query
)

// compare starts the comparison of ranges, which passes the differences to copy.
func (p *pipeline) compare(ranges extent.Ranges) error {
	var differ extent.Ranges
	end := ranges[len(ranges)-1].End()
	p.planned = end
	return p.compares.Go(window.Job{
		Bytes:      disk.MaxRun, // the buffer for local reads
		FreesEarly: true,
		Run: func(ctx context.Context) (err error) {
			differ, err = p.differences(ctx, ranges)
			return p.fail(err)
		},
		Commit: func() error { return p.copy(differ, end) },
	})
}

// differences returns the parts of ranges that have to be copied. It compares a short difference again in blocks,
// because most of those are usually equal. A source that needs a request for each range is not asked again.
func (r *run) differences(ctx context.Context, ranges extent.Ranges) (extent.Ranges, error) {
	differ, err := r.comparePieces(ctx, ranges, r.Fine)
	if err != nil || r.Fine <= blockSize {
		return differ, err
	}
	var short, final extent.Ranges
	for _, d := range differ {
		if blockSize < d.Len && d.Len < r.Chunk {
			short.Add(d)
		} else {
			final.Add(d)
		}
	}
	if short == nil {
		return final, nil
	}
	blocks, err := r.comparePieces(ctx, short, blockSize)
	for _, b := range blocks {
		final.Add(b)
	}
	return final, err
}

// comparePieces returns the pieces of ranges that differ and have data at the source. It zeroes the other ones that
// differ.
func (r *run) comparePieces(ctx context.Context, ranges extent.Ranges, piece int64) (differ extent.Ranges, err error) {
	if len(ranges) == 0 {
		return nil, nil
	}
	chunk := r.Writer.BeginChunk(ranges)
	defer chunk.End()
	q := blockquery.SyncQuery{Kind: blockquery.Digests, Ranges: ranges, Piece: piece, Key: r.key}
	remote, err := r.ask(ctx, q, nil)
	if err != nil {
		rest, err := r.skipBadBlocks(chunk, ranges, err)
		if err != nil {
			return nil, err
		}
		return r.comparePieces(ctx, rest, piece)
	}
	for sum := range slices.Chunk(remote, blockquery.SumLen) {
		if blockquery.IsUnkeyed(blockquery.Sum(sum)) {
			q.Key = nil
		}
	}
	r.reading <- struct{}{}
	endReading := sync.OnceFunc(func() { <-r.reading })
	defer endReading()
	if q.Ranges, remote, err = r.discardUnread(chunk, q, remote); err != nil {
		return nil, r.noteDiskError(err)
	}
	local, err := r.Local.Answer(ctx, q, make([]byte, 0, len(remote)))
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		endReading()
		return r.compareAroundBadBlocks(ctx, q.Ranges, piece, err)
	}
	var zeros, bothZero extent.Ranges
	var same int64
	for x := range q.Ranges.Pieces(piece) {
		lost := r.badBlocks.Len > 0 && r.badBlocks.Overlaps(x.Off, x.Len)
		if lost {
			r.Report.Counters.SyncRepeated.Add(1)
		}
		switch want := blockquery.Sum(remote); {
		case want == blockquery.Sum(local) && !lost:
			same += x.Len
			if want == (blockquery.Sum{}) {
				bothZero.Add(x)
			}
		case want == blockquery.Sum{}:
			zeros.Add(x)
		default:
			differ.Add(x)
		}
		remote, local = remote[blockquery.SumLen:], local[blockquery.SumLen:]
	}
	for _, d := range differ {
		if d.Len >= r.Chunk { // the copy overwrites it without reading it
			r.Disk.DropCached(d.Off, d.Len)
		}
	}
	if err := chunk.Write(zeros, nil); err != nil {
		return nil, r.noteDiskError(err)
	}
	// If the index had a range during the read, writeback has touched the chunk since, or the disk had that content.
	chunk.FoundZeroes(r.Index.Unlogged(bothZero))
	r.count(same, zeros.Bytes())
	return differ, nil
}
