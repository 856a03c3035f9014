package forward

import (
	"context"
	"sync/atomic"
	"time"

	"mars/internal/sys/wait"
)

// pulse times the heartbeats of a session, and notices when the process has stalled for longer than Silence. The Client
// has then left the connection, and may have sent its requests to a successor. A write that is still in the socket, or
// the log that begins for its writer, would start a split brain.
type pulse struct {
	due atomic.Pointer[time.Time] // of the next heartbeat; nil while one is sent, which a slow network can delay
}

// await waits for the time of the next heartbeat. It returns false if the session has to end.
func (p *pulse) await(ctx context.Context) bool {
	due := time.Now().Add(heartbeat)
	p.due.Store(&due)
	if wait.Sleep(ctx, heartbeat) != nil || p.missed() {
		return false
	}
	p.due.Store(nil)
	return true
}

// missed reports whether the process has stalled.
func (p *pulse) missed() bool {
	due := p.due.Load()
	return due != nil && time.Since(*due) > Silence
}
