package archiver

import (
	"context"
	"errors"
	"fmt"

	"mars/internal/storage/archive"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
)

// maxBadBlocks is how many ranges one image can leave out. The file of the targets has to hold them.
const maxBadBlocks = 512

// addReadable adds those blocks of a range that some member can read, and notes the others in the pending image.
func (w *writer) addReadable(ctx context.Context, b *archive.Builder, src content, span extent.Range) error {
	buf := make([]byte, badblocks.Block)
	for block := range badblocks.Aligned(span, badblocks.Block) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		switch err := src.ReadAt(buf[:block.Len], block.Off); {
		case err == nil:
			b.AddBlocks(block.Off, buf[:block.Len])
		case errors.Is(err, snapshot.ErrUnreadable):
			w.Pending.Lost = w.Pending.Lost.Union(extent.Ranges{block})
		default:
			return err
		}
	}
	if len(w.Pending.Lost) > maxBadBlocks || w.Pending.Lost.Bytes() > badblocks.MaxBytes {
		return fmt.Errorf("%w: no member can read %d ranges with %d bytes", errUnusable, len(w.Pending.Lost), w.Pending.Lost.Bytes())
	}
	return nil
}

// saveBadBlocks saves the target before a part is stored that leaves out blocks. After a restart that part is not read
// again.
func (w *writer) saveBadBlocks(part extent.Range) error {
	if !w.Pending.Lost.Overlaps(part) {
		return nil
	}
	return w.save()
}

// badBlocksBelow returns the ranges that the pending image has to read again, because the image below it lacks them.
func (t *target) badBlocksBelow() extent.Ranges {
	switch t.Pending.Below {
	case "":
		return nil
	case t.Day.ID:
		return t.Day.Lost
	}
	return t.Step.Lost
}

// unwrapped returns the target that a stored one stands for. Versions 0.6 and 0.7 have stored a target with bad blocks
// inside one without images.
func (t target) unwrapped() target {
	if t.Withheld != nil {
		return *t.Withheld
	}
	return t
}
