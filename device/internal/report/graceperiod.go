package report

import (
	"context"
	"sync"
	"time"

	"mars/internal/sys/wait"
)

// retryPause is the time between two attempts of a request that waits for a failed disk.
const retryPause = 500 * time.Millisecond

// GracePeriod decides whether a request that only a failed disk can answer waits for that disk, or fails. It is safe for
// concurrent use.
type GracePeriod struct {
	lifetime context.Context

	mu  sync.Mutex
	ctx context.Context
	end context.CancelFunc
}

// NewGracePeriod returns a GracePeriod that lets requests wait, at most until lifetime ends.
func NewGracePeriod(lifetime context.Context) *GracePeriod {
	p := &GracePeriod{lifetime: lifetime}
	p.ctx, p.end = context.WithCancel(lifetime)
	return p
}

// Set says whether requests wait. It also applies to those that are waiting already.
func (p *GracePeriod) Set(waits bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !waits {
		p.end()
	} else if p.ctx.Err() != nil {
		p.ctx, p.end = context.WithCancel(p.lifetime)
	}
}

// Pause waits for retryPause, and reports whether the request may try again.
func (p *GracePeriod) Pause() bool {
	p.mu.Lock()
	ctx := p.ctx
	p.mu.Unlock()
	return wait.Sleep(ctx, retryPause) == nil
}

// RetryWhileHanging repeats a request for as long as it fails because a disk hangs, and returns its last result.
func (p *GracePeriod) RetryWhileHanging(request func() error) error {
	for {
		err := request()
		if !IsHang(err) || !p.Pause() {
			return err
		}
	}
}
