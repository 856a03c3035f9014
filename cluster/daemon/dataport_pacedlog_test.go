package daemon

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"mars/transport"
)

// growingLog has a further piece whenever it is asked.
type growingLog struct {
	transport.LogSource
	piece int64
}

func (l growingLog) Wait(_ context.Context, beyond int64) (int64, bool, error) {
	return beyond + l.piece, false, nil
}

func TestPacedLog(t *testing.T) {
	for name, c := range map[string]struct {
		piece  int64
		count  int
		urgent bool
		want   time.Duration
	}{
		"a burst":       {4096, paceBurst, false, 0},
		"many pieces":   {4096, paceBurst + 101, false, time.Second},
		"a FLUSH waits": {4096, 1000, true, 0},
		"large pieces":  {smallPiece, 1000, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, began := pacedLog{LogSource: growingLog{piece: c.piece}, urgent: func() bool { return c.urgent }}, time.Now()
			for range c.count {
				l.Wait(t.Context(), 0)
			}
			if took := time.Since(began); took != c.want {
				t.Errorf("%s: the pauses take %v, want %v", name, took, c.want)
			}
			c.urgent, began = false, time.Now()
			l.Wait(t.Context(), 0)
			if time.Since(began) > paceInterval {
				t.Errorf("%s: the next piece waits for %v", name, time.Since(began))
			}
		})
	}
}
