package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/timeline"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// windowWorld is a world with logs and a clock. It knows the content of each position.
type windowWorld struct {
	*world
	clock  *atomic.Int64 // seconds
	chain  *logfile.Chain
	writer *logfile.Writer
	adjust []func(*Config)

	mu     sync.Mutex // crash states are also derived while a merge runs
	zone   Zone       // as the replay link has it
	images map[logrecord.Position][]byte
	order  []logrecord.Position
}

const recoveryWindowSize = 40*blockSize + 512

func newWindowWorld(t testing.TB, seed uint64, policy timeline.Policy, adjust ...func(*Config)) *windowWorld {
	w := &windowWorld{adjust: adjust, clock: new(atomic.Int64), images: map[logrecord.Position][]byte{}}
	w.world = &world{t: t, rng: rand.New(rand.NewPCG(seed, 2)), fs: crashfs.New(seed), disk: new(memDisk)}
	w.clock.Store(time.Date(2026, 12, 1, 9, 0, 0, 0, time.UTC).Unix())
	logs := crashfs.New(seed)
	must(t, errors.Join(w.fs.MkdirAll("/mars"), logs.MkdirAll("/logs")))
	w.disk.data = w.random(recoveryWindowSize)
	var err error
	w.chain, err = logfile.OpenChain(logs, "/logs")
	must(t, err)
	w.nextLog()
	w.open()
	t.Cleanup(func() { w.Close(); w.writer.Close(); w.chain.Close() })
	must(t, w.window.SetPolicy(policy))
	w.point()
	return w
}

func (w *windowWorld) now() time.Time { return time.Unix(w.clock.Load(), 0).UTC() }

func (w *windowWorld) openDetached() {
	cfg := Config{FS: w.fs, StateDir: stateDir, Log: slog.New(slog.DiscardHandler), Now: w.now, Room: func(dir string, bytes int64) error {
		if w.room == nil {
			return nil
		}
		return w.room(dir, bytes)
	}}
	for _, adjust := range w.adjust {
		adjust(&cfg)
	}
	w.Store = Open(cfg)
	w.window.GrewByZeroes(recoveryWindowSize, 2*recoveryWindowSize+1<<20)
}

func (w *windowWorld) open() {
	w.openDetached()
	must(w.t, w.Attach(w.disk, w.zone))
}

func (w *windowWorld) note(at logrecord.Position, image []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.images[at], w.order = image, append(w.order, at)
}

func (w *windowWorld) move(z Zone) {
	publish := func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.zone, w.at = z, z.start()
		return nil
	}
	if w.Store == nil || w.Store.disk == nil {
		must(w.t, publish())
	} else {
		must(w.t, w.Move(z, publish))
	}
}

// nextLog continues in a new log.
func (w *windowWorld) nextLog() {
	if w.writer != nil {
		must(w.t, w.writer.Close())
	}
	name := logrecord.Name{Seq: w.at.Log.Seq + 1, Host: "a"}
	var err error
	w.writer, err = w.chain.Create(name, logfile.WriterOptions{Now: w.now})
	must(w.t, err)
	w.note(logrecord.Position{Log: name}, w.disk.content())
	w.move(Zone{Log: name})
}

type chainFile struct {
	chain *logfile.Chain
	log   logrecord.Name
}

func (c chainFile) ReadAt(p []byte, off int64) (int, error) { return c.chain.ReadAt(c.log, p, off) }

