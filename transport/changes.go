package transport

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"mars/internal/format/blockquery"
	"mars/internal/format/schema"
)

// changesReply returns the bitmap, followed by the sectors.
func (c *call) changesReply(ctx context.Context, resource string, size int64, since Position) ([]byte, error) {
	bitmap, sectors, err := c.s.h.Changes(ctx, c.peer, resource, size, since)
	if err == nil && len(bitmap) > MaxChanges {
		err = fmt.Errorf("handler returned a map of %d bytes, at most %d", len(bitmap), MaxChanges)
	}
	return slices.Concat(bitmap, sectors), err
}

// Changes returns which parts of the peer's device may have changed since a position of its log: a bitmap of length
// bytes (device.DirtyBitmapLen), and the argument of DirtyBitmap.DecodeSectors. fs.ErrNotExist: the peer does not know it.
func (p *Peer) Changes(ctx context.Context, resource string, size, length int64, since Position) (bitmap, sectors []byte, err error) {
	q := url.Values{
		"size": {strconv.FormatInt(size, 10)}, "log": {since.Log}, "at": {strconv.FormatInt(since.Offset, 10)},
		schema.SectorsKey: {"1"},
	}
	e := Error{Op: "fetch the dirty bitmap", Resource: resource}
	if length < 1 || length > MaxChanges {
		return nil, nil, p.wrapError(ctx, e, fmt.Errorf("%w: map of %d bytes", ErrRefused, length))
	}
	reply, err := p.bulkUpTo(ctx, e, "/v1/changes/", q, length+blockquery.MaxEncodedSectors)
	if err != nil {
		return nil, nil, err
	}
	if int64(len(reply)) < length {
		return nil, nil, p.wrapError(ctx, e, fmt.Errorf("%w: %d bytes, want %d", errCorrupt, len(reply), length))
	}
	return reply[:length:length], reply[length:], nil
}
