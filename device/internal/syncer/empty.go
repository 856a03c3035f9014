package syncer

import (
	"mars/device/internal/disk"
	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
)

// discardUnread discards the ranges of a query that are zero at the source, where that is cheaper than reading them. They
// count as equal. It returns the other ranges with their digests.
func (r *run) discardUnread(chunk *disk.Chunk, q blockquery.SyncQuery, sums []byte) (rest extent.Ranges, restSums []byte, err error) {
	var zeros, discard extent.Ranges
	next := sums
	for x := range q.Ranges.Pieces(q.Piece) {
		if blockquery.Sum(next) == (blockquery.Sum{}) {
			zeros.Add(x)
		}
		next = next[blockquery.SumLen:]
	}
	for _, z := range zeros {
		if r.Disk.DiscardIsCheaper(z.Off, z.Len) {
			discard.Add(z)
		}
	}
	if discard == nil {
		return q.Ranges, sums, nil
	}
	if err := chunk.Write(discard, nil); err != nil {
		return nil, nil, err
	}
	r.count(discard.Bytes(), 0)
	for x := range q.Ranges.Pieces(q.Piece) {
		if !discard.Overlaps(x) {
			rest.Add(x)
			restSums = append(restSums, sums[:blockquery.SumLen]...)
		}
		sums = sums[blockquery.SumLen:]
	}
	return rest, restSums, nil
}
