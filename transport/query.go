package transport

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"mars/internal/format/syncquery"
)

// queryAnswerer is a Handler that also answers the queries of a resync. Without it such requests fail with
// errors.ErrUnsupported.
type queryAnswerer interface {
	// AnswerQuery appends the answer to a query. The position is as for ReadRange.
	AnswerQuery(ctx context.Context, peer, resource string, q syncquery.Query, dst []byte) ([]byte, Position, error)
}

// maxQueryBody holds syncquery.MaxRanges ranges with the largest numbers, in bytes.
const maxQueryBody = 64 * syncquery.MaxRanges

func (c *call) query() error {
	resource, err := c.resource()
	if err != nil {
		return err
	}
	var q syncquery.Query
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
	if q.Kind == syncquery.Read {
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
func (p *Peer) Query(ctx context.Context, resource string, q syncquery.Query, take func([]byte)) (Position, error) {
	e := Error{Op: "query " + string(q.Kind), Resource: resource, Offset: q.Ranges[0].Off}
	room := syncquery.MaxAnswer
	return p.frames(ctx, e, request{method: "POST", path: "/v1/query/", query: url.Values{}, body: q}, func(fr *frameReader) (Position, error) {
		return readReply(fr, 0, func(data []byte) error {
			room -= len(data)
			if room < 0 {
				return fmt.Errorf("%w: answer of more than %d bytes", ErrCorrupt, syncquery.MaxAnswer)
			}
			take(data)
			return nil
		})
	})
}