// writeSome logs some writes and TRIMs, and writes them back as the engine does.
func (w *windowWorld) writeSome(n int) {
	w.t.Helper()
	image, from := w.disk.content(), w.at
	touched := make([]bool, len(image)/512)
	for range n {
		w.clock.Add(1)
		off := 512 * w.rng.Int64N(w.size()/512)
		data := w.random(min(w.size()-off, 512*(1+w.rng.Int64N(20))))
		entries := []logrecord.Entry{{Pos: off, Code: logrecord.CodeWrite, Data: data}}
		switch w.rng.IntN(6) {
		case 0:
			clear(data)
			entries[0].Code, entries[0].Data = logrecord.CodeDiscard, logrecord.RangePayload(int64(len(data)))
		case 1:
			clear(data)
			entries = slices.Collect(logrecord.ZeroEntries(off, int64(len(data))))
		}
		end, err := w.writer.Append(entries)
		must(w.t, err)
		image = bytes.Clone(image)
		copy(image[off:], data)
		for i := range len(data) / 512 {
			touched[int(off/512)+i] = true
		}
		w.note(logrecord.Position{Log: from.Log, Offset: end}, image)
	}
	end := w.writer.End()
	must(w.t, w.window.Keep(context.Background(), Records{Log: from.Log, Start: from.Offset, End: end, Writes: true, Size: w.size(), File: chainFile{w.chain, from.Log}}))
	w.move(Zone{from.Log, from.Offset, end})
	must(w.t, w.Save(context.Background(), func(yield func(int64, int64) bool) {
		for i, is := range touched {
			if is && !yield(int64(i)*512, 512) {
				return
			}
		}
	}))
	w.disk.set(image)
	w.move(Zone{from.Log, end, end})
	w.window.AtPosition(w.at, w.size())
}

func (w *windowWorld) point() {
	w.t.Helper()
	_, err := w.Take(NextPoint, w.at, w.size())
	must(w.t, err)
}

// pass lets time pass, and the recovery window expire.
func (w *windowWorld) pass(d time.Duration) {
	w.t.Helper()
	w.clock.Add(int64(d / time.Second))
	w.point()
	must(w.t, w.window.Expire())
}

// opens returns an error unless a position can be opened and has its content. A device that has grown has zeroes after
// the end of that.
func (w *windowWorld) opens(at logrecord.Position) error {
	snap, err := w.window.Open(context.Background(), Spec{Name: "check", Temporary: true}, timeline.PointInTime{At: at})
	if err != nil {
		return err
	}
	return errors.Join(w.isAt(snap, at), w.Delete("check"))
}

func (w *windowWorld) isAt(snap *Snapshot, at logrecord.Position) error {
	got, err := readAll(snap)
	want := w.images[at]
	if n := min(len(got), len(want)); err == nil && (n == 0 || !bytes.Equal(got[:n], want[:n]) || !allZero(got[n:]) || !allZero(want[n:])) {
		return fmt.Errorf("%v has wrong data", at)
	}
	for off := int64(0); err == nil && off < snap.Size(); {
		var n int64
		var zero bool
		if n, zero, err = snap.Extent(off, snap.Size()); zero && !allZero(got[off:off+n]) {
			return fmt.Errorf("%v has data in the hole at %d", at, off)
		}
		off += n
	}
	return err
}

// checkTimeline opens the ends of all ranges, all marks, and some other positions.
func (w *windowWorld) checkTimeline(others int) error {
	line := w.window.Timeline()
	var list []logrecord.Position
	for _, r := range line.Ranges() {
		from, to := slices.Index(w.order, r.From.At), slices.Index(w.order, r.To.At)
		if from < 0 || to < from {
			return fmt.Errorf("the range %v..%v is not in the log", r.From.At, r.To.At)
		}
		list = append(list, r.From.At, r.To.At)
		for i := 0; i < others && to > from; i++ {
			list = append(list, w.order[from+w.rng.IntN(to-from)])
		}
	}
	for _, m := range line.RestorePoints {
		list = append(list, m.At)
	}
	for _, at := range list {
		if err := w.opens(at); err != nil {
			return err
		}
	}
	return nil
}

