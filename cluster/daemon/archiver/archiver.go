// Package archiver writes archives and backups to backup targets, so that a resource survives the loss of the whole
// cluster. It reads only snapshots and the retained log, so neither clients nor replication ever wait for a target.
//
// # Guarantees
//
//   - An object is stored after all objects that it needs, and a recovery point is published after its last object.
//   - No image has content of a copy that a scrub has found different, or content from the middle of a rollback or a
//     full resync.
//   - A resource without a continuous archive costs no goroutine and no timer.
package archiver

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/pitr"
	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/transport"
)

// Config connects an Archiver with its node.
type Config struct {
	Store       *snapshot.Store
	PITR        *pitr.Controller
	Now         func() time.Time
	Peer        func(name string) *transport.Peer // nil: it is not known
	Turns       Turns                             // limits the uploads of the node
	FirstImages Turns                             // limits how many first images the node stores at a time
	Poll        time.Duration
	ReadRate    func() int64 // bytes in a second that a comparison may read; 0: no limit
	SecretDir   string       // gets the credentials and the writer key
}

// Turns is a semaphore. It limits how many objects a node builds and uploads at a time, because each takes up to
// 40 MiB.
type Turns chan struct{}

// NewTurns returns the Turns of a node.
func NewTurns() Turns { return make(Turns, maxUploads+reservedTurns) }

// reservedTurns are left to writers that have no turn, so that one hanging target does not stop the others.
const reservedTurns = 2

// takeSpare takes a further turn for a writer, if enough are free.
func (t Turns) takeSpare() bool {
	if len(t) >= cap(t)-reservedTurns {
		return false
	}
	select {
	case t <- struct{}{}:
		return true
	default:
		return false
	}
}

// take waits for a turn. The caller returns it with release.
func (t Turns) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t Turns) release() { <-t }

// Archiver writes the continuous archive and the backups of one resource, and carries out the commands about them. Its
// methods can be called from any goroutine.
type Archiver struct {
	r    *replica.Replica
	cfg  Config
	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup

	file        stateFile
	orders      Turns // one request changes the targets at a time
	continuous  atomic.Pointer[follower]
	demands     atomic.Int64           // numbers the requests to store all writes; see demand
	ending      atomic.Bool            // see End
	deleted     atomic.Bool            // the resource was deleted; see End
	successor   atomic.Pointer[string] // see job.ArchiveHandOver
	answering   atomic.Bool            // see answerWait
	policyState policyState
	second      second // used while this member continues the archive of a drained member

	comparing       Turns                  // one comparison with the disk runs at a time
	pinned          atomic.Pointer[string] // the hidden snapshot (anchor) that the comparison reads
	verifiedAtStart schema.VerifyToken
}

// New returns the Archiver of a resource. The caller must call Close.
func New(r *replica.Replica, cfg Config) *Archiver {
	a := &Archiver{r: r, cfg: cfg, orders: make(Turns, 1), comparing: make(Turns, 1)}
	a.ctx, a.stop = context.WithCancel(context.Background())
	a.loadTargets()
	a.verifiedAtStart = a.verdict().Order
	return a
}

// drainLimit is how long a stop of marsd waits for the archive.
const drainLimit = 10 * time.Second

// Drain stores the writes that are in the recovery window but not yet in the continuous archive, before marsd stops. It
// waits neither for a failing target nor for an image.
func (a *Archiver) Drain() {
	f := a.continuous.Load()
	if f == nil || !a.r.Member() {
		return
	}
	if state := a.drain(a.ctx, f); state != "" {
		a.r.Log.Warn("the archive can lack the last writes until marsd runs again", "state", state)
	}
}

// drainForEnd stores the last writes of an archive that is being switched off. If the archive still lacks writes, it
// returns the reason. orders is held.
func (a *Archiver) drainForEnd(ctx context.Context, t target) string {
	if !a.r.Member() {
		return ""
	}
	if a.continuous.Load() == nil {
		a.follow(t)
	}
	ctx, cancel := context.WithTimeout(ctx, drainLimit)
	defer cancel()
	_, _ = a.cfg.PITR.Position(ctx) // the timeline has the writes now; without a position there are no new ones
	return a.drain(ctx, a.continuous.Load())
}

