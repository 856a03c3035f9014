package sweep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/volume"
	"mars/internal/storage/logtail"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/logfile"
)

// workload describes a load. Numbers such as zero and rotate are probabilities in percent.
type workload struct {
	name              string
	size              int64 // of the device
	longest           int64 // request, bytes
	area              int64 // requests start below it; 0: anywhere
	batch             int   // most requests in one Submit
	zero, trim, fua   int
	rotate, flush     int // tried after each batch
	push, publish     int
	batches           int
	secondary         bool
	pause             int // replay is switched off or on; secondary only
	maxRecord         int
	indexLimit        int
	wbBytes           int64
	window            int64 // bytes of log that writeback takes at a time; 0: the whole memtable
	tail              int64 // bytes of memory for the recent log; 0: none
	piece             int   // most bytes that a secondary fetches at a time; 0: 6 KiB
	zeroesAsWrites    bool
	recordSectorsZero bool // the log may split a zeroing into several records
	fill              bool // zero-fill the log ahead of its end, from the second sync on

	volumes  volume.Layout // of size bytes; nil: one volume
	reshapes bool          // the engine begins with the first segment, and gets the others while it runs; primary only
}

func (w *workload) tune(mode device.Durability) func(*device.EngineConfig) {
	return func(c *device.EngineConfig) {
		c.Durability, c.MaxRecord, c.IndexLimit, c.ZeroesAsWrites = mode, w.maxRecord, w.indexLimit, w.zeroesAsWrites
		c.LogFill = logfile.Fill{Syncs: math.MaxInt}
		if w.fill {
			c.LogFill = logfile.Fill{Syncs: 1, Window: time.Hour, PerSync: 1 << 30, Ahead: 4 * kib, Anywhere: true}
		}
		c.PageCache = pagecache.New(4 * w.window)
		c.Chain.LimitCache(pagecache.New(2 * w.tail))
		if w.wbBytes > 0 {
			c.WritebackBytes = w.wbBytes
		}
	}
}

const kib = 1 << 10

var workloads = []*workload{
	{name: "mixed", tail: 64 * kib, size: 48 * kib, longest: 6 * kib, batch: 3, zero: 5, trim: 5, fua: 15, rotate: 12, flush: 25, push: 15, publish: 20, batches: 30, fill: true},
	{name: "overlap", tail: 64 * kib, window: 2 * kib, size: 32 * kib, longest: 4 * kib, area: 6 * kib, batch: 2, zero: 8, trim: 8, fua: 10, rotate: 10, flush: 20, push: 20, publish: 15, batches: 34},
	{name: "zeroes", window: 3 * kib, size: 48 * kib, longest: 16 * kib, batch: 2, zero: 30, trim: 30, fua: 10, rotate: 12, flush: 20, push: 20, publish: 15, batches: 30},
	{name: "rotate", size: 32 * kib, longest: 2 * kib, batch: 2, zero: 5, trim: 5, fua: 10, rotate: 45, flush: 15, push: 12, publish: 30, batches: 24, fill: true},
	{name: "large", tail: 32 * kib, size: 64 * kib, longest: 24 * kib, batch: 2, zero: 5, trim: 5, fua: 15, rotate: 15, flush: 20, push: 15, publish: 15, batches: 16, maxRecord: 4096, fill: true},
	{name: "scattered", size: 64 * kib, longest: kib / 2, batch: 16, zero: 2, trim: 2, fua: 2, rotate: 5, flush: 20, push: 15, publish: 15, batches: 10},
	{name: "crowded", size: 48 * kib, longest: 3 * kib, batch: 3, zero: 10, trim: 10, fua: 10, rotate: 15, flush: 15, push: 5, publish: 15, batches: 30, indexLimit: 64, wbBytes: 8 * kib, zeroesAsWrites: true, recordSectorsZero: true},
	{name: "replay", window: 4 * kib, size: 48 * kib, longest: 6 * kib, batch: 2, zero: 8, trim: 8, rotate: 15, push: 20, pause: 15, batches: 24, secondary: true},
	{name: "replay-direct", tail: 256 * kib, piece: 24 * kib, window: 16 * kib, size: 64 * kib, longest: 16 * kib, batch: 2, zero: 5, trim: 5, rotate: 10, push: 25, pause: 5, batches: 14, secondary: true},
	{name: "replay-crowded", tail: 8 * kib, size: 48 * kib, longest: 3 * kib, batch: 3, zero: 10, trim: 10, rotate: 15, push: 5, pause: 10, batches: 26, secondary: true, indexLimit: 64, wbBytes: 8 * kib},
	{name: "volumes", volumes: threeVolumes, size: 48 * kib, longest: 8 * kib, batch: 3, zero: 8, trim: 8, fua: 10, rotate: 12, flush: 25, push: 20, publish: 15, batches: 26},
	{name: "reshape", volumes: threeVolumes, reshapes: true, size: 48 * kib, longest: 8 * kib, batch: 2, zero: 8, trim: 8, fua: 10, rotate: 10, flush: 20, push: 20, publish: 15, batches: 24},
	{name: "replay-volumes", volumes: threeVolumes, window: 8 * kib, size: 48 * kib, longest: 8 * kib, batch: 2, zero: 8, trim: 8, rotate: 15, push: 20, pause: 15, batches: 20, secondary: true},
}

