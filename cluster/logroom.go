package cluster

import (
	"sync/atomic"

	"mars/cluster/internal/daemon/replica"
	"mars/cluster/internal/model/logroom"
	"mars/cluster/internal/planning"
	"mars/cluster/plan"
	"mars/cluster/space"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// roomPart tells the node how much room the logs of a resource take, and limits the size of the current one.
type roomPart struct {
	replica.NopPart
	local   *replica.Local
	measure func() // asks the node to measure its space soon

	logs int // their number in the last round

	// The node reads these.
	logBytes       atomic.Int64
	emergencyLimit atomic.Int64
}

func (p *roomPart) Collect(_ *symlinktree.Snapshot, f *plan.Facts) {
	var bytes int64
	for _, l := range f.Logs {
		bytes += l.Size
	}
	p.logBytes.Store(bytes)
	p.emergencyLimit.Store(f.Space.Limit)
	if len(f.Logs) != p.logs {
		p.logs = len(f.Logs)
		p.measure() // a fast writer fills several logs between two periodic measurements
	}
	if eng := p.local.Engine(); eng != nil {
		planning.PartsOf(f).LogLimit = &planning.LimitLog{Size: replica.ControlsOf(eng).LogLimit()}
	}
}

func (p *roomPart) Execute(_ *symlinktree.Snapshot, a plan.Action) (replica.Transition, bool) {
	limit, ok := a.(planning.LimitLog)
	if !ok {
		return nil, false
	}
	if eng := p.local.Engine(); eng != nil {
		replica.ControlsOf(eng).LimitLog(limit.Size, p.local.Wake)
	}
	return nil, true
}

// publishLogRoom publishes how much room this node has for logs.
func (n *Node) publishLogRoom(workers []*worker, free, total int64) {
	state := n.space.State("", 0)
	m := logroom.Measurement{Free: free, Total: total, Resources: len(workers), Reserves: n.cfg.Reserves,
		Low: state.Level >= space.LevelWarn || state.Near}
	for _, w := range workers {
		m.Logs += w.room.logBytes.Load()
		m.EmergencyLimit = max(m.EmergencyLimit, w.room.emergencyLimit.Load())
	}
	link := schema.LogRoom.Of(n.cfg.Node)
	n.put(link.To(m.Room(link.Get(n.tree))))
}

// wakeResourcesOf wakes the resources of which host is a member.
func (n *Node) wakeResourcesOf(host string) {
	for _, w := range n.allWorkers() {
		if schema.Disk.Of(w.Res, host).Exists(n.tree) {
			w.Wake()
		}
	}
}