// drain returns the state of a follower that has not stored all writes of the timeline in time; else "".
func (a *Archiver) drain(ctx context.Context, f *follower) string {
	ctx, cancel := context.WithTimeout(ctx, drainLimit)
	defer cancel()
	_, err := a.awaitDemand(ctx, &demand{}, func(string) {
		if f.progress.Load().hindered {
			cancel()
		}
	})
	if err != nil {
		return f.progress.Load().text
	}
	return ""
}

// Close ends all work. No Job may run.
func (a *Archiver) Close() {
	a.stop()
	a.wg.Wait()
	if a.hasEnded() {
		a.report(a.switchOff(""))
	}
}

// End lets Round switch off all targets, because this node has neither a replica nor a recovery window any more. It
// reports whether that is done.
func (a *Archiver) End(resourceDeleted bool) (done bool) {
	a.deleted.Store(resourceDeleted)
	done = len(a.file.all()) == 0
	a.ending.Store(!done)
	return done
}

func (a *Archiver) hasEnded() bool { return a.ending.Load() && len(a.file.all()) > 0 }

// Round starts the work that is due. The worker of the resource calls it in each round. It does not block.
func (a *Archiver) Round() {
	if f, eng := a.continuous.Load(), a.r.Engine(); f != nil && eng != nil {
		f.noticeWrites(eng)
	}
	a.startComparison()
	a.answerWait()
	if a.ctx.Err() != nil || !wait.TrySend(a.orders) {
		return
	}
	var work func() error
	switch t, set := a.file.continuous(); {
	case a.hasEnded():
		work = func() error { return a.switchOff("") }
	case t.Withdrawal != "":
		work = a.withdraw
	case set && a.continuous.Load() == nil:
		a.follow(t)
	case !set && a.predecessor() != "":
		work = a.succeed
	case a.wantsChange(t):
		work = a.dueChange(t)
	case !set:
		a.publishLoss()
	}
	if work == nil {
		a.orders.release()
		return
	}
	a.wg.Go(func() {
		err := work()
		a.report(err)
		if err != nil {
			wait.Sleep(a.ctx, a.cfg.Poll)
		}
		a.orders.release()
		a.r.Wake()
	})
}

func (a *Archiver) report(err error) {
	if err != nil && a.ctx.Err() == nil {
		a.r.Log.Debug("cannot change the targets of the archive", logkey.Err, err)
	}
}

func (a *Archiver) link() *schema.Link[schema.ArchiveState] {
	return schema.Archived.Of(a.r.Res, a.r.Node)
}

// publishLoss reports an archive that is in the tree although this node has no settings for it. That happens when the
// node was reinstalled, or its file of targets is damaged.
func (a *Archiver) publishLoss() {
	if s, ok := a.link().Lookup(a.r.Tree); ok && s.Keep == 0 { // the link is left over from a failed handover
		a.publish(a.link(), schema.ArchiveState{})
	} else if ok && s.Problem != lostSettings {
		s.Current, s.Problem = false, lostSettings
		a.publish(a.link(), s)
	}
}

const lostSettings = "the node does not have the settings of this archive: repeat marsadm set-archive"

func (a *Archiver) timeline() timeline.Timeline {
	return snapshot.RecoveryWindowOf(a.cfg.Store).Timeline()
}

// publish sets a status link, or deletes it if the value is zero. A former member publishes nothing.
func (a *Archiver) publish(link *schema.Link[schema.ArchiveState], s schema.ArchiveState) {
	s.Problem = shortened(s.Problem)
	pitr.Publish(a.r, link, s)
}

// shortened returns the end of a long error text, because the cause comes last.
func shortened(problem string) string {
	if text := []rune(problem); len(text) > maxProblem {
		return "..." + string(text[len(text)-maxProblem:])
	}
	return problem
}

// maxProblem leaves room for the other fields in a link.
const maxProblem = 250
