package transport

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"

	"mars/internal/format/blockquery"
)

// readRepairer is a Handler that also answers reads for another member. Without it such requests fail with errors.ErrUnsupported.
type readRepairer interface {
	// ReadForMember returns an encoded blockquery.Answer.
	ReadForMember(ctx context.Context, peer, resource string, off, length int64, since string) ([]byte, error)
}

// readRepair is a request of the class tree, because an application waits for it. It takes no slot of that class: a disk that
// hangs must not stop the exchange of links.
func (c *call) readRepair() error {
	resource, off, length, err := c.rangeParams()
	if err != nil {
		return err
	}
	if length > blockquery.MaxRead {
		return fmt.Errorf("%w: range of %d bytes, at most %d", ErrRefused, length, blockquery.MaxRead)
	}
	h, ok := c.s.h.(readRepairer)
	if !ok {
		return fmt.Errorf("this node does not read for a primary: %w", errors.ErrUnsupported)
	}
	return c.bulk(0, func(ctx context.Context) ([]byte, Position, error) {
		answer, err := h.ReadForMember(ctx, c.peer, resource, off, length, c.r.URL.Query().Get("since"))
		return answer, Position{}, err
	})
}

// ReadForMember reads a range from a peer for any member that wants the content at the position since, which has the
// form LOG,OFFSET,IDENTITY.
func (p *Peer) ReadForMember(ctx context.Context, resource string, off, length int64, since string) (answer []byte, err error) {
	q := url.Values{"offset": {strconv.FormatInt(off, 10)}, "length": {strconv.FormatInt(length, 10)}}
	if since != "" {
		q.Set("since", since)
	}
	e := Error{Op: "read", Resource: resource, Offset: off}
	return p.bulkUpTo(ctx, e, "/v1/rescue/", q, length+blockquery.MaxHeader)
}
