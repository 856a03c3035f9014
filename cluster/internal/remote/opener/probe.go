package opener

import (
	"context"
	"slices"
	"time"

	"mars/cluster/internal/remote"
	"mars/cluster/internal/remote/forward"
	"mars/cluster/internal/state/buildtag"
	"mars/cluster/internal/state/planning"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// probePatience is how long a handover waits for the probe of an opener. After that the opener counts as silent.
const probePatience = 2 * forward.Silence

// probe is the test whether this opener reaches the next primary of a live handover. Its methods accept nil.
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

// steerProbe starts one probe for each handover that the primary announces.
func (p *Part) steerProbe(s *symlinktree.Snapshot) {
	if p.own == nil && p.probe == nil {
		return
	}
	serving := remote.Serving(s, p.Res)
	if p.probe != nil && p.probe.handover == serving.Began {
		return
	}
	p.probe.stop()
	p.probe = nil
	if p.own == nil || serving.Began == 0 || serving.To == p.Node {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), forward.Silence)
	p.probe = &probe{handover: serving.Began, cancel: cancel, done: make(chan struct{})}
	go func(x *probe, c *forward.Client) {
		defer p.Wake()
		defer close(x.done)
		for !c.Reaches(ctx, serving.To) {
			if wait.Sleep(ctx, forward.Silence/10) != nil {
				return
			}
		}
		x.reached = true
	}(p.probe, p.own.Client)
}

// awaitsProbes reports whether an opener has yet to publish its probe. rolerules judges the results.
func (p *Part) awaitsProbes(s *symlinktree.Snapshot, f *planning.Facts, list []remote.Opening) bool {
	h := p.live.running
	if time.Since(h.since) > probePatience && h.cause != openerStranded { // that cause needs the opener's answer
		return false
	}
	return slices.ContainsFunc(list, func(o remote.Opening) bool {
		return o.NeedsLineTo(h.To) && o.State.Probed != h.began && p.runs(s, f, o.Host) && buildtag.Supports(s, o.Host, schema.Forwards2)
	})
}

// runs reports whether marsd on a host was heard lately, and has not stopped since.
func (p *Part) runs(s *symlinktree.Snapshot, f *planning.Facts, host string) bool {
	return host == p.Node || (f.Alive[host] && !schema.Alive.Of(host).Is(s, false))
}
