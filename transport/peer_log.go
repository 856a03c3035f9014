package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"strconv"
	"time"

	"mars/transport/internal/netpath"
)

// Log subscribes to one logfile from byte off. It calls deliver for consecutive pieces of the file, in order, without
// gap or overlap, and once at the beginning without data. data is valid during the call only. durable is the durable
// length of the file when the peer sent the piece. sealed marks the last piece of a complete file; then Log returns
// nil.
//
// While one connection is too slow for a WAN, Log uses up to Config.LogConnections. deliver is called in the same way.
//
// Every other end is an error: an *Error, whose Offset is where to resume, the cause of ctx, or the error of deliver.
// Log does not retry.
func (p *Peer) Log(ctx context.Context, resource, log string, off int64,
	deliver func(off int64, data []byte, durable int64, sealed bool) error,
) error {
	e := Error{Op: "fetch log", Resource: resource, Log: log, Offset: off}
	if err := errors.Join(checkName("resource", resource), checkLogName(log)); err != nil {
		return p.wrapError(ctx, e, fmt.Errorf("%w: %v", ErrRefused, err))
	}
	subscription, cancel := context.WithCancel(ctx)
	defer cancel()
	number := strconv.FormatUint(rand.Uint64(), 10)
	query := url.Values{"idle": {strconv.Itoa(idleIntervals)}, "bundle": {number}, "lanes": {strconv.Itoa(p.cfg.LogConnections)}}
	x, fr, err := p.subscribe(subscription, e, query)
	if err != nil {
		return p.wrapError(ctx, e, err)
	}
	defer x.done()
	defer fr.release()
	defer p.setIdle(x, false)
	fr.place = placerOf(ctx)
	var substreams *netpath.BundleReader
	defer func() {
		if substreams != nil {
			cancel()
			substreams.Close()
		}
	}()
	durable := int64(0)
	for first := true; ; first = false {
		f, err := fr.nextLog(e.Offset, durable, stripe{})
		if err != nil {
			return p.wrapError(ctx, e, err)
		}
		p.setIdle(x, f.flags&flagIdle != 0)
		durable = f.durable
		sealed := f.flags&flagSealed != 0
		if sealed && substreams != nil { // before deliver, which can end the subscription with its last piece
			now := time.Now()
			p.bundleEnded.Store(&now)
		}
		if first || sealed || len(f.payload) > 0 {
			if err := deliver(f.offset, f.payload, f.durable, sealed); err != nil {
				return err
			}
		}
		e.Offset += int64(len(f.payload))
		if sealed {
			return nil
		}
		if first && x.Header.Get(substreamsHeader) == "" && p.worthStriping(durable-e.Offset) {
			x.done()
			return p.logStriped(ctx, e, deliver)
		}
		if f.flags&flagBundle != 0 && substreams == nil {
			substreams = p.readBundle(subscription, x, number)
			fr.r = substreams
		}
	}
}

// subscribe requests a logfile. It adds the offset to the query.
func (p *Peer) subscribe(ctx context.Context, e Error, query url.Values) (*exchange, *frameReader, error) {
	query.Set("offset", strconv.FormatInt(e.Offset, 10))
	query.Set("sum", sumOfHeader)
	decoders := p.acceptCompressed(query)
	x, err := p.start(ctx, request{
		class: ClassLog, stream: !p.claimSubstream(), method: "GET", path: "/v1/log/" + e.Resource + "/" + e.Log, query: query,
	})
	if err != nil {
		return nil, nil, err
	}
	x.setReadTimeout(silentHeartbeats * p.cfg.HeartbeatInterval)
	return x, &frameReader{r: x.Body, decoders: decoders, arrived: arrivalObserverOf(ctx)}, nil
}

// claimSubstream reports whether a subscription may take the connection of a former substream, which saves two round
// trips between two logs. One may after each bundle, and only at once: a kept connection to a dead peer fails later
// than a new one.
func (p *Peer) claimSubstream() bool {
	ended := p.bundleEnded.Swap(nil)
	return ended != nil && time.Since(*ended) < silentHeartbeats*p.cfg.HeartbeatInterval
}

// readBundle returns the rest of a subscription that has become a bundle.
func (p *Peer) readBundle(ctx context.Context, first *exchange, number string) *netpath.BundleReader {
	silence := silentHeartbeats * p.cfg.HeartbeatInterval
	return netpath.NewBundleReader(ctx, first.Body, p.cfg.LogConnections, silence, func(ctx context.Context) (io.ReadCloser, error) {
		x, err := p.start(ctx, request{class: ClassLog, method: "GET", path: "/v1/lane/" + number})
		if err != nil {
			return nil, err
		}
		// A substream has no heartbeats. The server ends an idle one with a heartbeat of the subscription.
		x.setReadTimeout(idleIntervals * silence)
		return substreamBody{x.Body, x.done}, nil
	})
}

// substreamBody is the reply to a request for a substream.
type substreamBody struct {
	io.Reader
	done func()
}

func (b substreamBody) Close() error {
	b.done()
	return nil
}

// nextLog returns the next frame of a logfile.
func (fr *frameReader) nextLog(next, durable int64, part stripe) (frame, error) {
	f, err := fr.next()
	switch {
	case errors.Is(err, netpath.ErrMalformedBundle):
		return f, fmt.Errorf("%w: %v", errCorrupt, err)
	case err != nil:
		return f, truncated(err, "before the end of the log")
	case f.flags&flagError != 0:
		return f, decodeError(f.payload)
	}
	return f, checkLogFrame(f, next, durable, part)
}

// checkLogFrame returns an error for a frame that a correct server cannot send, even if its checksum is right.
func checkLogFrame(f frame, next, durable int64, part stripe) error {
	end := f.offset + int64(len(f.payload))
	if part.n > 0 && len(f.payload) == 0 {
		next = min(next, f.durable) // the next stripe of the part can be beyond the end of the file
	}
	switch {
	case f.offset != next:
		return fmt.Errorf("%w: frame for offset %d", errCorrupt, f.offset)
	case f.durable < end:
		return fmt.Errorf("%w: bytes up to %d, but only %d are durable", errCorrupt, end, f.durable)
	case f.durable < durable:
		return fmt.Errorf("%w: durable length has shrunk from %d to %d", errCorrupt, durable, f.durable)
	case int64(len(f.payload)) > part.room(f.offset):
		return fmt.Errorf("%w: %d bytes for offset %d do not belong to part %v", errCorrupt, len(f.payload), f.offset, part)
	case f.flags&flagSealed != 0 && end != f.durable:
		return fmt.Errorf("%w: sealed at %d of %d", errCorrupt, end, f.durable)
	case f.flags&flagHeartbeat != 0 && (len(f.payload) > 0 || f.flags&flagSealed != 0):
		return fmt.Errorf("%w: heartbeat with content", errCorrupt)
	}
	return nil
}
