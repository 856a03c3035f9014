package device

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/device/nbd"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

const barrierSize = 64 << 10

// barrierWorld is a world whose engine takes a snapshot at each barrier, with the token as its name.
type barrierWorld struct {
	*world
	store *snapshot.Store
}

// newBarrierWorld returns a world with a disk of zeroes. tune may be nil.
func newBarrierWorld(t *testing.T, seed uint64, tune func(*EngineConfig)) barrierWorld {
	w := newWorld(t, seed, barrierSize, nil, nil)
	w.close()
	return openBarrierWorld(t, w.fs, w.jour, tune)
}

// openBarrierWorld returns a world on existing files.
func openBarrierWorld(t *testing.T, fs *crashfs.FS, jour *memCheckpointer, tune func(*EngineConfig)) barrierWorld {
	store := snapshot.Open(snapshot.Config{FS: fs, StateDir: logDir + "/local-a", Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { store.Close() })
	w := &world{t: t, fs: fs, jour: jour, size: barrierSize, host: "a", tune: func(c *EngineConfig) {
		c.Snapshots = store
		c.AtMark = func(token string) (snapshot.Spec, bool) { return snapshot.Spec{Name: token}, token != "unwanted" }
		if tune != nil {
			tune(c)
		}
	}}
	w.open()
	return barrierWorld{w, store}
}

// barriers has the position of each token.
type barriers map[string]logfile.Position

// barrier appends a barrier and notes its position.
func (w barrierWorld) barrier(all barriers) (token string) {
	w.t.Helper()
	token = fmt.Sprint("m", len(all))
	at, err := w.e.Mark(context.Background(), token)
	must(w.t, err)
	all[token] = at
	return token
}

// checkBarriers compares the snapshot of each barrier with the logs.
func (w barrierWorld) checkBarriers(when string, all barriers) {
	w.t.Helper()
	for token, at := range all {
		snap := w.store.Get(token)
		if snap == nil || snap.Info().At != at {
			w.t.Fatalf("%s: no snapshot of mark %s at %v: %+v", when, token, at, w.store.List())
		}
		got := make([]byte, barrierSize)
		must(w.t, snap.ReadAt(got, 0))
		if err := diff(got, logOracle(w.t, w.fs, make([]byte, barrierSize), logfile.Position{Log: name(1, "a")}, at)); err != nil {
			w.t.Fatalf("%s: the snapshot of mark %s is not the log up to %v: %v", when, token, at, err)
		}
	}
}

// barriersInLogs returns the marks that the logs have.
func (w barrierWorld) barriersInLogs() barriers {
	all := barriers{}
	for _, log := range list(w.t, w.world) {
		size, err := w.chain.Size(log)
		must(w.t, err)
		must(w.t, w.e.reader.Logs.Scan(context.Background(), log, 0, size, barrierSize, func(rec *logfile.Record) error {
			if rec.Code == logfile.CodeMark {
				all[strings.TrimSpace(strings.TrimPrefix(string(rec.Data), "v1 token="))] = logfile.Position{Log: log, Offset: rec.End()}
			}
			return nil
		}))
	}
	return all
}

func (w barrierWorld) writeSome(r *rand.Rand, n int) {
	for range n {
		must(w.t, w.e.Submit([]nbd.Op{randomOp(r, barrierSize, 8<<10, 512)}))
	}
}

func lazyWriteback(c *EngineConfig) { c.WritebackAge = time.Hour }

// The primary takes each snapshot exactly at its barrier while clients write and logs rotate. So does a secondary that
// gets all logs at once, also if each record waits for its delay.
func TestBarrierOnAllMembers(t *testing.T) {
	seed := testutil.Seed(t)
	w, all := newBarrierWorld(t, seed, nil), barriers{}
	w.primary()
	w.barrier(all) // in an empty log
	var clients sync.WaitGroup
	for i := range uint64(2) {
		clients.Go(func() { w.writeSome(rand.New(rand.NewPCG(seed, i)), 150) })
	}
	r := rand.New(rand.NewPCG(seed, 9))
	for i := range 8 {
		w.writeSome(r, r.IntN(3))
		w.barrier(all)
		if i%3 == 0 {
			w.rotate()
		}
	}
	clients.Wait()
	must(t, w.e.StopLogging(t.Context()))
	w.checkBarriers("primary", all)

	for _, delayed := range []bool{false, true} {
		asked := map[logfile.Position]bool{}
		b := newBarrierWorld(t, seed, func(c *EngineConfig) {
			c.Host, c.WritebackAge = "b", time.Hour
			c.RecordAge = func(at logfile.Position, _ time.Time) (age time.Duration) { // old enough when it is asked again
				if asked[at] {
					return time.Hour
				}
				asked[at] = true
				return 0
			}
		})
		if delayed {
			b.e.SetReplayDelay(time.Nanosecond)
		}
		b.replayLogsOf(w.world)
		b.checkBarriers(fmt.Sprint("secondary, delayed: ", delayed), all)
	}
}

// replayLogsOf replays the logs of a primary, and writes them back.
func (w barrierWorld) replayLogsOf(primary *world) {
	must(w.t, w.e.SetReplay(context.Background(), true))
	for _, log := range list(w.t, primary) {
		data, err := primary.fs.ReadFile(logDir + "/" + log.String())
		must(w.t, err)
		w.feed(log, 0, data)
		must(w.t, w.e.NextLog(log))
		w.until("replay of a log", func(s Status) bool { return s.IngestEnd == logfile.Position{Log: log, Offset: int64(len(data))} })
	}
	w.pause()
}

// A barrier is durable, and starts writeback however young the data is.
func TestBarrierHurriesWriteback(t *testing.T) {
	w, all := newBarrierWorld(t, 1, func(c *EngineConfig) { c.WritebackAge, c.SyncInterval = time.Hour, time.Hour }), barriers{}
	w.primary()
	w.e.diskWriter.Turn.Lock() // writeback would sync the log, too
	w.writeSome(rand.New(rand.NewPCG(1, 1)), 10)
	at := all[w.barrier(all)]
	if s := w.e.Status(); s.LogDurable < at.Offset {
		t.Errorf("the log is durable up to %d, the mark is at %v", s.LogDurable, at)
	}
	w.e.diskWriter.Turn.Unlock()
	w.until("writeback up to the mark", func(s Status) bool { return s.Applied == at })
	w.checkBarriers("after writeback", all)
}

// After a kill or a power cut before any file operation, recovery ends with the right snapshot of each barrier in the
// log.
func TestBarrierCrash(t *testing.T) {
	seed := testutil.Seed(t)
	r, cuts := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
	w := newBarrierWorld(t, seed, lazyWriteback)
	w.primary()
	type crash struct {
		when string
		fs   *crashfs.FS
		jour *memCheckpointer
	}
	var crashes []crash
	w.fs.OnOp(func(c *crashfs.Cut) {
		if testutil.Short() && cuts.IntN(3) > 0 {
			return
		}
		when, p := fmt.Sprintf("before %v of %s", c.Op.Kind, c.Op.Path), crashfs.Policies[cuts.IntN(len(crashfs.Policies))]
		crashes = append(crashes, crash{"kill " + when, c.KillState(), w.jour.clone()}, crash{fmt.Sprint(p, " ", when), c.Crash(p, cuts), w.jour.clone()})
	})
	all := barriers{}
	for range 2 {
		w.writeSome(r, 4)
		w.barrier(all)
	}
	w.writeSome(r, 4)
	must(t, w.e.WriteBack(t.Context()))
	w.fs.OnOp(nil)
	found := 0
	for _, c := range crashes {
		n := openBarrierWorld(t, c.fs, c.jour, lazyWriteback)
		_, _, err := n.e.RecoverKnown(t.Context(), []logfile.Position{{Log: name(1, "a")}}, false)
		must(t, err)
		must(t, n.e.WriteBack(t.Context()))
		inLogs := n.barriersInLogs()
		n.checkBarriers(c.when, inLogs)
		found += len(inLogs)
		n.e.abandon()
	}
	if found < 10 {
		t.Errorf("%d crashes have left only %d marks", len(crashes), found)
	}
}

// When the log fails, the restart keeps a durable mark that waits for writeback, and logs another one again.
func TestBarrierLogRestart(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	w, all := newBarrierWorld(t, 1, func(c *EngineConfig) { c.WritebackAge, c.SyncInterval = time.Hour, time.Hour }), barriers{}
	w.primary()
	repair := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: diskPath, Err: syscall.EIO})
	must(t, w.e.Submit([]nbd.Op{write(0, 1, 4096)}))
	w.barrier(all)
	w.writeSome(r, 5)
	must(t, w.flush())
	w.writeSome(r, 5)
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: name(1, "a").String(), Count: 1, Err: syscall.EIO})
	_, err := w.e.Mark(t.Context(), "unsynced")
	wantErr(t, err, syscall.EIO, "failed after")
	_, err = w.e.Mark(t.Context(), "refused")
	wantErr(t, err, ErrState, "failed after")
	w.restart()
	w.writeSome(r, 5)
	repair()
	must(t, w.e.StopLogging(t.Context()))
	if all = w.barriersInLogs(); len(all) != 2 || all["unsynced"].Log.Seq != 2 {
		t.Fatalf("the logs have the marks %v, want one in each", all)
	}
	w.checkBarriers("after the restart", all)
}