// TestPITRModel writes, grows, marks, expires and merges at random, and cuts the power or kills the process meanwhile.
// The timeline always reaches the position of the disk, has no other gap than that of a daily base snapshot, and is
// exact.
func TestPITRModel(t *testing.T) {
	seed, rounds, steps := testutil.Seed(t), uint64(6), 80
	if testutil.Short() {
		rounds, steps = 1, 40
	}
	for round := range rounds {
		w := newWindowWorld(t, seed+round, timeline.Policy{Keep: 20 * time.Hour, Daily: 2})
		var crashes []*windowWorld
		cuts, armed := rand.New(rand.NewPCG(seed, round)), atomic.Bool{}
		w.fs.OnOp(func(c *crashfs.Cut) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if !armed.Load() || cuts.IntN(4) != 0 {
				return
			}
			left := &windowWorld{clock: w.clock, zone: w.zone, images: w.images}
			left.world = &world{t: t, rng: w.rng, fs: c.KillState(), disk: &memDisk{data: w.disk.content()}}
			if k := cuts.IntN(len(crashfs.Policies) + 2); k < len(crashfs.Policies) {
				left.fs = c.Crash(crashfs.Policies[k], cuts)
			}
			crashes = append(crashes, left)
		})
		for step := range steps {
			armed.Store(true)
			w.step(step)
			w.awaitMerge()
			armed.Store(false)
			for i, left := range append(crashes, w) {
				left.order = w.order
				if left != w {
					left.open()
				}
				line := left.window.Timeline()
				_, reaches := line.Cut(left.zone.start())
				hasGap := slices.ContainsFunc(line.Points, func(p timeline.Point) bool { return p.Hole != "" && p.Hole != timeline.HoleDaily })
				if err := left.checkTimeline(2); err != nil || !reaches || hasGap || line.Loss.Cause != "" {
					t.Fatalf("round %d, step %d, state %d of %d, disk at %v: %v\n%+v", round, step, i, len(crashes), left.zone, err, line)
				}
				if left != w {
					left.Close()
				}
			}
			crashes = nil
		}
		must(t, w.window.SetPolicy(timeline.Policy{}))
		if left := w.files(); len(left) > 0 {
			t.Fatalf("files without retention: %v", left)
		}
	}
}

func (w *windowWorld) step(n int) {
	switch k := w.rng.IntN(20); {
	case k < 4:
		w.pass(time.Duration(1+w.rng.IntN(12)) * time.Hour)
	case k < 6:
		w.nextLog()
	case k == 6:
		must(w.t, w.Close())
		w.open()
	case k == 7:
		at := w.order[len(w.order)-1-w.rng.IntN(min(5, len(w.order)))]
		if err := w.window.Pin(context.Background(), timeline.RestorePoint{Name: fmt.Sprint("m", n), Place: timeline.Place{At: at, Time: w.now()}}); !errors.Is(err, timeline.ErrOutside) {
			must(w.t, err)
		}
	case k == 8 && len(w.window.Timeline().RestorePoints) > 0:
		must(w.t, w.window.Unpin(w.window.Timeline().RestorePoints[0].Name))
	case k == 9:
		more := 512 * (1 + w.rng.Int64N(20))
		w.disk.set(append(bytes.Clone(w.disk.content()), make([]byte, more)...))
		fallthrough
	default:
		w.writeSome(1 + w.rng.IntN(5))
	}
}

// pitrModelMutants are the negative control of TestPITRModel.
var pitrModelMutants = mutants.Group{
	Run:       "^TestPITRModel$",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "the end of a kept log is not durable",
			In: "timeline.SegmentFile.Extend", Old: "\tif err := f.file.Datasync(); err != nil {\n\t\treturn err\n\t}\n\tf.End,",
			New: "\tf.End,"},
		{Name: "a grown part shows later writes",
			In: "snapshot.logIndex.apply", Old: "clear(p[min(max(0, base-off), int64(len(p))):])", New: ""},
		{Name: "TRIM is not applied", In: "snapshot.logIndex.apply", Old: "if f == nil {", New: "if f == nil || !piece.HasData() {"},
		{Name: "the log of a mark is removed",
			In: "snapshot.RecoveryWindow.stored", Old: "if seg.ID != 0 {\n\t\t\t\tused",
			New: "if seg.ID != 0 && snap.isPoint() {\n\t\t\t\tused"},
	},
}

