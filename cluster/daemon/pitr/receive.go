package pitr

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"syscall"

	"mars/internal/sys/window"
)

// receiver applies the recovery point of another member. It reads the list of changes in parts, and fetches their data
// in a window.
type receiver struct {
	to     *applier
	source *supplier
	query  query

	queue  *window.Queue
	next   int64   // offset after the last frame that has arrived
	listed []frame // the frames that are not in the queue yet
}

// run returns when the device has the recovery point.
func (r *receiver) run(ctx context.Context) error {
	pause := window.Pause(r.source.pause)
	return window.Run(ctx, r.source.cfg.Transfers, window.MaxJobs, pause, func(q *window.Queue) (err error) {
		r.queue = q
		for more := true; more && err == nil; {
			if err = pause.Retry(ctx, func() (err error) { more, err = r.readList(ctx); return err }); err == nil {
				err = r.enqueueListed(ctx)
			}
		}
		return err
	})
}

// readList reads the next part of the list, and reports whether another one follows.
func (r *receiver) readList(ctx context.Context) (more bool, err error) {
	values := r.query.values()
	from := r.next
	values.Set(fromKey, fmt.Sprint(from))
	ask := func(ctx context.Context, w io.Writer) error { return r.source.askPeer(ctx, r.source.name, values, w) }
	more, err = readStream(ctx, r.to.eng.Size(), ask, func(f frame, _ []byte) error {
		r.source.answered()
		if f.Kind == kindData || f.Off < r.next {
			return fmt.Errorf("%w: the list of changes has the frame %q at %d", syscall.EPROTO, f.Kind, f.Off)
		}
		r.next = f.Off + f.Len
		r.listed = append(r.listed, f)
		if len(r.listed) > 2*maxListed {
			return r.enqueueListed(ctx)
		}
		return nil
	})
	if more && r.next == from {
		return false, fmt.Errorf("%w: the list of changes does not advance at %d", syscall.EPROTO, from)
	}
	return more, err
}

// enqueueListed divides the listed frames into requests.
func (r *receiver) enqueueListed(ctx context.Context) error {
	for len(r.listed) > 0 {
		var ranges [][2]int64
		n, length := 0, int64(0)
		for ; n < len(r.listed) && len(ranges) < maxRanges; n++ {
			if f := r.listed[n]; f.Kind == kindListed {
				if length+f.Len > pieceSize {
					break
				}
				ranges, length = append(ranges, [2]int64{f.Off, f.Len}), length+f.Len
			}
		}
		if err := r.queue.Go(r.request(ctx, r.listed[:n], ranges, length)); err != nil {
			return err
		}
		r.listed = r.listed[n:]
	}
	return nil
}

// request returns the request that applies frames. ranges are those with data, and have length bytes.
func (r *receiver) request(ctx context.Context, frames []frame, ranges [][2]int64, length int64) window.Request {
	commit := func(data []byte) error {
		if int64(len(data)) != length {
			return fmt.Errorf("%w: %s has sent %d bytes instead of %d", syscall.EPROTO, r.source.name, len(data), length)
		}
		for _, f := range frames {
			var part []byte
			if f.Kind == kindListed {
				part, data = data[:f.Len], data[f.Len:]
			}
			if err := r.to.take(ctx, f, part); err != nil {
				return err
			}
		}
		return nil
	}
	if length == 0 {
		return window.Request{Commit: commit}
	}
	return window.Request{Bytes: length, Commit: commit, Fetch: func(ctx context.Context) ([]byte, error) {
		for _, x := range ranges {
			_ = r.to.eng.Prefetch(x[0], x[1]) // only a hint for the comparison
		}
		text, _ := json.Marshal(ranges) // it has only numbers
		values := r.query.values()
		values.Set(rangesKey, string(text))
		return r.source.fetch(ctx, values, int(length))
	}}
}
