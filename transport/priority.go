package transport

import (
	"context"
	"sync"
	"time"

	"mars/internal/sys/wait"
)

// logPriority lets the log go first on the line to one peer. While the network is too slow for the log, all requests of
// the class sync together send one byte for logShare bytes of log, however many connections they have. So they get about
// a tenth of the line, and still end.
type logPriority struct {
	mu             sync.Mutex
	congestedUntil time.Time // the network counts as too slow for the log
	credit         int       // bytes that the class sync may send meanwhile
	credited       wait.Signal
}

const logShare = 9

// recordLogSend notes that a piece of the log was sent.
func (p *logPriority) recordLogSend(bytes int, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if took > quickSend {
		p.congestedUntil = time.Now().Add(min(4*took, 2*time.Second))
	}
	p.credit = min(p.credit+bytes/logShare, minPiece)
	if p.credit > 0 {
		p.credited.Fire()
	}
}

// yieldToLog waits until the class sync may send a piece. It calls beat at the interval every.
func (p *logPriority) yieldToLog(ctx context.Context, bytes int, every time.Duration, beat func() error) error {
	for nextBeat := time.Now().Add(every); ; {
		credited := p.credited.Wait()
		left := p.take(bytes)
		if left <= 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-credited:
		case <-time.After(min(left, time.Until(nextBeat))):
		}
		if !time.Now().Before(nextBeat) {
			if err := beat(); err != nil {
				return err
			}
			nextBeat = time.Now().Add(every)
		}
	}
}

// take returns how long a piece has to wait at most; 0 if it may be sent now.
func (p *logPriority) take(bytes int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := max(time.Until(p.congestedUntil), 0)
	if left > 0 && p.credit > 0 {
		p.credit, left = p.credit-bytes, 0
	}
	return left
}