// After the retention only the last base snapshot of each day remains, and a restore point. They keep no other log.
func TestDailyPointsAndMarks(t *testing.T) {
	w := newWindowWorld(t, 1, timeline.Policy{Keep: 12 * time.Hour, Daily: 3})
	w.writeSome(3)
	marked := w.order[2]
	must(t, w.window.Pin(context.Background(), timeline.RestorePoint{Name: "m", Place: timeline.Place{At: marked, Time: w.now()}}))
	inside := logrecord.Position{Log: marked.Log, Offset: marked.Offset - 8}
	if err := w.window.Pin(t.Context(), timeline.RestorePoint{Name: "wrong", Place: timeline.Place{At: inside}}); err == nil {
		t.Error("a mark inside a record is kept")
	}
	for range 6 * 4 {
		w.writeSome(2)
		w.pass(6 * time.Hour)
	}
	w.awaitMerge()
	var got []string
	for _, p := range w.window.Timeline().Points {
		got = append(got, p.Taken.Format("02T15")+string(p.Hole))
	}
	if want := "04T21daily 05T21daily 06T15 06T21 07T03 07T09"; strings.Join(got, " ") != want && strings.Join(got, " ") != strings.Replace(want, " 06T15", "", 1) {
		t.Errorf("points %v, want %s", got, want)
	}
	must(t, errors.Join(w.checkTimeline(5), w.opens(marked)))
	if err := w.opens(w.order[3]); !errors.Is(err, timeline.ErrOutside) {
		t.Errorf("the position after the mark: %v", err)
	}
	if logs := slices.DeleteFunc(w.files(), func(name string) bool { return !strings.HasSuffix(name, ".log") }); len(logs) != 3 {
		t.Errorf("want the logs of the mark and of two points: %v", w.files())
	}
}

// The limits drop the oldest recovery points, and say so. A user's point-in-time snapshot outlives its base snapshot.
func TestPITRYieldsSpace(t *testing.T) {
	for cause, limit := range map[Cause]func(*windowWorld){
		ByMaxSize: func(w *windowWorld) { must(t, w.window.SetPolicy(timeline.Policy{Keep: time.Hour, MaxSize: 1 << 20})) },
		BySpace: func(w *windowWorld) {
			w.room = func(_ string, bytes int64) error {
				if len(w.files()) > 14 {
					return syscall.ENOSPC
				}
				return nil
			}
		},
	} {
		w := newWindowWorld(t, 1, timeline.Policy{Keep: time.Hour})
		limit(w)
		w.writeSome(3)
		readRepair, err := w.window.Open(t.Context(), Spec{Name: "rescue"}, timeline.PointInTime{At: w.order[2]})
		must(t, err)
		for range 40 {
			w.writeSome(8)
			w.point()
		}
		must(t, w.window.Expire())
		line := w.window.Timeline()
		if line.Loss.Cause != string(cause) || !line.Loss.Until.After(w.now()) || line.Bytes > 1<<20 || len(line.Points) < 3 || !line.Growing() {
			t.Errorf("%s: %d bytes in %d points, %+v", cause, line.Bytes, len(line.Points), line.Loss)
		}
		must(t, w.checkTimeline(5))
		if cause == BySpace {
			w.wantEnded("rescue", BySpace)
		} else {
			must(t, w.isAt(readRepair, w.order[2]))
		}
	}
}

// A writable point-in-time snapshot keeps its writes over a restart, and changes no other recovery point.
func TestWritablePITR(t *testing.T) {
	w := newWindowWorld(t, 1, timeline.Policy{Keep: time.Hour})
	w.writeSome(30)
	at := w.order[20]
	snap, err := w.window.Open(t.Context(), Spec{Name: "s", Writable: true}, timeline.PointInTime{At: at})
	must(t, err)
	want := bytes.Clone(w.images[at])
	for off := int64(512); off < recoveryWindowSize-3*blockSize; off += 3 * blockSize {
		data := w.random(1024)
		copy(want[off:], data)
		clear(want[off+blockSize:][:2*blockSize])
		must(t, errors.Join(snap.WriteAt(data, off), snap.Zero(off+blockSize, 2*blockSize)))
	}
	must(t, w.Close())
	w.open()
	w.writeSome(10)
	must(t, errors.Join(hasContent(w.Get("s"), want), w.opens(at)))
}

