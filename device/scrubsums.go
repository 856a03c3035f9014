package device

import (
	"context"
	"errors"
	"iter"

	"mars/device/internal/disk"
	"mars/internal/storage/scrubsums"
	"mars/internal/storage/snapshot"
)

// This file turns the scrub checksums that the versions 0.6 and 0.7 have stored into block checksums. Otherwise the
// first block checksums would cover the corruption that has happened since the last scrub.

// trackUnloggedWrites returns the hook that tells the scrub checksums of the writes that no memtable has, and then
// calls next, which may be nil.
func (e *Engine) trackUnloggedWrites(next disk.Hook) disk.Hook {
	if e.cfg.EditSigns == nil {
		return next
	}
	return func(why disk.Cause, ranges iter.Seq2[int64, int64]) error {
		if why != disk.ByWriteback {
			e.cfg.EditSigns.ScrubSums().Writing(ranges)
		}
		if next == nil {
			return nil
		}
		return next(why, ranges)
	}
}

// maxMisses is the number of chunks in a row that no member has right, after which none is asked any more. Otherwise a
// disk that has changed everywhere would cost a round trip for each chunk.
const maxMisses = 32

// scrubSumsImport is one pass over the scrub checksums.
type scrubSumsImport struct {
	*Engine
	table  *scrubsums.Table
	buf    []byte
	misses int
}

// importScrubSums gives each chunk that has a scrub checksum the block checksums of its verified content, and then
// removes the scrub checksums.
func (e *Engine) importScrubSums(ctx context.Context, pace Pacer) error {
	pass := scrubSumsImport{Engine: e, table: e.cfg.EditSigns.ScrubSums()}
	if pass.table == nil {
		return nil
	}
	for d := range pass.table.Digests() {
		if !e.disk.KeepsChecksums() {
			return errors.New("they were dropped meanwhile")
		}
		if !pass.needs(d) {
			continue
		}
		if err := errors.Join(pass.importChunk(ctx, d), context.Cause(ctx), pace(ctx, d.Len)); err != nil {
			return err
		}
	}
	if err := e.disk.SyncChecksums(); err != nil {
		return err
	}
	e.cfg.EditSigns.DiscardScrubSums()
	return nil
}

// needs reports whether a chunk has to be read.
func (x *scrubSumsImport) needs(d scrubsums.Digest) bool {
	if d.End() > x.Size() || x.disk.IsChecked(d.Range) || x.disk.BadBlocks().All().Overlaps(d.Range) {
		return false
	}
	for piece := range x.Layout().Pieces(d.Off, d.Len) {
		if piece.Hole {
			return false
		}
	}
	length, zero := x.intactExtent(d.Off, d.End())
	isStillEmpty := d.IsZero() && zero && length == d.Len
	return !isStillEmpty
}

// importChunk stores the checksums of a chunk. If the chunk has changed, these are the checksums of the content that a
// member still has, so that the next read heals it.
func (x *scrubSumsImport) importChunk(ctx context.Context, d scrubsums.Digest) error {
	if int64(len(x.buf)) < d.Len {
		x.buf = snapshot.AlignedBuffer(int(d.Len))
	}
	chunk := x.buf[:d.Len]
	own := x.disk.ForSnapshots(&x.readRepairer)
	if err := own.ReadDirect(chunk, d.Off); err != nil {
		if x.disk.IsBadSector(err) {
			return nil // the fill passes the rest of the chunk
		}
		return err
	}
	isUnwritten := func() bool { return x.table.IsUnwritten(d.Range) }
	isIntact := d.Matches(chunk)
	if !isIntact && (!isUnwritten() || !x.fetchVerified(ctx, d, chunk)) {
		return nil
	}
	if err := x.disk.AssumeContent(chunk, d.Off, isUnwritten); err != nil || isIntact {
		return err
	}
	_ = own.ReadDirect(chunk, d.Off) // a block that cannot be healed now is recorded as bad, and is tried again
	return nil
}

// fetchVerified replaces the content of a changed chunk by that with its digest, and reports whether a member has it.
func (x *scrubSumsImport) fetchVerified(ctx context.Context, d scrubsums.Digest, chunk []byte) bool {
	if x.misses < maxMisses && x.readRepair.FetchMatching(ctx, chunk, d.Off, d.Matches) {
		x.misses = 0
		return true
	}
	x.misses++
	if ctx.Err() == nil && x.table.IsUnwritten(d.Range) {
		x.cfg.EditSigns.NoteChange(d.Range)
	}
	return false
}
