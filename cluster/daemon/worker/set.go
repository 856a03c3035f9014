package worker

import (
	"maps"
	"slices"
	"sync"

	"mars/cluster/daemon/archiver"
	"mars/cluster/model/membership"
	"mars/cluster/model/remote"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/storage/blocksums"
	"mars/internal/sys/window"
	"mars/symlinktree"
)

// Set has the workers of a node. It starts one for each resource that needs one, and replaces it when its membership has
// ended. The methods can be called from any goroutine.
type Set struct {
	cfg    Config
	shared Shared
	limits limits

	mu       sync.Mutex
	workers  map[symlinktree.Resource]*Worker // guarded by mu
	stopping bool                             // no worker is started any more; guarded by mu
}

// NewSet returns a Set without workers. Call Attach before Refresh and Stop.
func NewSet(cfg Config) *Set {
	set := &Set{cfg: cfg, workers: make(map[symlinktree.Resource]*Worker)}
	set.limits.transfers = window.NewBudget(window.NodeBytes)
	set.limits.checksums = blocksums.NewCache(cfg.ChecksumCache)
	set.limits.archiveTurns = archiver.NewTurns()
	set.limits.firstImages = archiver.NewFirstImages()
	return set
}

// Attach gives the Set the parts that exist only after the node has opened its tree and its ports.
func (set *Set) Attach(shared Shared) {
	set.shared = shared
	set.shared.started = shared.Tree.Clock().Now()
}

// SetRotateSize sets the size at which a primary starts its next log at the latest; 0 means no limit.
func (set *Set) SetRotateSize(bytes int64) { set.limits.rotateSize.Store(bytes) }

// SetVerifyRate sets how many bytes per second all scrubs read together; 0 means no limit.
func (set *Set) SetVerifyRate(rate int64) { set.limits.verifiers.SetRate(rate) }

// Get returns the worker of a resource; nil if it has none.
func (set *Set) Get(r symlinktree.Resource) *Worker {
	set.mu.Lock()
	defer set.mu.Unlock()
	return set.workers[r]
}

// All returns the workers of all resources.
func (set *Set) All() []*Worker {
	set.mu.Lock()
	defer set.mu.Unlock()
	return slices.Collect(maps.Values(set.workers))
}

// WakeAll wakes every resource, after a change that can concern all of them.
func (set *Set) WakeAll() {
	for _, w := range set.All() {
		w.Wake()
	}
}

// Refresh wakes the workers of resources whose links have changed by more than progress, and starts those that are missing.
func (set *Set) Refresh(changed []symlinktree.Resource) {
	s := set.shared.Tree.Snapshot()
	set.mu.Lock()
	defer set.mu.Unlock()
	for _, r := range changed {
		if w := set.workers[r]; w != nil {
			w.SuspendBatching()
			w.Wake()
		} else if !set.stopping && (Needed(s, r, set.cfg.Node) || set.cfg.hasLeftSnapshots(s, r)) {
			set.start(r)
		}
	}
}

// Needed reports whether a node needs a worker for a resource: it has a disk or a remote attachment, or has to clean up
// after a membership.
func Needed(s *symlinktree.Snapshot, r symlinktree.Resource, node string) bool {
	return remote.MayHaveDevice(s, r, node) || len(plan.LeftoverLogs(s, r, node)) > 0 || membership.HoldsEnded(s, r, node)
}

// start starts the worker of a resource that has none. The caller holds mu.
func (set *Set) start(r symlinktree.Resource) {
	w := newWorker(r, &set.cfg, &set.shared, &set.limits, set)
	set.workers[r] = w
	inEmergency := schema.HasEmergency.Of(r, w.Node).Get(w.Tree)
	set.shared.Space.Open(string(r), inEmergency, w.emergencyLimit())
	go func() {
		defer close(w.done)
		if removable := w.run(); removable {
			w.retireService()
			set.retire(w)
		}
	}()
	w.Wake()
}

// retire removes a worker that has closed everything, and starts the next one if it is needed.
func (set *Set) retire(w *Worker) {
	set.mu.Lock()
	defer set.mu.Unlock()
	if set.stopping {
		return
	}
	delete(set.workers, w.Res)
	set.shared.Space.Close(string(w.Res))
	if Needed(w.Tree.Snapshot(), w.Res, w.Node) {
		set.start(w.Res)
	}
}
