package worker

import (
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// An idle resource must cost nothing: a node may have hundreds. Most inputs of a round wake the worker when they
// change: links, the engine, steps and the pauses after them, the space for logs, peers that become unreachable or come
// back. The inputs without such a notification are polledInputs. From its first round without work on, a worker only
// compares them, and skips the round if they are the same.

// Polling of a resource that nothing wakes, in multiples of Config.Scan.
const (
	quietAfter   = 10 // after so long without a wake-up the interval is QuietScans
	QuietScans   = 5
	maxIdleScans = 600 // longest time without a round
)

// schedule is what decides when the next round of a worker is due.
type schedule struct {
	lastRound time.Time
	lastWoken time.Time            // by anything but polling
	idle      atomic.Pointer[idle] // nil: there is something to do
	rounds    atomic.Uint64        // how many have begun
	needsTurn atomic.Bool          // it needs a resync, and their number is limited
	batching  atomic.Bool          // see publishBatching
	published wait.Signal          // fires after publishBatching

	progressed   chan struct{} // see NoteProgress
	lastUnsteady time.Time     // see noteUnsteady
}

// pollInterval returns how long a worker sleeps if nothing wakes it. All idle resources are polled at the same time.
func (w *Worker) pollInterval() time.Duration {
	step := w.cfg.Scan
	if !w.Idle() {
		return step
	}
	if time.Since(w.schedule.lastWoken) >= quietAfter*w.cfg.Scan {
		step *= QuietScans
	}
	return step - time.Duration(time.Now().UnixNano())%step
}

// polledInputs are the inputs of a round that change without waking the worker.
type polledInputs struct {
	dirModTime   time.Time // a file or link was created or removed in the resource's directory
	diskSize     int64
	counters     device.Counters // reads of clients change nothing else
	fetchedBytes int64           // of logs
	inFlight     int             // requests of clients
	fuse         bool            // marsadm attach-fuse has asked for a device
	noSocket     bool            // the socket of the device is missing, and cannot be created again
}

// idle is what the last round has found, after which the resource was idle.
type idle struct {
	polledInputs
	copies []logfile.Info // of other nodes' logs: another program can truncate them
}

// modTimeAge is how old the modification time of a directory has to be, so that the next change alters it: file systems
// round it.
const modTimeAge = 2 * time.Second

func (w *Worker) polledInputs() (now polledInputs) {
	if st, err := w.FS.Lstat(w.Dir()); err == nil {
		now.dirModTime = st.ModTime()
	}
	if eng := w.Engine(); eng != nil {
		now.diskSize = eng.DiskSize()
		now.counters = eng.Counters()
	}
	now.inFlight = w.Devices.InFlight()
	now.fetchedBytes = w.Fetcher.Bytes()
	now.fuse = w.Devices.WantsFuse()
	now.noSocket = w.Devices.RepairSocket() != nil
	return now
}

// noteIdle notes after a round whether the resource is idle: there is nothing to do or to report, and nothing runs that
// only time changes. before are the inputs at the beginning of the round.
func (w *Worker) noteIdle(before polledInputs, f *plan.Facts, actions []plan.Action, msgs message.Set) {
	nothingToDo := w.logs.Listed() && !slices.ContainsFunc(actions, plan.IsWork) && len(msgs) == 0
	works := w.step.name != "" || slices.ContainsFunc(w.parts, replica.Part.Busy)
	waits := plan.RoleDeviceOf(f).Held || plan.PeersOf(f).Awaited != nil || f.SyncQueued || !f.Heard
	hasTraffic := before.inFlight > 0 || w.rates.pending || w.schedule.batching.Load() || (f.Exported && w.clients.NeedsPolling())
	lacksSpace := f.Space.Level > 0 || f.Space.Near || f.Space.Emergency
	needsRounds := works || waits || hasTraffic || lacksSpace
	dirSettled := !before.dirModTime.IsZero() && time.Since(before.dirModTime).Abs() >= modTimeAge
	if nothingToDo && !needsRounds && dirSettled {
		w.schedule.idle.Store(&idle{before, w.logs.Copies()})
	}
}

// unchanged reports whether the resource is idle and needs no round yet.
func (w *Worker) unchanged() bool {
	last := w.schedule.idle.Load()
	if last == nil || time.Since(w.schedule.lastRound) >= maxIdleScans*w.cfg.Scan {
		return false
	}
	same := w.polledInputs() == last.polledInputs
	for _, c := range last.copies {
		st, err := w.FS.Lstat(filepath.Join(w.Dir(), c.Name.String()))
		same = same && err == nil && st.Size() == c.Size
	}
	if !same {
		w.schedule.lastWoken = time.Now() // more changes may follow
	}
	return same
}