// run is one execution of a workload.
type run struct {
	seed uint64
	w    *workload
	mode device.Durability
	meta crashfs.Metadata

	snapshots bool         // snapshots are taken
	wanted    int          // number of those that have been drawn
	taken     atomic.Int64 // and of those that TakeSnapshot has returned

	rng  *rand.Rand
	fs   *crashfs.FS
	s    *sched
	n    *node
	j    *oracle.Journal
	ctx  context.Context
	base []byte
	acks atomic.Int64
	cur  atomic.Int64 // number of the current log
	next int          // number of the last log for which a rotation was drawn

	segments  int         // of the layout, as far as tasks have been drawn
	reshaping atomic.Bool // Engine.Reshape runs

	logs   map[int][]byte // content of all logs, also of deleted ones
	source [][]byte       // the logs that a secondary fetches
	images map[logfile.Position]uint64
	final  logfile.Position
	paused []pausedAt

	cuts   int
	every  uint64       // cut the power at one of so many operations
	keep   func(*state) // called for each state that a power cut may leave
	mutant *mutant
}

// pausedAt is the published position and the content of the disk while replay was off.
type pausedAt struct {
	pos  logfile.Position
	disk uint64
}

func (r *run) String() string {
	if r.snapshots {
		return fmt.Sprintf("%s/snapshots/%s", r.w.name, metaNames[r.meta])
	}
	return fmt.Sprintf("%s/%v/%s", r.w.name, r.mode, metaNames[r.meta])
}

var metaNames = map[crashfs.Metadata]string{crashfs.Unordered: "unordered", crashfs.Journaled: "journaled"}

func newRun(seed uint64, w *workload, mode device.Durability, meta crashfs.Metadata) *run {
	r := &run{seed: seed, w: w, mode: mode, meta: meta, logs: map[int][]byte{}, images: map[logfile.Position]uint64{}}
	r.segments = len(w.firstLayout())
	r.rng = rand.New(rand.NewPCG(seed, label(r.String())))
	return r
}

// label returns a number for a name that is the same in every process.
func label(s string) (n uint64) {
	for _, c := range []byte(s) {
		n = n*1099511628211 + uint64(c) + 1
	}
	return n
}

// fixed is the seed of all hashes in this process.
var fixed = maphash.MakeSeed()

func hashOf(p []byte) uint64 { return maphash.Bytes(fixed, p) }

