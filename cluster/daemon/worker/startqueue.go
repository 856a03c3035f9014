package worker

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/model/remote"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// If hundreds of resources start together, each needs as long as all of them. So they start a few at a time, and the
// first devices appear early. A resource keeps its place until a round begins no transition: then it serves, or waits for
// something else, such as a peer.

// SlowStart is the time after which a start counts as waiting, for example for its disk.
const SlowStart = time.Second

// StartPlaces returns how many resources start at a time. Each spends a part of its start in syncs, so with fewer places
// the last device appears later.
func StartPlaces() int { return min(max(16, 8*runtime.GOMAXPROCS(0)), 32) }

// startQueue admits the starts of a node in their order. A slow start frees its place, and adds another one while it
// lasts, so that even hundreds of hanging disks delay the other resources only by seconds. The zero value is ready, and
// safe for concurrent use.
type startQueue struct {
	mu      sync.Mutex
	waiting []*startTicket
	running int // starts that have a place
	slow    int
}

// startTicket is the turn of one resource.
type startTicket struct {
	queue    *startQueue
	admitted chan struct{} // closed when the start may begin
	counter  *int          // the one of the queue that counts this start; nil: none does
}

// join adds a start to the end of the queue.
func (q *startQueue) join() *startTicket {
	q.mu.Lock()
	defer q.mu.Unlock()
	t := &startTicket{queue: q, admitted: make(chan struct{})}
	q.waiting = append(q.waiting, t)
	q.admit()
	return t
}

// admit fills the free places. mu is held.
func (q *startQueue) admit() {
	for len(q.waiting) > 0 && q.running < StartPlaces()+q.slow {
		t := q.waiting[0]
		q.waiting = q.waiting[1:]
		t.countIn(&q.running)
		close(t.admitted)
		time.AfterFunc(SlowStart, t.noteSlow)
	}
}

// countIn moves the start to another counter. The mu of the queue is held.
func (t *startTicket) countIn(counter *int) {
	if t.counter != nil {
		*t.counter--
	}
	if counter != nil {
		*counter++
	}
	t.counter = counter
}

func (t *startTicket) noteSlow() {
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.counter != nil {
		t.countIn(&q.slow)
		q.admit()
	}
}

// leave ends the turn. A start that still waits begins at once, without a place. It can be called more than once.
func (t *startTicket) leave() {
	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if !wait.TryReceive(t.admitted) {
		q.waiting = slices.DeleteFunc(q.waiting, func(other *startTicket) bool { return other == t })
		close(t.admitted)
	}
	t.countIn(nil)
	q.admit()
}

// startState is the part of a worker that queues for its start.
type startState struct {
	ticket        atomic.Pointer[startTicket] // the latest one
	asked         atomic.Bool                 // a command waits for the resource
	adopted       bool                        // an earlier marsd has left devices
	awaitsContact bool                        // the designated primary has freed its place to wait for the other members
}

// WakeForCommand wakes the worker, also if it waits for its turn. It can be called from any goroutine.
func (w *Worker) WakeForCommand() {
	w.start.asked.Store(true)
	w.Wake()
}

// awaitTurn waits until the resource may start. The links can show only later that it must not wait.
func (w *Worker) awaitTurn() {
	ticket := w.start.ticket.Load()
	for !w.startsAtOnce() && w.ctx.Err() == nil {
		select {
		case <-ticket.admitted:
			return
		case <-w.Woken():
		case <-w.ctx.Done():
		}
	}
	ticket.leave()
}

// freePlace lets the next resource start.
func (w *Worker) freePlace() { w.start.ticket.Load().leave() }

// noteStart frees the place after a round that has begun no transition.
func (w *Worker) noteStart(s *symlinktree.Snapshot, f *plan.Facts) {
	if w.step.name == "" {
		w.freePlace()
		lacksNews := !f.Heard || len(f.UnheardSuccessors) > 0
		w.start.awaitsContact = lacksNews && f.Mode != plan.ModeLogging && schema.Primary.Of(w.Res).Is(s, w.Node)
	}
}

// queueAfterContact waits for another turn when the first contact with the members ends the wait of a primary. That
// happens to all resources at the same time.
func (w *Worker) queueAfterContact() {
	if !w.start.awaitsContact || w.step.name != "" {
		return
	}
	w.updateStartWait()
	if len(w.startWait.unheard) == 0 && w.shared.Peers.FirstContactDone(symlinktree.Members(w.Tree, w.Res)) {
		w.start.awaitsContact = false
		w.start.ticket.Store(w.limits.starts.join())
		w.awaitTurn()
	}
}

// startsAtOnce reports whether clients or other nodes wait for this member: for an adopted device, a remote attachment,
// its confirmations, or its part in leases and automatic failover. A command and a stop of marsd do not queue either.
func (w *Worker) startsAtOnce() bool {
	s := w.Tree.Snapshot()
	attached := remote.IsDisklessClient(s, w.Res, w.Node) || len(remote.Attachments(s, w.Res)) > 0
	confirms := schema.SyncMode.Of(w.Res).Get(s).Members > 0 || schema.SyncPromise.Of(w.Res, w.Node).Exists(s)
	failsOver := schema.AutoFailover.Of(w.Res).Get(s).Enabled() || schema.Role.Of(w.Res, w.Node).Get(s).Active()
	return w.start.adopted || w.start.asked.Load() || attached || confirms || failsOver || w.Closing.Load()
}
