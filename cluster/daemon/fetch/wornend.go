package fetch

import (
	"mars/internal/format/logrecord"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// wornOverlapBytes is how much is compared if the last overlapBytes of a copy have a bad sector. It leaves room for a
// whole record before that sector.
const wornOverlapBytes = 2 * logrecord.MaxTotal

// wornEnd repairs bad sectors at the end of a copy, because the kernel cannot append to a block that it cannot read.
// The sectors get the bytes of the source, if the readable rest proves that the source has the same log.
type wornEnd struct {
	chain *logfile.Chain
	log   logfile.Name
	start int64 // offset of content, at the start of a block

	content []byte        // of the copy, and of the source in bad
	bad     extent.Ranges // the copy cannot be read there
	failure error         // of a read in bad
}

func newWornEnd(chain *logfile.Chain, log logfile.Name, end int64) *wornEnd {
	compared := extent.Between(max(0, end-wornOverlapBytes), end)
	return &wornEnd{chain: chain, log: log, start: badblocks.Blocks(compared).Off}
}

// read fills mine with the next bytes of the copy, and with those of theirs for each bad sector.
func (w *wornEnd) read(mine, theirs []byte, off int64) error {
	for sector := range badblocks.Aligned(extent.Range{Off: off, Len: int64(len(mine))}, badblocks.Sector) {
		part := mine[sector.Off-off:][:sector.Len]
		_, err := w.chain.ReadAt(w.log, part, sector.Off)
		if badblocks.IsMediumError(err) {
			copy(part, theirs[sector.Off-off:])
			w.bad.Add(sector)
			w.failure = err
		} else if err != nil {
			return err
		}
	}
	w.content = append(w.content, mine...)
	return nil
}

// repair rewrites the blocks with bad sectors, after the readable rest was found equal. It fails if that rest does not
// prove that both are the same log.
func (w *wornEnd) repair() error {
	compared := extent.Range{Off: w.start, Len: int64(len(w.content))}
	if len(w.bad) > 0 && !w.identifiesLog(compared) {
		return w.failure
	}
	for block := range badblocks.Aligned(compared, badblocks.Block) {
		if w.bad.Overlaps(block) {
			_ = w.chain.Mend(w.log, w.content[block.Off-w.start:][:block.Len], block.Off) // an append that needs the block fails, too
		}
	}
	return nil
}

// identifiesLog reports whether the readable part of a range at the end of the copy has the header or the trailer of a
// record. These differ between two logs, and data alone can be equal.
func (w *wornEnd) identifiesLog(compared extent.Range) bool {
	for _, sound := range (extent.Ranges{compared}).Subtract(w.bad) {
		hasFirstHeader := sound.Off == 0 && sound.Len >= logrecord.HeaderSize
		hasLastTrailer := sound.End() == compared.End() && sound.Len >= logrecord.TrailerSize
		if hasFirstHeader || hasLastTrailer || sound.Len > logrecord.MaxTotal {
			return true
		}
	}
	return false
}