// A damaged file shortens the timeline and says so. The rest stays exact, and the timeline goes on.
func TestDamagedRecoveryWindow(t *testing.T) {
	for name, c := range map[string]struct {
		suffix string
		damage func(w *windowWorld, path string) error
		first  int // the first of three points that stays
	}{
		"a log is removed":    {"log", func(w *windowWorld, path string) error { return w.fs.Remove(path) }, 0},
		"a log is truncated":  {"log", func(w *windowWorld, path string) error { return w.edit(path, 5000, nil) }, 0},
		"a record is changed": {"log", func(w *windowWorld, path string) error { return w.edit(path, 4096+20, []byte("damage")) }, 0},
		"a period is removed": {"old", func(w *windowWorld, path string) error { return w.fs.Remove(path) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWindowWorld(t, 1, timeline.Policy{Keep: time.Hour})
			for range 2 {
				w.writeSome(10)
				w.point()
			}
			w.writeSome(10)
			before := w.window.Timeline()
			must(t, w.Close())
			files := slices.DeleteFunc(w.files(), func(name string) bool { return !strings.HasSuffix(name, c.suffix) })
			must(t, c.damage(w, stateDir+"/"+files[1]))
			w.open()
			if err := w.opens(w.order[15]); err == nil {
				t.Error("a moment after the damage can be opened")
			}
			w.writeSome(5)
			line := w.window.Timeline()
			if line.Loss.Cause != string(ByFileError) || !strings.Contains(line.Loss.Detail, files[1]) || line.Points[0].ID != before.Points[c.first].ID {
				t.Errorf("%+v", line)
			}
			must(t, errors.Join(w.checkTimeline(10), w.opens(w.order[25]), w.opens(w.at)))
		})
	}
}

// edit overwrites a file at an offset, or truncates it there if data is nil.
func (w *windowWorld) edit(path string, off int64, data []byte) error {
	f, err := w.fs.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, off)
	if data == nil {
		err = f.Truncate(off)
	}
	return errors.Join(err, f.Close())
}

// A resync keeps the recovery window of the same disk, also after a crash before its first chunk. With another disk, or
// after an older release has run, the recovery window ends.
func TestPITRAndFullSync(t *testing.T) {
	for name, c := range map[string]struct {
		between func(w *windowWorld)
		kept    bool
	}{
		"the same disk":    {func(*windowWorld) {}, true},
		"another disk":     {func(w *windowWorld) { w.disk.set(w.random(recoveryWindowSize)) }, false},
		"an empty disk":    {func(w *windowWorld) { w.disk.set(make([]byte, recoveryWindowSize)) }, false},
		"an older release": {func(w *windowWorld) { must(t, Disown(w.fs, stateDir)) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWindowWorld(t, 1, timeline.Policy{Keep: time.Hour})
			w.writeSome(10)
			branch := w.at
			w.Detach()
			c.between(w)
			w.nextLog()
			for range 2 {
				must(t, errors.Join(w.window.ExpectSync(w.at, false), w.Attach(w.disk, w.zone)))
				killed := w.fs.KillState()
				w.Close()
				w.fs = killed
				w.openDetached()
			}
			must(t, errors.Join(w.Attach(w.disk, w.zone), w.window.BeforeSync()))
			must(t, w.Save(t.Context(), func(yield func(int64, int64) bool) { yield(0, recoveryWindowSize) }))
			w.disk.set(w.random(recoveryWindowSize))
			w.images[w.at] = w.disk.content()
			w.point()
			w.writeSome(5)
			must(t, w.checkTimeline(5))
			line := w.window.Timeline()
			if err := w.opens(branch); (c.kept && (err != nil || line.Points[0].Hole != timeline.HoleFullSync)) || (!c.kept && (err == nil || line.Loss.Cause != string(ByOtherDisk))) {
				t.Errorf("the discarded branch: %v\n%+v", err, line)
			}
		})
	}
}

