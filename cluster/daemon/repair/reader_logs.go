package repair

import (
	"context"
	"errors"

	"mars/internal/format/blockquery"
	"mars/internal/format/lineage"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// ReadLog reads a range of a log from another member, until use has returned nil for a copy. The state of that member's
// disk does not matter for its logs.
func (r *Reader) ReadLog(ctx context.Context, log logfile.Name, wanted extent.Range, use func(blockquery.LogCopy) error) error {
	ask := func(ctx context.Context, member string) (func() error, error) {
		start, err := r.readLog(ctx, member, log, extent.Range{Len: lineage.MaxEncoded})
		if err != nil {
			return nil, err
		}
		data, err := r.readLog(ctx, member, log, wanted)
		return func() error { return use(blockquery.LogCopy{Start: start, Data: data}) }, err
	}
	return r.askUntilUsed(ctx, refuseUnreachable, Request{}, ask)
}

var errEnough = errors.New("the range has arrived")

// readLog returns as much of a range of a log as a member has. It uses a subscription, which all releases know.
func (r *Reader) readLog(ctx context.Context, member string, log logfile.Name, wanted extent.Range) (data []byte, err error) {
	peer := r.cfg.Peer(member)
	if peer == nil {
		return nil, errNoConnection
	}
	err = peer.Log(ctx, string(r.cfg.Res), log.String(), wanted.Off, func(_ int64, piece []byte, durable int64, _ bool) error {
		data = append(data, piece...)
		if wanted.Off+int64(len(data)) >= min(wanted.End(), durable) {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return nil, err
	}
	return data[:min(wanted.Len, int64(len(data)))], nil
}
