package pitr

import (
	"context"
	"fmt"

	"mars/cluster/model/job"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
)

// A recovery point can lack blocks. A rollback leaves the current content of these blocks alone, and a clone gets them
// as bad blocks.

// namedRanges is how many ranges a message names.
const namedRanges = 4

func firstSpans(ranges extent.Ranges) schema.Spans {
	return schema.Spans(ranges[:min(len(ranges), namedRanges)])
}

// lackError returns why a rollback to a recovery point that lacks ranges needs --force. other is a further risk, or
// nil.
func (p *Controller) lackError(lacking extent.Ranges, other error) error {
	text := fmt.Sprintf("%s lacks %d bytes of that point in time, first %v; they keep their present content (--force accepts that)",
		p.r.Node, lacking.Bytes(), firstSpans(lacking))
	if other != nil {
		return job.NeedsForce.Errorf("%s; %w", text, other)
	}
	return job.NeedsForce.Errorf("%s", text)
}

// leftOut returns the ranges of a recovery point that a rollback does not write, and logs them. Without force there are
// none, so the rollback fails at a block that the recovery point lacks.
func (p *Controller) leftOut(ctx context.Context, snap *snapshot.Snapshot, force bool) (extent.Ranges, error) {
	if !force {
		return nil, nil
	}
	lacking, err := snapshot.Lacking(ctx, snap)
	for _, r := range lacking {
		p.r.Log.Error("a rollback or its undo leaves a range as it is, because its earlier content is lost", "offset", r.Off, "bytes", r.Len)
	}
	return lacking, err
}

// noteIncompleteUndo triggers the warning of ReportUndo, if an undo leaves ranges out.
func (p *Controller) noteIncompleteUndo(leftOut extent.Ranges) {
	if len(leftOut) == 0 {
		return
	}
	text := fmt.Sprintf("the undo of a rollback of %s has left out %d lost bytes, first %v, so reads can return outdated content there; "+
		"restore their files, and then run on %s: marsadm clear-disk-error %s",
		p.r.Res, leftOut.Bytes(), firstSpans(leftOut), p.r.Node, p.r.Res)
	p.undoWarning.Store(&text)
	p.r.Wake()
}

// ReportUndo adds the warning about an undo that has left ranges out. Its link keeps it across restarts, until the
// administrator has confirmed it.
func (p *Controller) ReportUndo(msgs message.Set) {
	published := message.Of(p.r.Res, p.r.Node).Get(p.r.Tree, message.KeyUndoLoss)
	confirmed := schema.DiskErrorSeen.Of(p.r.Res, p.r.Node).Read(p.r.Tree).Stamp > published.Lamport
	if text := p.undoWarning.Load(); text != nil {
		if *text != published.Text {
			msgs.Say(message.KeyUndoLoss, *text)
			return
		}
		p.undoWarning.CompareAndSwap(text, nil)
	}
	if published.Text != "" && !confirmed {
		msgs.Say(message.KeyUndoLoss, published.Text)
	}
}

// except returns a function that passes the parts of frames outside of some ranges to yield.
func except(ranges extent.Ranges, yield func(frame) error) func(frame) error {
	return func(f frame) error {
		for part, inside := range ranges.Split(extent.Range{Off: f.Off, Len: f.Len}) {
			if inside {
				continue
			}
			if err := yield(frame{f.Kind, part.Off, part.Len}); err != nil {
				return err
			}
		}
		return nil
	}
}

// readAroundLoss fills data from an address of the snapshot. It notes the blocks that no member can read as lost, for the
// address to of the clone, and gives them zeroes.
func (f *filler) readAroundLoss(data []byte, from, to int64) error {
	if err := f.read(data, from); !snapshot.IsBlockError(err) {
		return err
	}
	for block := range badblocks.Aligned(extent.Range{Off: from, Len: int64(len(data))}, badblocks.Block) {
		part := data[block.Off-from:][:block.Len]
		err := f.read(part, block.Off)
		if snapshot.IsBlockError(err) {
			clear(part)
			f.badBlocks.Add(extent.Range{Off: to + block.Off - from, Len: block.Len})
			err = member.CheckInheritable(f.badBlocks)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
