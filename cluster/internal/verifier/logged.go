package verifier

import (
	"context"
	"hash/maphash"
	"io"
	"slices"
	"sort"

	"mars/cluster/history"
	"mars/internal/verify"
	"mars/logfile"
)

// Without a majority the log decides: a copy is right in a sector if it has the last write to that sector.

const (
	sectorSize = 512
	// maxLoggedBytes limits the ranges for which one pass over the logs collects digests, and so their memory.
	maxLoggedBytes = 256 << 20
)

// loggedSectors has a digest of the last write to each sector of some ranges, as far as the logs have one.
type loggedSectors struct {
	ranges []verify.Range // in ascending order
	seed   maphash.Seed
	sums   map[int64]uint64 // by offset
}

func newLoggedSectors(ranges []verify.Range) *loggedSectors {
	return &loggedSectors{ranges, maphash.MakeSeed(), make(map[int64]uint64)}
}

// add notes a write. data is nil for zeroes.
func (l *loggedSectors) add(write verify.Range, data []byte) {
	var zeroes [sectorSize]byte
	first := sort.Search(len(l.ranges), func(i int) bool { return l.ranges[i].End() > write.Off })
	for _, r := range l.ranges[first:] {
		if r.Off >= write.End() {
			return
		}
		for off := max(r.Off, write.Off) &^ (sectorSize - 1); off < min(r.End(), write.End()); off += sectorSize {
			switch {
			case off < write.Off || off+sectorSize > write.End():
				delete(l.sums, off)
			case data == nil:
				l.sums[off] = maphash.Bytes(l.seed, zeroes[:])
			default:
				l.sums[off] = maphash.Bytes(l.seed, data[off-write.Off:][:sectorSize])
			}
		}
	}
}

// contradicted returns the offsets in p of the sectors that differ from their last write. p is the content at off.
func (l *loggedSectors) contradicted(p []byte, off int64) (list []int) {
	for at := 0; at+sectorSize <= len(p); at += sectorSize {
		if sum, known := l.sums[off+int64(at)]; known && sum != maphash.Bytes(l.seed, p[at:][:sectorSize]) {
			list = append(list, at)
		}
	}
	return list
}

// correct replaces the sectors of p that the log contradicts, if other has their last write.
func (l *loggedSectors) correct(p, other []byte, off int64) {
	for _, at := range l.contradicted(p, off) {
		if sector := other[at:][:sectorSize]; l.contradicted(sector, off+int64(at)) == nil {
			copy(p[at:], sector)
		}
	}
}

// read notes the writes of a log up to a position.
func (l *loggedSectors) read(ctx context.Context, chain *logfile.Chain, end logfile.Position) error {
	r, err := chain.NewReader(end.Log, logfile.ReaderOptions{End: end.Offset})
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		rec, err := r.Next(ctx)
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		switch length, err := rec.Length(); {
		case err != nil:
			return err
		case rec.Code == logfile.CodeWrite:
			l.add(verify.Range{Off: rec.Pos, Len: length}, rec.Data)
		case length > 0:
			l.add(verify.Range{Off: rec.Pos, Len: length}, nil)
		}
	}
}

// readLogs returns the last writes to some ranges, from the logs of this node that lead to its present without a gap.
func (e *env) readLogs(ctx context.Context, ranges []verify.Range) *loggedSectors {
	l := newLoggedSectors(ranges)
	chain, eng := e.r.Storage()
	if eng == nil {
		return l
	}
	h, ends := history.Read(e.r.Links(), e.r.Res), []logfile.Position{eng.Status().IngestEnd}
	for {
		log := ends[len(ends)-1].Log
		link, known := h.Lineage(log)
		if !known || link.Gap || link.Prev.Log.IsZero() || link.Prev.Log.Seq >= log.Seq {
			break
		}
		ends = append(ends, logfile.Position{Log: link.Prev.Log, Offset: link.Prev.Offset})
	}
	for _, end := range slices.Backward(ends) {
		if l.read(ctx, chain, end) != nil {
			clear(l.sums) // the deleted or damaged log can have later writes
		}
	}
	return l
}
