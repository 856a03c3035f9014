package worker

import (
	"sync/atomic"

	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/plan"
	"mars/symlinktree"
)

// roomPart tells the node how much room the logs of a resource take, and limits the size of the current one.
type roomPart struct {
	replica.NopPart
	local   *replica.Replica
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
		f.LogLimit = &plan.LimitLog{Size: eng.LogLimit()}
	}
}

func (p *roomPart) Execute(_ *symlinktree.Snapshot, a plan.Action) (replica.Transition, bool) {
	limit, ok := a.(plan.LimitLog)
	if !ok {
		return nil, false
	}
	if eng := p.local.Engine(); eng != nil {
		eng.LimitLog(limit.Size, p.local.Wake)
	}
	return nil, true
}

// SpaceUsers returns what the resources store, for the budget of the node.
func (s *Set) SpaceUsers() (users []snapshots.User) {
	for _, w := range s.All() {
		logs, _ := w.LogUse()
		users = append(users, snapshots.User{Storage: w.Snapshots, Logs: logs, Checksums: w.checksumBytes()})
	}
	return users
}
