package transport

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"mars/internal/sys/wait"
)

// minRate is the least limit in bytes per second. The smallest piece (4 KiB) then takes a few seconds.
const minRate = 1024

// bucket is the token bucket of one class to one peer, or of one class of one resource.
type bucket struct{ lim *rate.Limiter }

func newBucket(bytesPerSecond int64) *bucket {
	b := &bucket{lim: rate.NewLimiter(0, 0)}
	b.set(bytesPerSecond)
	return b
}

func (b *bucket) set(bytesPerSecond int64) {
	if bytesPerSecond == 0 {
		b.lim.SetLimit(rate.Inf)
		b.lim.SetBurst(maxFrame)
		return
	}
	b.lim.SetLimit(rate.Limit(bytesPerSecond))
	b.lim.SetBurst(pieceFor(bytesPerSecond))
}

// pieceFor returns the largest piece to send at once: the bytes of a quarter of a second. A larger one could look like
// a dead connection, or delay other streams.
func pieceFor(bytesPerSecond int64) int {
	return int(min(max(bytesPerSecond/4, 4<<10), maxFrame))
}

func (b *bucket) piece() int { return b.lim.Burst() }

// wait takes n tokens. If that takes longer than every, it calls beat at that interval.
func (b *bucket) wait(ctx context.Context, n int, every time.Duration, beat func() error) error {
	for n > 0 {
		k := min(n, b.lim.Burst())
		r := b.lim.ReserveN(time.Now(), k)
		if !r.OK() { // the burst has just been lowered
			continue
		}
		for d := r.Delay(); d > 0; d = r.Delay() {
			step := d
			if beat != nil {
				step = min(d, every)
			}
			if err := wait.Sleep(ctx, step); err != nil {
				r.Cancel()
				return err
			}
			if beat != nil && r.Delay() > 0 {
				if err := beat(); err != nil {
					return err
				}
			}
		}
		n -= k
	}
	return nil
}
