package scrub

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/verifystate"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/scrubsums"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// scanner reads the disk of this node at the barrier of a run, and removes the snapshots and digests of finished runs.
type scanner struct {
	*env
	link replica.OwnedLink[schema.VerifyScan]
	busy bool

	barrier  schema.VerifyToken // that passed, failures and failure are about
	passed   stopwatch
	failures int // in a row
	failure  string
	retry    replica.Backoff

	reading  *reading
	removing *job                             // the last one that deletes snapshots
	seen     map[schema.VerifyToken]time.Time // when this marsd saw each snapshot first
	noFile   bool                             // the digest file is known to be removed
}

// reading is a running scan.
type reading struct {
	*job
	barrier   schema.VerifyToken
	total     int64
	read      atomic.Int64
	published time.Time
	result    *Summary // valid when the job has ended; nil: it has not finished

	eng          *device.Engine
	healedBefore int64 // the counter of eng, without what this scan has healed before an interruption
	checked      bool  // the checksums have covered the disk at each look so far
}

// progress returns the state of the scan for its link.
func (r *reading) progress() schema.VerifyScan {
	r.checked = r.checked && r.eng.Checksums().Covered == r.eng.Size()
	return schema.VerifyScan{Mark: r.barrier, State: schema.ScanReads, Read: r.read.Load(), Total: r.total,
		Checked: r.checked, Healed: r.eng.Counters().HealedDiskBytes - r.healedBefore}
}

// maxFailures is the number of failed attempts after which a member does not take part.
const maxFailures = 3

func (c *scanner) round(s *symlinktree.Snapshot, state verifystate.State) {
	if c.barrier != state.Run.Mark {
		c.barrier = state.Run.Mark
		c.passed = stopwatch{}
		c.failures = 0
		c.failure = ""
	}
	c.collect()
	f := c.facts(s, state)
	p := planScan(f)
	if p.publish.Mark != 0 {
		c.link.Put(p.publish)
	}
	switch r := c.reading; {
	case r != nil && (!p.read || r.barrier != c.barrier):
		r.cancel()
	case r != nil && time.Since(r.published) >= c.cfg.Publish:
		r.published = time.Now()
		c.link.Put(r.progress())
	case r == nil && p.read && c.retry.Reason() == "":
		c.startReading(state.Run, f.own)
	}
	c.removeSnapshots(p.remove)
	if !state.Running() && state.Run.Mark != 0 {
		c.removeDigests()
	}
	own := c.link.Read().V
	finished := own.Mark == c.barrier && (own.State == schema.ScanDone || own.State == schema.ScanFailed)
	c.busy = c.reading != nil || len(f.snapshots) > 0 || (state.Running() && !finished)
}

// leave removes everything, because this node is not a member any more.
func (c *scanner) leave() {
	if c.reading != nil {
		c.reading.cancel()
		if c.reading.ended() {
			c.reading = nil
		}
	}
	barriers := lists.Map(c.snapshots(), func(s barrierSnapshot) schema.VerifyToken { return s.barrier })
	c.removeSnapshots(barriers)
	c.removeDigests()
	c.busy = c.reading != nil || len(barriers) > 0
}

func (c *scanner) facts(s *symlinktree.Snapshot, state verifystate.State) scanFacts {
	f := scanFacts{State: state, limits: c.limits(), own: c.link.Read().V, failure: c.failure}
	if state.Running() {
		in := plan.ReadMemberState(s, c.r.Res, c.r.Node)
		eng := c.r.Engine()
		at := state.Run.At
		syncEnd := in.SyncPos.DirtyEnd()
		f.complete = in.Synced >= in.Size && (!in.SyncPosOK || reached(at, syncEnd))
		f.attached = eng != nil
		if f.attached {
			st := eng.Status()
			// A primary whose disk is in its own log has written everything that it will ever get of other nodes.
			tookOver := st.Mode == device.Logging && st.Applied.Log.Host == c.r.Node && at.Log.Host != c.r.Node
			f.passed = c.passed.while(tookOver || reached(st.Applied, at))
		}
	}
	f.snapshots = c.snapshots()
	return f
}

// snapshots lists those that were taken at barriers.
func (c *scanner) snapshots() (list []barrierSnapshot) {
	var seen map[schema.VerifyToken]time.Time
	for _, info := range c.cfg.Snapshots.List() {
		barrier, ok := barrierOf(info.Name)
		if !ok {
			continue
		}
		if seen == nil {
			seen = make(map[schema.VerifyToken]time.Time)
		}
		seen[barrier] = cmp.Or(c.seen[barrier], time.Now())
		s := barrierSnapshot{barrier: barrier, at: info.At, known: time.Since(seen[barrier])}
		if info.Ended != "" {
			s.ended = cmp.Or(info.Detail, string(info.Ended))
		}
		list = append(list, s)
	}
	c.seen = seen
	return list
}

