package scrub

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/wait"
	"mars/internal/sys/window"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// Config connects a Verifier with its node.
type Config struct {
	Snapshots *snapshot.Store
	Shared    *Shared
	Transfers *window.Budget // bounds the memory of all transfers of the node

	// Grace is how long a run waits for a member that cannot take part, and has not begun to read.
	Grace time.Duration
	// Timeout is how long a run waits for any other member that makes no progress.
	Timeout            time.Duration
	Publish            time.Duration // shortest interval between two publications of the progress
	RetryMin, RetryMax time.Duration // pauses after failures

	Peer  func(name string) *transport.Peer     // nil if unknown
	Alive func() map[string]bool                // reachable peers
	Age   func(symlinktree.Stamp) time.Duration // real time since a Lamport time
	// IsFilling reports whether this node computes missing checksums. A scheduled scrub follows that, and proves them.
	IsFilling func() bool
	Room      func() error            // why a repair must not log more; nil: it may
	Spare     func(bytes int64) error // why the file system of the logs cannot spare so much; nil: it can
	// KeptWrites returns the last writes to ranges from the retained log of a member that has reached a position.
	KeptWrites func(ctx context.Context, member string, ranges []extent.Range, since logfile.Position) (logfile.SectorSums, error)
}

// Verifier carries out this node's share of the scrubs of one resource, and leads them while the node is primary. Its
// methods are for the run goroutine of the resource, unless they say otherwise.
type Verifier struct {
	*env
	scanner scanner
	leader  leader
	// oldestNeeded is State.OldestNeeded of the last round.
	oldestNeeded atomic.Int64
}

// env is what scanner and leader have in common.
type env struct {
	r    *replica.Replica
	cfg  Config
	ctx  context.Context
	stop context.CancelFunc
	jobs sync.WaitGroup
}

// New returns a Verifier that does nothing before Round. Its work in the background ends with ctx.
func New(ctx context.Context, r *replica.Replica, cfg Config) *Verifier {
	e := &env{r: r, cfg: cfg}
	e.ctx, e.stop = context.WithCancel(ctx)
	retry := replica.Backoff{Min: cfg.RetryMin, Max: cfg.RetryMax}
	return &Verifier{
		env:     e,
		scanner: scanner{env: e, link: replica.OwnedBy(r, schema.VerifyScanning.Of(r.Res, r.Node)), retry: retry},
		leader:  leader{env: e, retry: retry},
	}
}

// Round does what the links ask for. primary tells whether this node is the designated and the actual primary. Round
// starts what takes long in the background, and wakes the resource when that has ended.
func (v *Verifier) Round(s *symlinktree.Snapshot, primary bool) {
	if !schema.Disk.Of(v.r.Res, v.r.Node).Exists(s) {
		v.scanner.leave()
		v.leader.round(s, verifystate.State{}, false)
		return
	}
	state := verifystate.Read(s, v.r.Res)
	v.oldestNeeded.Store(int64(state.OldestNeeded()))
	v.withdrawSettledSign(s)
	v.withdrawSettledChange(s)
	v.scanner.round(s, state)
	v.leader.round(s, state, primary)
}

// Busy reports whether time alone can change what Round does.
func (v *Verifier) Busy() bool { return v.scanner.busy || v.leader.busy }

// Close ends the work in the background and waits for it. Snapshot and digests stay for the next marsd.
func (v *Verifier) Close() {
	v.stop()
	v.jobs.Wait()
	v.leader.resign()
}

// snapshotPrefix begins the names of the snapshots at barriers. The token follows.
const snapshotPrefix = ".verify-"

func snapshotName(barrier schema.VerifyToken) string { return snapshotPrefix + barrier.String() }

// barrierOf is the inverse of snapshotName.
func barrierOf(name string) (barrier schema.VerifyToken, ok bool) {
	token, ok := strings.CutPrefix(name, snapshotPrefix)
	n, err := strconv.ParseUint(token, 10, 63)
	return schema.VerifyToken(n), ok && err == nil && schema.VerifyToken(n).String() == token
}