// execute runs the workload to its end. It must be called in a synctest bubble.
func (r *run) execute(t testing.TB) {
	t.Helper()
	r.base = make([]byte, r.w.size)
	img := logoracle.NewImage(nil, r.w.size)
	must(t, oracle.StampInitial(img, r.seed, r.w.size/oracle.SectorSize))
	_, err := img.ReadAt(r.base, 0)
	must(t, err)
	r.j, err = oracle.NewJournal(oracle.JournalConfig{Run: r.seed, Branch: 1, Size: r.w.size, Initial: r.w.size / oracle.SectorSize, TrimZeroes: true})
	must(t, err)
	r.fs, err = newDisk(r.seed, r.meta, r.w.lastLayout(), r.base)
	must(t, err)
	if r.w.secondary {
		r.makeSource(t)
	}
	var memtable vfs.FS = r.fs
	if r.mutant != nil {
		memtable = r.mutant.wrap(r.fs)
	}
	r.n, err = open(memtable, r.w.firstLayout(), r.w.tune(r.mode))
	must(t, err)
	if r.mutant != nil {
		r.n.onDirty = r.mutant.dirty
	}
	if r.retains() {
		must(t, r.beginPITR())
	}
	r.s = newSched(r.fs)
	var cancel context.CancelFunc
	r.ctx, cancel = context.WithCancel(context.Background())
	defer func() {
		cancel()
		r.s.free()
		r.n.kill(r.fs)
		synctest.Wait()
	}()
	if r.w.secondary {
		must(t, r.n.e.SetReplay(r.ctx, true))
		r.driveSecondary(t)
	} else {
		r.drivePrimary(t)
	}
	if r.mutant == nil {
		r.s.finish(t)
		if err := r.s.failed(); err != nil {
			t.Fatalf("%v: %v", r, err)
		}
	}
	r.collect(t)
}

// step makes one random choice: it releases a waiting operation, or calls begin to start the next task. It returns
// false if neither is possible. begin is nil at the end of the script.
func (r *run) step(parked []*parkedOp, begin func() bool) bool {
	n := 2 * len(parked)
	if begin != nil {
		n++
	}
	for n > 0 {
		k := r.rng.IntN(n)
		if k < 2*len(parked) {
			r.s.release(parked[k/2])
			return true
		}
		if begin() {
			return true
		}
		n, begin = 2*len(parked), nil
	}
	return false
}

// maxScriptTime limits a script, in time of the bubble. A node that repeats a failing step is never idle for long.
const maxScriptTime = 2 * time.Minute

// drive makes steps of a script until it is done and all goroutines have ended.
func (r *run) drive(t testing.TB, next func() (begin func() bool)) {
	t.Helper()
	began := time.Now()
	for idle := 0; ; {
		parked := r.s.settle()
		r.cut(parked)
		if r.s.running("rotate") && r.s.running("client") {
			parked = slices.DeleteFunc(parked, createsLog)
		}
		begin := next()
		if r.step(parked, begin) {
			idle = 0
			continue
		}
		if begin == nil && !r.s.anyRunning() {
			return
		}
		idle++
		if idle > 1000 || time.Since(began) > maxScriptTime {
			if r.mutant != nil {
				return // a faulty node may deadlock, or repeat a step for ever
			}
			t.Fatalf("%v: the script does not end; first error: %v", r, r.s.failed())
		}
		time.Sleep(10 * time.Millisecond) // in time of the bubble: a goroutine waits for a timer
	}
}

// synctest does not recognise that a goroutine waits for a mutex of the engine. So no goroutine may wait for one while
// its holder is stopped at an operation. The last step of a rotation excludes all users of the log. So writes may start
// only between the first sync of the rotation and the creation of the new log, which is held back until they are done.
// A FLUSH may not start during a rotation at all.

func createsLog(p *parkedOp) bool {
	return p.op.Kind == crashfs.OpCreate && strings.HasPrefix(path.Base(p.op.Path), "log-")
}

func (r *run) mayWrite() bool {
	return !r.s.running("rotate") || (r.w.indexLimit == 0 && slices.ContainsFunc(r.s.settle(), createsLog))
}

// drivePrimary is the script of a primary.
func (r *run) drivePrimary(t testing.TB) {
	e := r.n.e
	r.cur.Store(1)
	r.next = 1
	var todo []func() bool // tasks that have been drawn and not started
	drawn, stopped := 0, false
	todo = append(todo, r.thread("client", nil, func() error {
		if _, _, err := e.Recover(r.ctx, false); err != nil {
			return err
		}
		return e.StartLogging(logName(1))
	}))
	r.drive(t, func() func() bool {
		if len(todo) == 0 {
			switch {
			case drawn < r.w.batches:
				drawn++
				todo = r.drawPrimary()
			case !stopped:
				stopped = true
				todo = append(todo, r.thread("client", []string{"flush", "rotate", "reshape"}, func() error { return e.StopLogging(r.ctx) }))
			default:
				return nil
			}
		}
		return func() bool {
			if !todo[0]() {
				return false
			}
			todo = todo[1:]
			return true
		}
	})
}