func (c *scanner) startReading(run schema.VerifyRun, own schema.VerifyScan) {
	snap, eng := c.cfg.Snapshots.Get(snapshotName(run.Mark)), c.r.Engine()
	if snap == nil || eng == nil {
		return
	}
	l := knownLayout(eng.Layout(), schema.Layout.Of(c.r.Res).Get(c.r.Tree)).Cut(snap.Size())
	r := &reading{barrier: run.Mark, total: amountBefore(l, run.Only, snap.Size())}
	r.eng = eng
	r.healedBefore = eng.Counters().HealedDiskBytes
	r.checked = eng.Checksums().Covered == eng.Size()
	if own.Mark == run.Mark && own.Total > 0 { // it continues
		r.read.Store(own.Read)
		r.healedBefore -= own.Healed
		r.checked = r.checked && own.Checked
	}
	scan := ScanJob{FS: c.r.FS, File: c.digestFile(), Token: run.Mark.String(), Snapshot: snap, Rate: c.cfg.Shared.Share,
		Holes: holes(l), Progress: func(off int64) { r.read.Store(amountBefore(l, run.Only, off)) }}
	scan.HidesHoles = func(off, end int64) (int64, bool) { return eng.HidesHoles(off, end) }
	scan.Key = scrubsums.Key(run.Key)
	switch {
	case run.Order.Mode == schema.VerifyScheduled:
		scan.Rate = c.cfg.Shared.yieldingShare(eng.Counters)
	case run.Order.Mode == schema.VerifyForce && run.Order.Host == c.r.Node:
		scan.Accept = eng.AcceptBlocks
	}
	for _, span := range run.Only {
		scan.Only = append(scan.Only, span)
	}
	c.r.Log.Info("verify: reading the disk", logkey.Pos, run.At.String(), "bytes", r.total)
	c.reading, c.noFile = r, false
	r.job = c.start(func(ctx context.Context) error {
		c.cfg.Shared.readers.Add(1)
		defer c.cfg.Shared.readers.Add(-1)
		sum, err := Scan(ctx, scan)
		if err == nil {
			r.result = &sum
		}
		return err
	})
}

// collect publishes the result of a scan that has ended.
func (c *scanner) collect() {
	r := c.reading
	if r == nil || !r.ended() {
		return
	}
	c.reading = nil
	err := r.err
	if own := c.link.Read().V; r.barrier != c.barrier || own.Mark != c.barrier || own.State != schema.ScanReads {
		return
	}
	if sum := r.result; sum != nil {
		done := r.progress()
		done.State = schema.ScanDone
		done.Read = r.total
		done.Size = sum.Size
		done.Unreadable = sum.Unreadable
		done.Digest = sum.Digest
		err = c.link.Set(done)
		if err == nil {
			c.retry.OK()
		}
	}
	if err == nil {
		return
	}
	c.retry.Fail(err.Error(), c.r.Wake)
	if errors.Is(err, snapshot.ErrDetached) || errors.Is(err, snapshot.ErrEnded) {
		return // the next round sees the cause
	}
	if snapshots.DiskPauses(c.r.Engine(), err) {
		return // the primary decides how long the run waits for progress
	}
	c.r.Log.Warn("verify: cannot read the disk", logkey.Err, err)
	c.failures++
	if c.failures >= maxFailures {
		c.failure = err.Error()
	}
}

// removeSnapshots deletes snapshots in the background, because the store waits while writeback saves old data.
func (c *scanner) removeSnapshots(barriers []schema.VerifyToken) {
	// A reading is cancelled, and wakes the resource when it has ended.
	barriers = slices.DeleteFunc(barriers, func(barrier schema.VerifyToken) bool { return c.reading != nil && c.reading.barrier == barrier })
	if len(barriers) == 0 || (c.removing != nil && !c.removing.ended()) {
		return
	}
	c.removing = c.start(func(ctx context.Context) error {
		err := c.r.Tree.SyncDir(schema.StatusDir.Of(c.r.Res, c.r.Node).Path) // the result has to outlast the snapshot
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		for i := 0; i < len(barriers) && err == nil; i++ {
			err = c.cfg.Snapshots.Delete(snapshotName(barriers[i]))
		}
		if err != nil {
			c.r.Log.Error("verify: cannot delete a snapshot", logkey.Err, err)
			return wait.Sleep(ctx, c.cfg.Grace) // the end of the job starts the next attempt
		}
		return nil
	})
}

func (c *scanner) removeDigests() {
	if c.noFile || c.reading != nil {
		return
	}
	err := c.r.Remove(c.digestFile())
	c.noFile = err == nil
	if err != nil {
		c.r.Log.Error("verify: cannot remove a file", logkey.Path, c.digestFile(), logkey.Err, err)
	}
}
