package transport

import (
	"context"
	"io"
	"time"
)

// The code in arrival*.go lets the caller of a transfer see progress within a frame, which can take seconds on a slow
// network, and choose the memory for it. The context carries these functions, as it does in net/http/httptrace.

// interval is the least time between two calls of an Observer for one frame. A faster frame causes none.
const interval = 100 * time.Millisecond

// ArrivalObserver learns up to which offset bytes have arrived. They are not verified, and earlier ones can be missing. It is
// called from any goroutine, and must not block.
type ArrivalObserver func(offset int64)

type key struct{}

// WithArrivalObserver returns a context whose transfers call o.
func WithArrivalObserver(ctx context.Context, o ArrivalObserver) context.Context {
	return context.WithValue(ctx, key{}, o)
}

// arrivalObserverOf returns the observer of a context; nil if it has none.
func arrivalObserverOf(ctx context.Context) ArrivalObserver {
	o, _ := ctx.Value(key{}).(ArrivalObserver)
	return o
}

// Fill reads the payload of the frame for an offset. o can be nil.
func (o ArrivalObserver) Fill(r io.Reader, payload []byte, offset int64) error {
	told := time.Now()
	for done := 0; done < len(payload); {
		n, err := io.ReadAtLeast(r, payload[done:], 1)
		if err != nil {
			return err
		}
		done += n
		if o != nil && time.Since(told) >= interval {
			told = time.Now()
			o(offset + int64(done))
		}
	}
	return nil
}
