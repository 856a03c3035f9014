package diskless

import (
	"context"

	"mars/cluster/daemon/forward"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// probeTimeout is how long a handover waits for the probe of a diskless client. After that the client counts as
// unreachable.
const probeTimeout = 2 * forward.Silence

// probe tests whether this diskless client can reach the next primary of a live handover. Its methods accept nil.
type probe struct {
	handover symlinktree.Stamp // see schema.ServingState.Began
	cancel   context.CancelFunc
	done     chan struct{}
	reached  bool // valid when done is closed
}

func (x *probe) stop() {
	if x != nil {
		x.cancel()
	}
}

func (x *probe) describe(state *schema.OpenedState) {
	if x != nil && wait.TryReceive(x.done) {
		state.Probed, state.Unreached = x.handover, !x.reached
	}
}

// startProbe tries in the background to reach the next primary.
func (p *Part) startProbe(a plan.StartProbe) {
	ctx, cancel := context.WithTimeout(context.Background(), forward.Silence)
	p.probe = &probe{handover: a.Handover, cancel: cancel, done: make(chan struct{})}
	go func(x *probe, c *forward.Client) {
		defer p.Wake()
		defer close(x.done)
		for !c.Reaches(ctx, a.To) {
			if wait.Sleep(ctx, forward.Silence/10) != nil {
				return
			}
		}
		x.reached = true
	}(p.probe, p.own.Client)
}