// Where the disk never is exactly at a barrier, or the snapshot cannot be taken, there is none, and writeback goes on.
func TestBarrierWithoutSnapshot(t *testing.T) {
	// Each case gets a primary, and returns the world that has passed the barrier.
	for name, pass := range map[string]func(t *testing.T, w barrierWorld) barrierWorld{
		"unwanted": func(t *testing.T, w barrierWorld) barrierWorld {
			_, err := w.e.Mark(t.Context(), "unwanted")
			must(t, err)
			return w
		},
		"file error": func(t *testing.T, w barrierWorld) barrierWorld {
			w.fs.Inject(crashfs.Fault{Ops: crashfs.OpCreate, Path: "snapshot-*", Err: syscall.EIO})
			w.barrier(barriers{})
			return w
		},
		"full sync": func(t *testing.T, w barrierWorld) barrierWorld {
			must(t, w.e.diskWriter.BeginSync(0))
			w.barrier(barriers{})
			return w
		},
		"dirty zone": func(t *testing.T, w barrierWorld) barrierWorld {
			w.e.cfg.AtMark = nil // as a released version, whose cycles do not end at marks
			w.barrier(barriers{})
			must(t, w.e.Submit([]nbd.Op{write(0, 2, 4096)}))
			w.close()
			end, _ := w.jour.get()
			n := openBarrierWorld(t, w.fs, &memCheckpointer{pos: logfile.Position{Log: end.Log}, end: end.Offset}, nil)
			n.recover()
			return n
		},
		"full disk": func(t *testing.T, w barrierWorld) barrierWorld {
			makeRoom := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: diskPath, Err: syscall.ENOSPC})
			all := barriers{}
			w.barrier(all)
			testutil.WaitFor(t, testutil.Timeout, "the disk is full", w.e.wb.DiskFull)
			must(t, w.e.Submit([]nbd.Op{{Kind: nbd.OpTrim, Len: 512}}))
			end := w.e.Status().IngestEnd
			w.until("the TRIM has joined the layer of the mark", func(s Status) bool { return s.DirtyEnd == end.Offset })
			makeRoom()
			return w
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newBarrierWorld(t, 1, lazyWriteback)
			w.primary()
			must(t, w.e.Submit([]nbd.Op{write(0, 1, 4096)}))
			w = pass(t, w)
			must(t, w.e.WriteBack(t.Context()))
			if list := w.store.List(); len(list) > 0 || w.e.Status().DiskErr != nil {
				t.Errorf("snapshots %+v, status %+v; want no snapshot and no error", list, w.e.Status())
			}
			must(t, diff(w.diskContent(), w.content()))
		})
	}
}

