package diskless

import (
	"sync/atomic"

	"mars/cluster/model/remote"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
)

// StopTimeout is how long a stopping marsd waits for its handovers.
const StopTimeout = plan.HandoverTimeout

// stopState is the state of the handover before marsd stops.
type stopState struct {
	wanted atomic.Bool
	failed []string // the members that could not be promoted
	unused bool     // the device had no users at some time. While it closes, its own connections count as users
	done   chan struct{}
}

func (s *stopState) end() {
	if !wait.TryReceive(s.done) {
		close(s.done)
	}
}

// PrepareStop hands the primary role over if this node does not use the device, and either set-follow is on and other
// nodes use it, or a failover would follow the stop. The channel is closed when marsd may stop; it is nil if there is
// nothing to wait for. PrepareStop can be called from any goroutine.
func (p *Part) PrepareStop(failoverFollows bool) <-chan struct{} {
	s := p.Tree.Snapshot()
	followsDisklessClients := schema.Follow.Of(p.Res).Get(s) && len(remote.Attachments(s, p.Res)) > 0
	if !followsDisklessClients && !failoverFollows {
		return nil
	}
	p.Devices.Look()
	p.stop.wanted.Store(true)
	p.Wake()
	return p.stop.done
}
