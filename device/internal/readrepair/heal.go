package readrepair

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"mars/device/internal/disk"
	"mars/internal/format/blockquery"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
)

// healJobs is how many blocks of a read are healed at a time, so that they share their round trips.
const healJobs = 32

// readHealing is ReadDisk for a read that has met a block which fails its checksum.
func (r *Reader) readHealing(p []byte, off int64, failure error) error {
	wanted := extent.Range{Off: off, Len: int64(len(p))}
	jobs, ctx := errgroup.WithContext(r.ctx)
	jobs.SetLimit(healJobs)
	for _, block := range r.blocksOf(wanted) {
		jobs.Go(func() error {
			if ctx.Err() != nil {
				return fmt.Errorf("%w; %v", failure, context.Cause(ctx))
			}
			return r.deliver(p, off, block, r.readCheckedBlock(block), failure)
		})
	}
	return jobs.Wait()
}

// readCheckedBlock reads a block of a range in which a checksum has failed, and heals or repairs it.
func (r *Reader) readCheckedBlock(block extent.Range) blockContent {
	data := make([]byte, block.Len)
	_, err := r.cfg.Disk.ReadAt(data, block.Off)
	if err == nil {
		return blockContent{data: data}
	}
	if mismatch, ok := errors.AsType[*disk.Mismatch](err); ok {
		return r.heal(mismatch)
	}
	return r.readBlock(block)
}

// heal asks the members for a block until one can tell its right content, and ends the mismatch with that.
func (r *Reader) heal(m *disk.Mismatch) blockContent {
	h := r.newHealing(m)
	ctx, cancel := context.WithTimeout(r.ctx, r.gracePeriod())
	defer cancel()
	if err := r.ask(ctx, h.request, h.use); err != nil {
		h.best.why = err
		return r.readAgain(m.Block, h.best)
	}
	switch err := r.cfg.Disk.Heal(m, h.best.data); {
	case errors.Is(err, disk.ErrOvertaken):
	case err != nil:
		r.rep.Log.Warn("cannot heal a block; its next read tries it again", "offset", m.Block.Off, "error", err)
	case m.Sum.Contradicts(h.best.data):
		r.rep.CorrectedChecksum(m.Block.Off)
	default:
		r.rep.Healed(m.Block.Off, m.Block.Len, r.cfg.Index.End())
	}
	return h.best
}

// healing judges the answers of the members about a block that fails its checksum.
type healing struct {
	*Reader
	mismatch *disk.Mismatch
	request  blockquery.Request // for the block at the position of the disk
	inCycle  []extent.Piece     // what the running cycle writes to the block, or has written already
	best     blockContent       // what the answers have told so far
}

func (r *Reader) newHealing(m *disk.Mismatch) *healing {
	h := &healing{Reader: r, mismatch: m, best: blockContent{missing: extent.Ranges{m.Block}}}
	if r.cfg.Writer.HasDirtyZone() {
		h.inCycle, _ = r.cfg.Index.LookupOldest(m.Block.Off, m.Block.End())
	}
	_, at, _ := r.cfg.Index.LookupWithBounds(m.Block.Off, m.Block.End()) // last, so that it includes a cycle that has ended
	h.request = blockquery.Request{Range: m.Block, Since: r.contentAt(at)}
	return h
}

var errUnproven = errors.New("its block does not match the checksum either")

// use returns nil if an answer proves the whole content of the block.
func (h *healing) use(a blockquery.Answer) error {
	if !h.mismatch.Sum.Contradicts(a.Data) {
		h.best = blockContent{data: a.Data}
		return nil
	}
	overwritten, err := h.moveTo(h.request, a)
	if err != nil {
		return err
	}
	overwritten = overwritten.Intersect(extent.Ranges{h.mismatch.Block})
	right, err := h.findMatch(bytes.Clone(a.Data), overwritten)
	switch {
	case err != nil:
		return err
	case right != nil:
		h.best = blockContent{data: right}
		return nil
	case len(overwritten) > 0:
		// The checksum cannot judge a part of a block, so that of the member has to do.
		if a.Checked && overwritten.Bytes() < h.best.missing.Bytes() {
			h.best = blockContent{data: a.Data, missing: overwritten}
		}
		return errOverwritten
	case a.Checked && h.confirmsDisk(a.Data):
		h.best = blockContent{data: a.Data}
		return nil
	}
	return errUnproven
}

// findMatch completes the content of a member until it matches the checksum; it returns nil if it never does. The
// parts that the member has overwritten come from this disk, where they may be intact.
func (h *healing) findMatch(content []byte, overwritten extent.Ranges) ([]byte, error) {
	m := h.mismatch
	if m.Found != nil {
		for _, part := range overwritten {
			start := part.Off - m.Block.Off
			copy(content[start:][:part.Len], m.Found[start:])
		}
	}
	for unapplied := h.inCycle; m.Sum.Contradicts(content); unapplied = unapplied[1:] {
		if len(unapplied) == 0 {
			return nil, nil
		}
		if err := h.apply(content, m.Block.Off, unapplied[:1]); err != nil {
			return nil, err
		}
	}
	return content, nil
}

// confirmsDisk reports whether the right content at the position of the disk shows that the checksum is wrong. It does
// not while a cycle writes to the block: the disk may have lost that write, and only the checksum tells that.
func (h *healing) confirmsDisk(content []byte) bool {
	return len(rangesOf(h.inCycle)) == 0 && bytes.Equal(content, h.mismatch.Found)
}

// checkPresent compares the present content of a range, which a member without checksums has supplied, with those of
// this disk. It leaves out the blocks that the range cuts, those with logged writes, and those that a scrub doubts.
func (r *Reader) checkPresent(p []byte, span extent.Range) error {
	for block := range badblocks.Aligned(span, disk.BlockSize) {
		if block != r.cfg.Writer.Blocks(block) {
			continue
		}
		mismatch := r.cfg.Disk.Contradiction(p[block.Off-span.Off:][:block.Len], block)
		if mismatch == nil {
			continue
		}
		suspect, _ := r.Doubts(block)
		isUnlogged := r.cfg.Index.Unlogged(extent.Ranges{block}).Bytes() == block.Len
		if isUnlogged && !suspect {
			return mismatch
		}
	}
	return nil
}

// FetchMatching replaces parts of p, which begins at off, by the content of members until isRight accepts p. It reports
// whether that has happened. It succeeds only if one request covers all that is wrong. A nil Reader has no members.
func (r *Reader) FetchMatching(ctx context.Context, p []byte, off int64, isRight func([]byte) bool) bool {
	if r == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, r.gracePeriod())
	defer cancel()
	for part := range (extent.Ranges{{Off: off, Len: int64(len(p))}}).Pieces(blockquery.MaxRead) {
		_, at, _ := r.cfg.Index.LookupWithBounds(part.Off, part.End())
		err := r.ask(ctx, blockquery.Request{Range: part, Since: r.contentAt(at)}, func(a blockquery.Answer) error {
			candidate := bytes.Clone(p)
			copy(candidate[part.Off-off:], a.Data)
			if !isRight(candidate) {
				return errUnproven
			}
			copy(p, candidate)
			return nil
		})
		if err == nil {
			return true
		}
	}
	return false
}