func TestBarrierRefused(t *testing.T) {
	w := newWorld(t, 1, barrierSize, nil, nil)
	_, err := w.e.Mark(t.Context(), "secondary")
	wantErr(t, err, ErrState, "writes no log")
	w.primary()
	for _, token := range []string{"", "two words", "ä", strings.Repeat("x", 129)} {
		_, err := w.e.Mark(t.Context(), token)
		wantErr(t, err, syscall.EINVAL, "token")
	}
	w.direct()
	_, err = w.e.Mark(t.Context(), "emergency")
	wantErr(t, err, ErrDirect, "")
}

// The dump of a log shows a barrier with its token.
func TestBarrierInDump(t *testing.T) {
	w := newBarrierWorld(t, 1, nil)
	w.primary()
	w.barrier(barriers{})
	data, err := w.fs.ReadFile(logDir + "/" + name(1, "a").String())
	must(t, err)
	for json, want := range map[bool][]string{false: {`# mark: "v1 token=m0"`, " 0 0 mark crc32c none sealed"}, true: {`"code":"mark"`, `"mark":"v1 token=m0"`}} {
		var out strings.Builder
		must(t, logfile.Dump(&out, bytes.NewReader(data), int64(len(data)), name(1, "a"), json))
		if !strings.Contains(out.String(), want[0]) || !strings.Contains(out.String(), want[1]) {
			t.Errorf("the dump lacks one of %q:\n%s", want, &out)
		}
	}
}

// barrierMutants: the tests of marks and rewrites detect each of these mistakes.
var barrierMutants = mutants.Group{
	Run: "^Test(Barrier|Rewrite)",
	Mutants: []mutants.Mutant{
		{Name: "snapshot one record late",
			In: "extent.Index.endAtBarrier", Old: "\tif token == \"\" {\n\t\treturn false\n\t}\n\tl := x.newest()\n\tl.Barrier = token\n",
			New: "\tl := x.newest()\n\tif token != \"\" || l.Barrier == \"\" {\n\t\tl.Barrier = token\n\t\treturn false\n\t}\n"},
		{Name: "snapshot in a dirty zone",
			In: "writeback.Writeback.writeMemtable", Old: "l.EndPos(), l.End == w.announced)", New: "l.EndPos(), true)"},
		{Name: "joined layers keep the mark", In: "extent.Index.JoinTrims", Old: "l.Barrier = y.Barrier", New: ""},
		{Name: "restart forgets marks", In: "logio.Logs.Fill", Old: "extent.BarrierOf(rec)", New: `""`},
		{Name: "delay forgets marks", In: "replay.Replayer.ingest", Old: "y.x, y.barrier)", New: `y.x, "")`},
		{Name: "rewrite ignores clients", In: "logging.Log.onAppend", Old: "l.watches.note(placed)", New: ""},
		{Name: "rewrite is not atomic",
			In: "logging.rewrite.appendPiece", Old: "r.mu.Lock()\n\tdefer r.mu.Unlock()", New: "r.mu.RLock()\n\tdefer r.mu.RUnlock()"},
		{Name: "rewrite spans an emergency", In: "logging.rewrite.appendPiece", Old: "r.starts != r.Log.starts", New: "false"},
	},
}