// AtBarrier returns the snapshot that the engine takes at a barrier; false if the run of the barrier has ended. It can
// be called from any goroutine, and does not block.
func (v *Verifier) AtBarrier(token string) (snapshot.Spec, bool) {
	barrier, ok := barrierOf(snapshotPrefix + token)
	return snapshot.Spec{Name: snapshotName(barrier), Token: token}, ok && int64(barrier) >= v.oldestNeeded.Load()
}

// ReadDigests fills p from the complete digest file of a barrier, and returns the length of the file. It can be called
// from any goroutine.
func (e *env) ReadDigests(token string, p []byte, off int64) (length int64, err error) {
	return readAt(e.r.FS, e.digestFile(), token, p, off)
}

// Forget replaces the verdict about this copy by the verdict about the primary, because a full resync copies all data
// of the primary. It can be called from any goroutine.
func (v *Verifier) Forget() error {
	source := schema.Primary.Of(v.r.Res).Get(v.r.Tree)
	if err := v.publishOrigin(source); err != nil {
		return err
	}
	v.withdrawChange()
	if err := v.withdrawSign(v.r.Tree.Clock().Now()); err != nil {
		return err
	}
	all := v.verdicts()
	if verifystate.HasWrongContent(all[v.r.Node]) {
		if err := v.recordDiffered(v.r.Node, v.afterOwnRecoveryWindow()); err != nil {
			return err
		}
	}
	link := replica.OwnedBy(v.r, schema.Verified.Of(v.r.Res, v.r.Node))
	if verdict, wrong := inherited(all, v.r.Node, source); wrong {
		return link.Set(verdict)
	}
	if link.Read().State != schema.Missing {
		return link.Delete()
	}
	return nil
}

// Doubt withdraws the verdict, the scan and the sign of an edit of this copy if they are older than a stamp, at which
// its disk was accepted without a comparison. A known difference stays. It can be called from any goroutine.
func (v *Verifier) Doubt(accepted symlinktree.Stamp) (err error) {
	link := schema.Verified.Of(v.r.Res, v.r.Node)
	if old := link.Read(v.r.Tree); old.Stamp < accepted && old.V.Equal != 0 {
		old.V.Equal = 0
		if old.V.Outcome == schema.CopyEqual || old.V.Outcome == schema.CopyRepaired {
			old.V.Outcome = schema.CopyUnproven
			old.V.Reason = schema.ReasonReplaced
			old.V.Repaired = 0
		}
		err = v.r.Tree.Set(link.To(old.V))
	}
	if scan := v.scanner.link.Read(); scan.Stamp < accepted && scan.V.State == schema.ScanDone {
		v.scanner.link.Put(schema.VerifyScan{Mark: scan.V.Mark, State: schema.ScanFailed, Reason: schema.ReasonReplaced})
	}
	return errors.Join(err, v.withdrawSign(accepted))
}

func (e *env) limits() limits { return limits{e.cfg.Grace, e.cfg.Timeout} }

// digestFile returns the path of the digests of this node.
func (e *env) digestFile() string { return localFile(e.r, schema.DigestsFile) }

// localFile returns the path of a file of this member.
func localFile(r *replica.Replica, file schema.Row2[symlinktree.Resource, string, string]) string {
	return filepath.Join(r.Root, file.Of(r.Res, r.Node).Path)
}

// job is work in the background. A round cancels it without waiting, because it can hang in a disk.
type job struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid after done is closed; nil if the job was cancelled
}

func (e *env) start(work func(context.Context) error) *job {
	ctx, cancel := context.WithCancel(e.ctx)
	j := &job{cancel: cancel, done: make(chan struct{})}
	e.jobs.Go(func() {
		if err := work(ctx); ctx.Err() == nil {
			j.err = err
		}
		cancel()
		close(j.done)
		e.r.Wake()
	})
	return j
}

func (j *job) ended() bool {
	return wait.TryReceive(j.done)
}

// stopwatch measures for how long a condition has held in each round.
type stopwatch struct{ since time.Time }

// while returns 0 unless the condition holds, else a positive time.
func (w *stopwatch) while(holds bool) time.Duration {
	switch {
	case !holds:
		w.since = time.Time{}
		return 0
	case w.since.IsZero():
		w.since = time.Now()
	}
	return max(1, time.Since(w.since))
}
