package opener

import (
	"slices"
	"sync/atomic"
	"time"

	"mars/cluster/internal/remote"
	"mars/cluster/internal/state/planning"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// StopPatience is how long a stopping marsd waits for its handovers.
const StopPatience = followPatience

// stopState is the state of the handover before marsd stops.
type stopState struct {
	wanted atomic.Bool
	failed []string // the members that have not got the role
	unused bool     // the device had no users at some time. While it closes, its own connections count as users
	done   chan struct{}
}

func (s *stopState) end() {
	if !wait.TryReceive(s.done) {
		close(s.done)
	}
}

// PrepareStop hands the role over if set-follow is on, and only other nodes use the device. The channel is closed when
// marsd may stop; it is nil if there is nothing to wait for. PrepareStop can be called from any goroutine.
func (p *Part) PrepareStop() <-chan struct{} {
	if s := p.Tree.Snapshot(); !schema.Follow.Of(p.Res).Get(s) || len(remote.Openings(s, p.Res)) == 0 {
		return nil
	}
	p.Devices.Look()
	p.stop.wanted.Store(true)
	p.Wake()
	return p.stop.done
}

// beforeStop returns the handover of a stopping primary; zero if none is needed or possible. It prefers the newest opener.
func (p *Part) beforeStop(s *symlinktree.Snapshot, f *planning.Facts, list []remote.Opening) (none schema.LiveHandover) {
	var openers []string
	for _, o := range slices.Backward(list) {
		if o.NeedsLineTo(p.Node) && p.runs(s, f, o.Host) {
			openers = append(openers, o.Host)
		}
	}
	if f.OpenCount > 0 || len(openers) == 0 {
		return none
	}
	if h := p.live.running; h != nil && h.cause == primaryStops {
		return h.LiveHandover // until it fails
	}
	members := slices.DeleteFunc(slices.Clone(symlinktree.Members(s, p.Res)), func(m string) bool {
		return m == p.Node || slices.Contains(p.stop.failed, m) || p.check(s, f, urgent(m)) != nil
	})
	for _, to := range slices.Concat(openers, members) {
		if h := urgent(to); slices.Contains(members, to) {
			h.Patience /= time.Duration(min(2, len(members))) // a member that lags leaves time for another one
			return h
		}
	}
	return none
}

// steerStop lets marsd stop when the role stays, or when the next primary serves and no opening of this node is in its way.
func (p *Part) steerStop(s *symlinktree.Snapshot, f *planning.Facts, list []remote.Opening) {
	if !p.stop.wanted.Load() {
		return
	}
	order, _ := remote.OpeningOn(s, p.Res, p.Node)
	next := schema.Primary.Of(p.Res).Get(s)
	p.stop.unused = p.stop.unused || f.OpenCount == 0
	p.live.polls = true
	switch {
	case p.logging && p.designated(s) && p.wish(s, f, list).To != "":
	case remote.HandedOver(s, p.Res, p.Node) && p.runs(s, f, next) && !schema.IsPrimary.Of(p.Res, next).Get(s):
	case (order.Auto || (p.own != nil && p.own.ending)) && (p.stop.unused || f.Busy != ""):
	default:
		p.stop.end()
	}
}