// thread returns a task that starts f as a goroutine with that name, unless it or one of the others is running.
func (r *run) thread(name string, others []string, f func() error) func() bool {
	return func() bool {
		if r.s.running(append(others, name)...) {
			return false
		}
		r.s.start(name, f)
		return true
	}
}

func (r *run) chance(percent int) bool { return r.rng.IntN(100) < percent }

func (r *run) drawPrimary() (todo []func() bool) {
	reqs := r.draw()
	todo = append(todo, func() bool {
		return r.mayWrite() && r.thread("client", []string{"reshape"}, func() error { return r.submit(reqs) })()
	})
	if r.chance(r.w.flush) {
		// FLUSH through FlushNow or Backend.Sync.
		now := r.chance(50)
		todo = append(todo, r.thread("flush", []string{"rotate"}, func() error { return r.flush(now) }))
	}
	if r.chance(r.w.rotate) {
		r.next++
		next := logName(r.next)
		todo = append(todo, r.thread("rotate", []string{"flush", "client", "reshape"}, func() error {
			err := r.n.e.Rotate(next)
			r.cur.Store(int64(next.Seq))
			return err
		}))
	}
	if r.chance(r.w.publish) {
		todo = append(todo, r.thread("publish", nil, func() error {
			log := logName(int(r.cur.Load()))
			if err := r.n.publish(log); err != nil && !errors.Is(err, errNotThere) {
				return err
			}
			return nil
		}))
	}
	return slices.Concat(todo, r.drawReshape(), r.drawBoth())
}

// drawBoth draws tasks that a primary and a secondary have: writeback, snapshots and the deletion of old logs.
func (r *run) drawBoth() (todo []func() bool) {
	if r.chance(r.w.push) {
		todo = append(todo, r.thread("writeback", nil, func() error { return r.n.e.WriteBack(r.ctx) }))
	}
	todo = append(todo, r.drawSnapshot()...)
	if r.chance(30) {
		todo = append(todo, func() bool {
			seq := r.n.unneeded()
			if seq == 0 {
				return true
			}
			return r.thread("delete", nil, func() error {
				p, err := r.fs.ReadFile(resDir + "/" + logName(seq).String())
				if err != nil {
					return err
				}
				r.logs[seq] = p
				return r.n.deleteLog(seq)
			})()
		})
	}
	return todo
}

// request is one request of a batch.
type request struct {
	kind   oracle.Kind
	op     nbd.Op
	number uint64

	in        volume.Piece // where it lies in its volume
	continues bool         // the client sends it as one request with the one before
}

func (q request) overlaps(o request) bool {
	return q.op.Off < o.op.Off+o.op.Len && o.op.Off < q.op.Off+q.op.Len
}

// draw returns a batch of random requests that do not overlap.
func (r *run) draw() (reqs []request) {
	w := r.w
	for range 1 + r.rng.IntN(w.batch) {
		// All powers of two are equally likely.
		n := w.longest >> r.rng.IntN(4)
		n = oracle.SectorSize * (1 + r.rng.Int64N(max(1, n/oracle.SectorSize)))
		room := w.size - n
		if w.area > 0 {
			room = min(room, w.area-oracle.SectorSize)
		}
		q := request{kind: oracle.KindWrite, op: nbd.Op{Off: oracle.SectorSize * r.rng.Int64N(room/oracle.SectorSize+1), Len: n}}
		switch k := r.rng.IntN(100); {
		case k < w.zero:
			q.kind, q.op.Kind, q.op.NoHole = oracle.KindZero, nbd.OpZeroes, r.chance(50)
		case k < w.zero+w.trim:
			q.kind, q.op.Kind = oracle.KindTrim, nbd.OpTrim
		case k < w.zero+w.trim+w.fua:
			q.kind, q.op.FUA = oracle.KindFUA, true
		}
		pieces := []request{q}
		if w.volumes != nil {
			pieces = r.place(q)
		}
		if !slices.ContainsFunc(pieces, func(p request) bool { return slices.ContainsFunc(reqs, p.overlaps) }) {
			reqs = append(reqs, pieces...)
		}
	}
	return reqs
}

