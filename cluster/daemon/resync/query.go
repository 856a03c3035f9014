package resync

import (
	"context"
	"errors"
	"slices"

	"mars/device"
	"mars/internal/format/blockquery"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/transport"
)

// querySource reads from a primary that answers queries about many ranges, which saves round trips.
type querySource struct{ *source }

// open returns the source of a resync, and the end of the log of the primary.
func (s *source) open(ctx context.Context) (device.SyncSource, logfile.Position, error) {
	const sector = 512
	_, end, err := querySource{s}.Ask(ctx, blockquery.SyncQuery{Kind: blockquery.Read, Ranges: extent.Ranges{{Len: sector}}}, nil)
	if badblocks.IsLoss(err) { // only the end of the log counts here
		err = nil
	}
	return newSiteSource(querySource{s}), end, err
}

// Ask implements blockquery.SyncSource. If the primary cannot read a part that it has not recorded as a bad block, Ask
// requests each range separately, also from other members.
func (s querySource) Ask(ctx context.Context, q blockquery.SyncQuery, dst []byte) ([]byte, logfile.Position, error) {
	if q.Kind == blockquery.Extents || !slices.ContainsFunc(q.Ranges, func(r extent.Range) bool { return s.isUnreadable(r.Off, r.Len) }) {
		if answer, end, err := s.askPrimary(ctx, q, dst); !isReadError(err) {
			return answer, end, err
		}
		// A disk that has failed as a whole cannot answer this question.
		if end, err := blockquery.CheckBadBlocks(ctx, s.askPrimary, q.Ranges); badblocks.IsLoss(err) {
			return dst, end, err
		}
	}
	if q.Kind == blockquery.Digests {
		q.Ranges = slices.Collect(q.Ranges.Pieces(unreadableUnit / q.Piece * q.Piece))
	}
	return (&blockquery.ByRange{RangeSource: s.source}).Ask(ctx, q, dst)
}

func (s querySource) askPrimary(ctx context.Context, q blockquery.SyncQuery, dst []byte) (_ []byte, end logfile.Position, err error) {
	if err := q.Check(); err != nil {
		return nil, end, err
	}
	if length := q.Ranges.Bytes(); q.Kind == blockquery.Read {
		defer s.reading.Add(-length)
		if err := s.s.checkRoom(s.reading.Add(length)); err != nil {
			return nil, end, err
		}
	}
	start := len(dst)
	take := func(part []byte) {
		dst = append(dst, part...)
		s.arrived.Add(int64(len(part)))
	}
	pos, err := s.primary.client.Query(ctx, string(s.s.res), q, take)
	for errors.Is(err, transport.ErrBusy) && wait.Sleep(ctx, s.s.cfg.RetryMin) == nil { // an error would end all requests under way
		dst = dst[:start]
		pos, err = s.primary.client.Query(ctx, string(s.s.res), q, take)
	}
	if err != nil {
		return dst, end, err
	}
	end, err = Position(pos)
	return dst, end, err
}