// The timeline does not lead over the end of a log that was kept and then lost.
func TestPITRAndLostLog(t *testing.T) {
	w := newWindowWorld(t, 1, timeline.Policy{Keep: time.Hour})
	w.writeSome(3)
	end, err := w.writer.Append([]logrecord.Entry{{Code: logrecord.CodeWrite, Data: w.random(512)}})
	must(t, err)
	must(t, w.window.Keep(context.Background(), Records{Log: w.at.Log, Start: w.at.Offset, End: end, Size: recoveryWindowSize, File: chainFile{w.chain, w.at.Log}}))
	must(t, w.Close())
	w.open()
	w.nextLog()
	w.writeSome(1)
	if err := w.opens(w.at); !errors.Is(err, timeline.ErrOutside) || w.window.Timeline().Points[0].Hole != timeline.HoleLostLog {
		t.Errorf("%v\n%+v", err, w.window.Timeline())
	}
}

// The snapshot of a rollback lasts from its first barrier to its last one. Writes without a barrier in their log
// forbid the undo.
func TestRewindMarks(t *testing.T) {
	w := newWindowWorld(t, 1, timeline.Policy{Keep: time.Hour})
	mark := func(token string) { must(t, w.window.AtRewindBarrier(token, w.at, recoveryWindowSize, nil)) }
	w.writeSome(3)
	before := w.at
	mark(BeginRewind + "1")
	w.writeSome(3)
	inside := w.at
	w.nextLog()
	mark(ContinueRewind + "2")
	w.writeSome(3)
	must(t, w.Close())
	w.open()
	must(t, w.isAt(w.window.Rewinding(), before))
	undone := bytes.Clone(w.disk.content())
	must(t, Changes(t.Context(), w.window.Rewinding(), func(off, length int64) error { return w.window.Rewinding().ReadAt(undone[off:off+length], off) }))
	if !bytes.Equal(undone, w.images[before]) {
		t.Error("the changes do not lead back to the content before the rewind")
	}
	w.nextLog()
	w.writeSome(1)
	w.wantEnded(rewindName, ByOtherDisk)
	mark(EndRewind + "2")
	if err := w.opens(inside); w.window.Rewinding() != nil || !errors.Is(err, timeline.ErrOutside) || !w.window.Timeline().Growing() {
		t.Errorf("after the rewind: %v\n%+v", err, w.window.Timeline())
	}
	must(t, w.checkTimeline(3))
	mark(ContinueRewind + "3")
	w.wantEnded(rewindName, ByFileError)
}

// The log of a base snapshot is a bounded part of the timeline, and the number of base snapshots is bounded, too.
func TestLogLimit(t *testing.T) {
	var line timeline.Timeline
	for kept := int64(0); kept < 8<<40; {
		limit := logLimit(line)
		if (kept <= 100<<30 && limit > 2*usualLog) || limit > longLog || len(line.Points) > maxPoints {
			t.Fatalf("%d bytes in %d points: the next one gets %d", kept, len(line.Points), limit)
		}
		line.Points, kept = append(line.Points, timeline.Point{Log: []timeline.Segment{{End: limit}}}), kept+limit
	}
}

func TestInsideRewindIsStored(t *testing.T) {
	w := newWindowWorld(t, 1, timeline.Policy{Keep: time.Hour})
	for _, name := range []string{BeginRewind, EndRewind} {
		must(t, w.window.AtRewindBarrier(name, w.at, recoveryWindowSize, nil))
		_, err := w.Take(Spec{Name: name}, w.at, recoveryWindowSize)
		must(t, err)
	}
	must(t, w.Close())
	w.open()
	if during, after := InsideRewind(w.Get(BeginRewind)), InsideRewind(w.Get(EndRewind)); !during || after {
		t.Errorf("the snapshot during the rewind is a mixture: %v; that after it: %v", during, after)
	}
}