// announce adds the requests to the journal and fills in their data.
func (r *run) announce(reqs []request) (ops []nbd.Op, fua bool, err error) {
	for i := range reqs {
		q := &reqs[i]
		if q.number, err = r.j.Submit(q.kind, q.op.Off, q.op.Len, 0); err != nil {
			return nil, false, err
		}
		if q.op.Kind == nbd.OpWrite {
			q.op.Data = make([]byte, q.op.Len)
			oracle.FillRequest(q.op.Data, r.seed, 1, q.number)
		}
		fua = fua || q.op.FUA
		ops = append(ops, q.op)
	}
	return ops, fua, nil
}

func (r *run) complete(number uint64) error {
	r.acks.Add(1)
	return r.j.Complete(number, nil)
}

// submit carries out a batch as the NBD server does.
func (r *run) submit(reqs []request) error {
	ops, fua, err := r.announce(reqs)
	if err != nil {
		return err
	}
	if r.w.volumes == nil {
		err = r.n.e.Submit(ops)
	} else {
		err = r.submitToVolumes(reqs, ops)
	}
	if err != nil {
		return err
	}
	for _, plain := range []bool{true, false} {
		if !plain && fua {
			if _, err := r.n.e.FlushNow(); err != nil {
				return err
			}
		}
		for _, q := range reqs {
			if q.op.FUA != plain {
				if err := r.complete(q.number); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (r *run) flush(now bool) error {
	number, err := r.j.Submit(oracle.KindFlush, 0, 0, 1)
	if err != nil {
		return err
	}
	if now {
		_, err = r.n.e.FlushNow()
	} else {
		done := make(chan error, 1)
		r.flushedBackend(number).Sync(func(err error) { done <- err })
		err = <-done
	}
	if err != nil {
		return err
	}
	return r.complete(number)
}

// makeSource writes the logs that a secondary fetches.
func (r *run) makeSource(t testing.TB) {
	fs := crashfs.New(r.seed)
	must(t, fs.MkdirAll("/src"))
	for seq := 1; len(r.source) < 1+r.w.batches*r.w.rotate/100; seq++ {
		w, err := logfile.Create("/src", logName(seq), logfile.WriterOptions{FS: fs, MaxRecord: r.w.maxRecord})
		must(t, err)
		for range r.w.batches / (1 + r.w.batches*r.w.rotate/100) {
			reqs := r.draw()
			ops, _, err := r.announce(reqs)
			must(t, err)
			var entries []logfile.Entry
			for _, op := range ops {
				switch {
				case op.Kind == nbd.OpWrite:
					entries = append(entries, logfile.Entry{Pos: op.Off, Code: logfile.CodeWrite, Data: op.Data})
				case op.NoHole:
					entries = append(entries, logfile.Entry{Pos: op.Off, Code: logfile.CodeZeroes, Data: logfile.RangePayload(op.Len)})
				default:
					entries = append(entries, logfile.Entry{Pos: op.Off, Code: logfile.CodeDiscard, Data: logfile.RangePayload(op.Len)})
				}
			}
			_, err = w.Append(entries)
			must(t, err)
			for _, q := range reqs {
				must(t, r.complete(q.number))
			}
		}
		must(t, w.Close())
		p, err := fs.ReadFile("/src/" + logName(seq).String())
		must(t, err)
		r.source = append(r.source, p)
		r.logs[seq] = p
	}
}

// driveSecondary is the script of a secondary: pieces of the logs arrive, replay is switched off and on, and continues
// from log to log.
func (r *run) driveSecondary(t testing.TB) {
	e := r.n.e
	var todo []func() bool
	seq, off, on := 1, 0, true
	switchReplay := func(to bool) {
		on = to
		todo = append(todo, r.thread("switch", []string{"next", "first"}, func() error {
			if err := e.SetReplay(r.ctx, to); err != nil || to {
				return err
			}
			told, _ := r.n.promises()
			disk, err := r.w.readDisks(r.fs)
			r.paused = append(r.paused, pausedAt{told.pos, hashOf(disk)})
			return err
		}))
	}
	r.drive(t, func() func() bool {
		if len(todo) == 0 {
			data := r.source[seq-1]
			switch {
			case off < len(data):
				n := min(1+r.rng.IntN(cmp.Or(r.w.piece, 6*kib)), len(data)-off)
				log, at, piece := logName(seq), int64(off), data[off:off+n]
				off += n
				// The first piece creates the log and syncs it. Replay does the same if it reads the log at that time,
				// so the two must not overlap: see drive.
				name := "feed"
				if at == 0 {
					name = "first"
				}
				todo = append(todo, r.thread(name, []string{"feed", "first", "switch", "next"}, func() error { return feed(r.n, log, at, piece) }))
				if r.chance(r.w.pause) {
					switchReplay(!on)
				}
			case !on:
				switchReplay(true)
			case seq < len(r.source):
				seq, off = seq+1, 0
				cur, next := logfile.Position{Log: logName(seq - 1), Offset: int64(len(data))}, logName(seq)
				todo = append(todo, func() bool {
					if r.s.running("feed", "first") || e.Status().IngestEnd != cur {
						return false
					}
					r.n.chain.MarkComplete(cur.Log)
					return r.thread("next", []string{"switch"}, func() error { return e.NextLog(next) })()
				})
			default:
				return nil
			}
			todo = append(todo, r.drawBoth()...)
		}
		return func() bool {
			if !todo[0]() {
				return false
			}
			todo = todo[1:]
			return true
		}
	})
}

// feed appends a piece to a log, as fetch does.
func feed(n *node, log logfile.Name, off int64, p []byte) error {
	intake := n.chain.Tail().NewIntake(logtail.IntakeConfig{
		Log:    log,
		Append: n.chain.AppendRaw,
		Urgent: func(off int64) bool { return off == 0 },
		Stored: func(int64) {},
		Failed: func(error) {},
	})
	if err := errors.Join(intake.Add(off, p), intake.Close()); err != nil {
		return err
	}
	if _, err := n.chain.SyncRaw(log); err != nil {
		return err
	}
	if n.e.Status().Current == log {
		return n.e.Follow(log)
	}
	return nil
}

// collect applies all logs to the initial content, and stores a hash of the device for each position.
func (r *run) collect(t testing.TB) {
	img := logoracle.NewImage(nil, r.w.size)
	_, err := img.WriteAt(r.base, 0)
	must(t, err)
	p := make([]byte, r.w.size)
	note := func(pos logfile.Position) {
		_, err := img.ReadAt(p, 0)
		must(t, err)
		r.images[pos] = hashOf(p)
		r.final = pos
	}
	for seq := 1; ; seq++ {
		log, ok := r.logs[seq]
		if !ok {
			if log, err = r.fs.ReadFile(resDir + "/" + logName(seq).String()); err != nil {
				break
			}
			r.logs[seq] = log
		}
		note(logfile.Position{Log: logName(seq)})
		err := logoracle.Parse(bytesAt(log), logName(seq).String(), int64(len(log)), logoracle.Options{Sealed: true, Size: r.w.size}, func(rec *logoracle.Record) error {
			switch rec.Code {
			case logoracle.CodeWrite:
				if _, err := img.WriteAt(rec.Data, rec.Pos); err != nil {
					return err
				}
			case logoracle.CodeDiscard, logoracle.CodeZeroes:
				if err := img.Zero(rec.Pos, rec.Range); err != nil {
					return err
				}
			}
			note(logfile.Position{Log: logName(seq), Offset: rec.End})
			return nil
		})
		if err != nil && r.mutant == nil {
			t.Fatalf("%v: %v", r, err)
		}
	}
}

// checkPauses checks the disk of each moment at which replay was off.
func (r *run) checkPauses() error {
	for _, x := range r.paused {
		if want, ok := r.images[x.pos]; !ok || want != x.disk {
			return fmt.Errorf("%v: replay was off at %v, but the disk did not have exactly the log up to there", r, x.pos)
		}
	}
	return nil
}
