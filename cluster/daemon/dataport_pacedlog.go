package daemon

import (
	"context"
	"time"

	"mars/internal/sys/wait"
	"mars/transport"
)

// Each FLUSH makes a piece of the log durable. A frame for each piece costs both nodes wake-ups, the replica a sync,
// and the network a packet.
const (
	paceInterval = 10 * time.Millisecond // between two small pieces
	paceBurst    = 32                    // so many are sent without a pause
	smallPiece   = 1 << 20
)

// pacedLog joins frequent small pieces of a log, unless a FLUSH waits for them.
type pacedLog struct {
	transport.LogSource
	urgent func() bool
	next   time.Time // no piece is due before
}

func (l *pacedLog) Wait(ctx context.Context, beyond int64) (durable int64, sealed bool, err error) {
	if beyond < 0 { // a question about the present state
		return l.LogSource.Wait(ctx, beyond)
	}
	if pause := time.Until(l.next); pause > 0 && l.urgent() {
		l.next = time.Time{}
	} else if pause > 0 {
		_ = wait.Sleep(ctx, pause) // the source reports the end of ctx
	}
	if durable, sealed, err = l.LogSource.Wait(ctx, beyond); err == nil && durable-beyond < smallPiece {
		if rested := time.Now().Add(-paceBurst * paceInterval); l.next.Before(rested) {
			l.next = rested
		}
		l.next = l.next.Add(paceInterval)
	}
	return durable, sealed, err
}
