package transport

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Stripes are used instead of a bundle if the server cannot measure the network
// path. A subscription that starts far behind then uses several connections. They take turns: each carries every n-th
// stripe of the file, in order, and the reader reads a stripe from each in turn. Data that arrives early waits in the
// receive buffer of its connection, whose size TCP limits, so no data is reordered in memory.
const (
	stripeSize    = 256 << 10
	stripeBacklog = 32 << 20             // least backlog for several connections, in bytes
	minStripeRTT  = 5 * time.Millisecond // least round trip for several connections
	maxStripes    = 16
)

// stripe describes the part of a logfile that one connection of a subscription carries: the pieces of stripeSize bytes
// whose number is i modulo n. The zero value is the whole file.
type stripe struct{ i, n int64 }

// next returns the first offset from off on that belongs to the part.
func (s stripe) next(off int64) int64 {
	if s.n == 0 {
		return off
	}
	piece := off / stripeSize
	if ahead := (s.i - piece%s.n + s.n) % s.n; ahead > 0 {
		return (piece + ahead) * stripeSize
	}
	return off
}

// room returns how many bytes from off on belong to the same piece.
func (s stripe) room(off int64) int64 {
	if s.n == 0 {
		return 1 << 62
	}
	return stripeSize - off%stripeSize
}

func (s stripe) String() string {
	if s.n == 0 {
		return ""
	}
	return fmt.Sprintf("%d/%d", s.i, s.n)
}

// parseStripe parses the result of String.
func parseStripe(text string) (s stripe, err error) {
	if text == "" {
		return s, nil
	}
	i, n, _ := strings.Cut(text, "/")
	s.i, err = strconv.ParseInt(i, 10, 64)
	if err == nil {
		s.n, err = strconv.ParseInt(n, 10, 64)
	}
	validCount := 2 <= s.n && s.n <= maxStripes
	validIndex := 0 <= s.i && s.i < s.n
	if err != nil || !validCount || !validIndex || s.String() != text {
		return stripe{}, fmt.Errorf("%w: query parameter stripe is %.40q, want I/N with 0 <= I < N, N from 2 to %d",
			ErrRefused, text, maxStripes)
	}
	return s, nil
}

// worthStriping reports whether several connections are faster for a subscription that is this many bytes behind.
func (p *Peer) worthStriping(behind int64) bool {
	return p.cfg.LogConnections > 1 && behind >= p.minStripeBacklog && time.Duration(p.rtt.Load()) >= minStripeRTT
}

// logStriped subscribes to a logfile over several connections.
func (p *Peer) logStriped(ctx context.Context, e Error, deliver func(off int64, data []byte, durable int64, sealed bool) error) error {
	sub, cancel := context.WithCancelCause(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel(nil)
	readers := make([]*stripeReader, min(p.cfg.LogConnections, maxStripes))
	for i := range readers {
		readers[i] = &stripeReader{stripe: stripe{int64(i), int64(len(readers))}, frames: make(chan frame), released: make(chan struct{})}
		all.Go(func() {
			if err := p.receiveStripes(sub, e, readers[i]); err != nil {
				cancel(err)
			}
		})
	}
	durable := int64(0)
	for {
		reader := readers[e.Offset/stripeSize%int64(len(readers))]
		var f frame
		select {
		case f = <-reader.frames:
		case <-sub.Done():
			if failed, ok := context.Cause(sub).(*Error); ok {
				e.Peer = failed.Peer
				e.Addr = failed.Addr
				e.Err = failed.Err
				e.Hint = failed.Hint
				return &e
			}
			return context.Cause(sub)
		}
		if f.offset != e.Offset {
			reader.released <- struct{}{}
			return p.wrapError(ctx, e, fmt.Errorf("%w: part %v ends at %d", errCorrupt, reader.stripe, f.offset))
		}
		// One connection can know a greater durable length than the next.
		durable = max(durable, f.durable)
		sealed := f.flags&flagSealed != 0
		err := deliver(f.offset, f.payload, durable, sealed)
		reader.released <- struct{}{}
		if err != nil || sealed {
			return err
		}
		e.Offset += int64(len(f.payload))
	}
}

// stripeReader is one connection of a striped subscription.
type stripeReader struct {
	stripe
	frames   chan frame    // frames with data, or the sealed end
	released chan struct{} // signals for each frame that its memory can be reused
}

// receiveStripes reads one connection. It reads one frame ahead of logStriped, and handles heartbeats.
func (p *Peer) receiveStripes(ctx context.Context, e Error, reader *stripeReader) error {
	x, fr, err := p.subscribe(ctx, e, url.Values{"stripe": {reader.stripe.String()}})
	if err != nil {
		return p.wrapError(ctx, e, err)
	}
	defer x.done()
	defer fr.release()
	next, durable := reader.next(e.Offset), int64(0)
	for {
		f, err := fr.nextLog(next, durable, reader.stripe)
		if err != nil {
			e.Offset = next
			return p.wrapError(ctx, e, err)
		}
		durable = f.durable
		sealed := f.flags&flagSealed != 0
		if len(f.payload) == 0 && !sealed {
			continue
		}
		select {
		case reader.frames <- f:
		case <-ctx.Done():
			return nil
		}
		<-reader.released
		if sealed {
			return nil
		}
		next = reader.next(next + int64(len(f.payload)))
	}
}
