package transport

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"mars/internal/format/blockquery"
)

// queryAnswerer is a Handler that also answers the queries of a resync. Without it such requests fail with
// errors.ErrUnsupported.
type queryAnswerer interface {
	// AnswerQuery appends the answer to a query. The position is as for ReadRange.
	AnswerQuery(ctx context.Context, peer, resource string, q blockquery.SyncQuery, dst []byte) ([]byte, Position, error)
}

// maxQueryBody holds blockquery.MaxRanges ranges with the largest numbers, in bytes.
const maxQueryBody = 64 * blockquery.MaxRanges

func (c *call) query() error {
	resource, err := c.resource()
	if err != nil {
		return err
	}
	var q blockquery.SyncQuery
	if err := c.body(maxQueryBody, &q); err != nil {
		return err
	}
	if err := q.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	h, ok := c.s.h.(queryAnswerer)
	if !ok {
		return fmt.Errorf("this node answers no queries: %w", errors.ErrUnsupported)
	}
	var dst []byte
	if q.Kind == blockquery.Read {
		buf := getBuffer(int(q.Ranges.Bytes()))
		defer putBuffer(buf)
		dst = (*buf)[:0]
	}
	return c.bulk(0, func(ctx context.Context) ([]byte, Position, error) {
		return h.AnswerQuery(ctx, c.peer, resource, q, dst)
	})
}

// Query asks about the peer's device, and passes each part of the answer to take when it arrives. The position is that
// of ReadRange.
func (p *Peer) Query(ctx context.Context, resource string, q blockquery.SyncQuery, take func([]byte)) (Position, error) {
	e := Error{Op: "query " + string(q.Kind), Resource: resource, Offset: q.Ranges[0].Off}
	room := blockquery.MaxSyncAnswer
	return p.frames(ctx, e, request{method: "POST", path: "/v1/query/", query: url.Values{}, body: q}, func(fr *frameReader) (Position, error) {
		return readReply(fr, 0, func(data []byte) error {
			room -= len(data)
			if room < 0 {
				return fmt.Errorf("%w: answer of more than %d bytes", errCorrupt, blockquery.MaxSyncAnswer)
			}
			take(data)
			return nil
		})
	})
}
