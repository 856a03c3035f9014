package transport

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"mars/internal/format/sectorset"
)

// sectorRecorder is the optional ability of a Handler to report its changes by sectors.
type sectorRecorder interface {
	// ChangedSectors returns the result of Changes, and an encoded sectorset.Set.
	ChangedSectors(ctx context.Context, peer, resource string, size int64, since Position) (bitmap, sectors []byte, err error)
}

// changesReply returns the bitmap. The sectors follow it if the peer has asked for them.
func (c *call) changesReply(ctx context.Context, resource string, size int64, since Position) (_ []byte, err error) {
	var bitmap, sectors []byte
	recorder, knowsSectors := c.s.h.(sectorRecorder)
	if knowsSectors && c.r.URL.Query().Has("sectors") {
		bitmap, sectors, err = recorder.ChangedSectors(ctx, c.peer, resource, size, since)
	} else {
		bitmap, err = c.s.h.Changes(ctx, c.peer, resource, size, since)
	}
	if err == nil && len(bitmap) > MaxChanges {
		err = fmt.Errorf("handler returned a map of %d bytes, at most %d", len(bitmap), MaxChanges)
	}
	return slices.Concat(bitmap, sectors), err
}

// Changes returns which parts of the peer's device may have changed since a position of its log, as a bitmap of length
// bytes (device.DirtyBitmapLen). fs.ErrNotExist: the peer does not know it.
func (p *Peer) Changes(ctx context.Context, resource string, size, length int64, since Position) ([]byte, error) {
	bitmap, _, err := p.fetchChanges(ctx, resource, changesQuery(size, since), length, 0)
	return bitmap, err
}

// ChangedSectors returns the bitmap of Changes, and also the argument of device.DecodeSectors. That is empty if the
// peer knows only the bitmap, as before version 0.6.
func (p *Peer) ChangedSectors(ctx context.Context, resource string, size, length int64, since Position) (bitmap, sectors []byte, err error) {
	q := changesQuery(size, since)
	q.Set("sectors", "1")
	return p.fetchChanges(ctx, resource, q, length, sectorset.MaxEncoded)
}

func changesQuery(size int64, since Position) url.Values {
	return url.Values{"size": {strconv.FormatInt(size, 10)}, "log": {since.Log}, "at": {strconv.FormatInt(since.Offset, 10)}}
}

// fetchChanges returns a bitmap of length bytes, and up to maxRest bytes that follow it.
func (p *Peer) fetchChanges(ctx context.Context, resource string, q url.Values, length, maxRest int64) (bitmap, rest []byte, err error) {
	e := Error{Op: "fetch the dirty bitmap", Resource: resource}
	if length < 1 || length > MaxChanges {
		return nil, nil, p.wrapError(ctx, e, fmt.Errorf("%w: map of %d bytes", ErrRefused, length))
	}
	reply, err := p.bulkUpTo(ctx, e, "/v1/changes/", q, length+maxRest)
	if err != nil {
		return nil, nil, err
	}
	if int64(len(reply)) < length {
		return nil, nil, p.wrapError(ctx, e, fmt.Errorf("%w: %d bytes, want %d", ErrCorrupt, len(reply), length))
	}
	return reply[:length:length], reply[length:], nil
}
