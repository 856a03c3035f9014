package syncer

import (
	"context"

	"mars/device/internal/disk"
	"mars/internal/format/blockquery"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/sys/window"
)

// copyJobs is how many copies can be ahead of the cursor, so that one slow connection does not stop the others.
const copyJobs = 4 * window.MaxJobs

// copy starts to copy ranges, which are the last ones that differ before end.
func (p *pipeline) copy(differ extent.Ranges, end int64) error {
	advanceTo := func(done int64) func() error { return func() error { p.advance(done); return nil } }
	b := batcher{maxBytes: p.Chunk, emit: func(ranges extent.Ranges) error {
		return p.copies.Go(window.Job{
			Bytes:      ranges.Bytes(),
			FreesEarly: true,
			Run:        func(ctx context.Context) error { return p.fail(p.copyRanges(ctx, ranges)) },
			Commit:     advanceTo(ranges[len(ranges)-1].End()),
		})
	}}
	for _, d := range differ {
		if err := b.add(d); err != nil {
			return err
		}
	}
	if err := b.close(); err != nil {
		return err
	}
	return p.copies.Go(window.Job{FreesEarly: true, Commit: advanceTo(end)})
}

// copyRanges copies at most disk.MaxRun bytes with one query. After an outage it writes the part that has arrived,
// which the next resync finds equal. So a slow network that breaks often still makes progress.
func (r *run) copyRanges(ctx context.Context, ranges extent.Ranges) error {
	buf := disk.Buffers.Get().(*[disk.MaxRun]byte)
	defer disk.Buffers.Put(buf)
	chunk := r.Writer.BeginChunk(ranges)
	defer chunk.End()
	data, err := r.ask(ctx, blockquery.SyncQuery{Kind: blockquery.Read, Ranges: ranges}, buf[:0])
	if badblocks.IsLoss(err) {
		rest, err := r.skipBadBlocks(chunk, ranges, err)
		if rest == nil {
			return err
		}
		return r.copyRanges(ctx, rest)
	}
	ranges = firstBytes(ranges, int64(len(data)))
	if ranges == nil {
		return err
	}
	if err := chunk.Write(ranges, data); err != nil {
		return r.noteDiskError(err)
	}
	r.count(0, ranges.Bytes())
	// The kernel writes this while the next part is read. The next flush reports an error.
	_ = r.Disk.StartWriteOut(ranges[0].Off, ranges[len(ranges)-1].End()-ranges[0].Off)
	return err
}

// firstBytes returns the beginning of ranges, with at most n bytes.
func firstBytes(ranges extent.Ranges, n int64) (first extent.Ranges) {
	for _, r := range ranges {
		first.Add(extent.Range{Off: r.Off, Len: min(r.Len, n)})
		n -= r.Len
	}
	return first
}
