package device

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"mars/device/nbd"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// unsyncable returns a primary whose log has failed to sync: some writes are acknowledged, but not durable. The chain
// has the log open too, as it does after its length was read. models has the content of the device after each write,
// from the last durable one on.
func unsyncable(t *testing.T) (w *world, models [][]byte) {
	const size = 32 << 10
	w = newWorld(t, 5, size, nil, func(c *EngineConfig) { c.SyncInterval, c.WritebackAge = time.Hour, time.Hour })
	w.primary()
	model := make([]byte, size)
	r := rand.New(rand.NewPCG(5, 5))
	step := func() {
		op := randomOp(r, size, 8<<10, 512)
		must(t, w.e.Submit([]nbd.Op{op}))
		apply(model, &op)
		models = append(models, bytes.Clone(model))
	}
	step()
	must(t, w.flush())
	for range 12 {
		step()
	}
	log := w.e.Status().Current
	if _, err := w.chain.Durable(log); err != nil {
		t.Fatal(err)
	}
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: log.String(), Count: 1, Err: syscall.EIO})
	wantErr(t, w.flush(), syscall.EIO, "writes are refused")
	return w, models
}

// restart starts new logs until one works.
func (w *world) restart() (tries int) {
	w.t.Helper()
	for {
		tries++
		err := w.e.StartLogging(name(w.e.Status().Current.Seq+1, "a"))
		if err == nil {
			return tries
		}
		if tries == 5 {
			w.t.Fatal(err)
		}
	}
}

// After one failed sync of the log no acknowledged write is lost, although every open file reports the error, and
// although any one operation of the restart fails too.
func TestRestartLogFails(t *testing.T) {
	const everything = crashfs.OpWrite | crashfs.OpTruncate | crashfs.OpDatasync | crashfs.OpCreate | crashfs.OpRename | crashfs.OpRemove | crashfs.OpSyncDir
	for after, hit := 0, true; hit; after++ {
		w, models := unsyncable(t)
		hit = false
		disarm := w.fs.Inject(crashfs.Fault{Ops: everything, After: after, Count: 1, Delay: func(crashfs.Op) { hit = true }, Err: syscall.EIO})
		tries := w.restart()
		disarm()
		model := models[len(models)-1]
		if err := diff(w.content(), model); err != nil {
			t.Fatalf("content after operation %d of the restart failed: %v", after, err)
		}
		if !hit && (tries > 1 || after < 15) {
			t.Errorf("%d tries with %d operations although none has failed, want 1 try with at least 15", tries, after)
		}
		op := write(512, 7, 512)
		must(t, w.e.Submit([]nbd.Op{op}))
		apply(model, &op)
		must(t, w.flush())
		jour := w.jour.clone() // copied before the disk, which may then be newer
		n := w.at(w.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1))), jour)
		n.recover()
		if err := diff(n.content(), model); err != nil {
			t.Fatalf("content after operation %d failed and a power cut: %v", after, err)
		}
	}
}

// If marsd is killed while it logs these records again, all of them are recovered. After a power cut at that time the
// device has a prefix of them.
func TestRestartLogCrash(t *testing.T) {
	w, models := unsyncable(t)
	type instant struct {
		when string
		fs   *crashfs.FS
		jour *memCheckpointer
		kill bool
	}
	var instants []instant
	r := rand.New(rand.NewPCG(7, 7))
	w.fs.OnOp(func(c *crashfs.Cut) {
		when, jour := fmt.Sprintf("before %v of %s", c.Op.Kind, c.Op.Path), w.jour.clone()
		instants = append(instants, instant{"killed " + when, c.KillState(), jour, true})
		for _, p := range crashfs.Policies {
			instants = append(instants, instant{fmt.Sprintf("power cut (%v) %s", p, when), c.Crash(p, r), jour.clone(), false})
		}
	})
	old := w.e.Status()
	w.restart()
	w.fs.OnOp(nil)
	if len(instants) < 15*len(crashfs.Policies) {
		t.Errorf("only %d crashes were sampled", len(instants))
	}
	for _, at := range instants {
		n := w.at(at.fs, at.jour)
		if _, _, err := n.e.RecoverKnown(t.Context(), []logfile.Position{{Log: old.Current, Offset: old.LogDurable}}, false); err != nil {
			t.Errorf("%s: %v", at.when, err)
			continue
		}
		got := n.content()
		if !slices.ContainsFunc(models, func(m []byte) bool { return bytes.Equal(m, got) }) {
			t.Errorf("%s: the device has a content that it never had", at.when)
		}
		if last := models[len(models)-1]; at.kill && !bytes.Equal(got, last) {
			t.Errorf("%s: acknowledged writes are lost after a kill", at.when)
		}
		must(t, n.e.StartLogging(name(n.e.Status().Current.Seq+1, "a"))) // logging can start despite the files that the crash has left
	}
}

// After a failed sync the last records may be only in the page cache. When marsd restarts, recovery makes them durable
// before it uses them.
func TestRecoverUnsynced(t *testing.T) {
	w, models := unsyncable(t)
	model, log := models[len(models)-1], w.e.Status()
	n := w.at(w.fs.KillState(), w.jour.clone())
	_, _, err := n.e.RecoverKnown(t.Context(), []logfile.Position{{Log: log.Current, Offset: log.LogDurable}}, false)
	must(t, err)
	must(t, diff(n.content(), model))
	jour := n.jour.clone()
	after := n.at(n.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1))), jour)
	after.recover()
	must(t, diff(after.content(), model))
}

// If recovery cannot make these records durable for lack of space, it fails, and succeeds when there is space.
func TestRecoverUnsyncedWithoutSpace(t *testing.T) {
	w, models := unsyncable(t)
	model, log := models[len(models)-1], w.e.Status()
	n := w.at(w.fs.KillState(), w.jour.clone())
	n.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: log.Current.String(), Count: 1, Err: syscall.ENOSPC})
	known := []logfile.Position{{Log: log.Current, Offset: log.LogDurable}}
	_, _, err := n.e.RecoverKnown(t.Context(), known, false)
	wantErr(t, err, syscall.ENOSPC, "sync log-")
	_, _, err = n.e.RecoverKnown(t.Context(), known, false)
	must(t, err)
	jour := n.jour.clone()
	after := n.at(n.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1))), jour)
	after.recover()
	must(t, diff(after.content(), model))
}

// firstSyncFails returns a primary whose first log has failed to sync. Its records are logged again in the next one.
func firstSyncFails(t *testing.T) (w *world, model []byte) {
	const size = 64 << 10
	w = newWorld(t, 6, size, nil, func(c *EngineConfig) { c.SyncInterval, c.WritebackAge = time.Hour, time.Hour })
	w.primary()
	model = make([]byte, size)
	w.put(model, 0, 1, 4096)
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "log-*", Count: 1, Err: syscall.EIO})
	wantErr(t, w.flush(), syscall.EIO, "writes are refused")
	return w, model
}

// A power cut during the restart can leave an empty first log and a note to ignore its content (Chain.NoteExcess). A
// writer that then uses this log without a recovery must not have its records ignored.
func TestExcessOfUnusedLog(t *testing.T) {
	w, _ := firstSyncFails(t)
	var cut *crashfs.FS
	w.fs.OnOp(func(c *crashfs.Cut) {
		if c.Op.Kind == crashfs.OpRename {
			cut = c.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1)))
		}
	})
	jour := w.jour.clone()
	w.restart()
	w.fs.OnOp(nil)
	n := w.at(cut, jour)
	if size, err := n.chain.Size(name(1, "a")); err != nil || size > 0 {
		t.Fatalf("the log has %d bytes: %v", size, err)
	}
	model := make([]byte, n.size)
	must(t, n.e.StartLogging(name(1, "a")))
	n.jour.setFail(errors.New("nothing is written back"), nil)
	n.put(model, 4096, 2, 4096)
	n.rotate()
	n.put(model, 8192, 3, 4096)
	must(t, n.flush())
	jour = n.jour.clone()
	after := n.at(n.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1))), jour)
	after.recover()
	must(t, diff(after.content(), model))
}

// The temporary file of a process that was killed while it logged records again is removed by the next recovery. Those
// of other nodes are kept.
func TestRestartLogLeftovers(t *testing.T) {
	w, model := firstSyncFails(t)
	var killed *crashfs.FS
	w.fs.OnOp(func(c *crashfs.Cut) {
		if c.Op.Kind == crashfs.OpRename {
			killed = c.KillState()
		}
	})
	jour := w.jour.clone()
	w.restart()
	w.fs.OnOp(nil)
	foreign := logDir + "/.tmp-" + name(2, "b").String()
	f, err := killed.OpenFile(foreign, os.O_WRONLY|os.O_CREATE, 0o600)
	must(t, err)
	must(t, f.Close())
	own := logDir + "/.tmp-" + name(2, "a").String()
	if _, err := killed.Lstat(own); err != nil {
		t.Fatalf("the kill has left no temporary file: %v", err)
	}
	n := w.at(killed, jour)
	n.recover()
	must(t, diff(n.content(), model))
	if _, err := killed.Lstat(own); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("recovery kept %s: %v", own, err)
	}
	if _, err := killed.Lstat(foreign); err != nil {
		t.Errorf("recovery removed a file of another node: %v", err)
	}
}

// No request writes to a new log before the engine reports that it is logging. Otherwise, if that log failed at once,
// no next log would be started.
func TestModeIsSetBeforeWritesStart(t *testing.T) {
	w, _ := firstSyncFails(t)
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpRename, Count: 1, Delay: func(crashfs.Op) { w.e.mu.Lock() }}) // the engine cannot report
	started := make(chan error, 1)
	go func() { started <- w.e.StartLogging(name(2, "a")) }()
	testutil.WaitFor(t, testutil.Timeout, "the new log", func() bool { _, err := w.e.logging.Failure(); return err == nil })
	open := make(chan struct{})
	go func() { w.e.logging.Writer(); close(open) }() // waits for the same lock as a request
	select {
	case <-open:
		t.Errorf("requests can write to the log while the mode is %v", w.e.mode)
	case <-time.After(20 * time.Millisecond): // a correct engine never lets it pass, however slow the machine is
	}
	w.e.mu.Unlock()
	must(t, <-started)
}

// A log whose records cannot all be made durable does not count as full, even if the error is ENOSPC: freeing space
// does not help, only a new log does.
func TestUnsyncedLogIsNotFull(t *testing.T) {
	for name, c := range map[string]struct {
		write bool // a write fails first, with ENOSPC
		sync  error
	}{
		"no space for a sync":              {false, syscall.ENOSPC},
		"no space for a write, lost space": {true, syscall.ENOSPC},
		"no space for a write, lost disk":  {true, syscall.EIO},
	} {
		t.Run(name, func(t *testing.T) {
			const size = 64 << 10
			w := newWorld(t, 6, size, nil, func(c *EngineConfig) { c.SyncInterval, c.WritebackAge = time.Hour, time.Hour })
			w.primary()
			model := make([]byte, size)
			w.put(model, 0, 1, 4096)
			repair, errno := func() {}, syscall.EIO
			if c.write {
				repair = w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "log-*", Err: syscall.ENOSPC})
				errno = syscall.ENOSPC
				wantErr(t, w.e.Submit([]nbd.Op{write(0, 2, 4096)}), errno, "no space left")
			}
			w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "log-*", Count: 1, Err: c.sync})
			if !c.write {
				wantErr(t, w.flush(), syscall.EIO, "no space left")
			}
			if full := w.e.Status().LogFull; full != c.write {
				t.Errorf("the log counts as full: %v, want %v", full, c.write)
			}
			err := w.e.StartBypass(t.Context(), logfile.Name{Seq: gapSeq, Host: "a"}, func() error { t.Error("the gap was announced"); return nil })
			wantErr(t, err, errno, "no space left")
			if w.e.Status().LogFull {
				t.Error("the log counts as full, so no new log will be started")
			}
			repair()
			w.restart()
			must(t, w.flush())
			must(t, diff(w.content(), model))
		})
	}
}

// With durability "none" a FLUSH that finds a failed log waits for the next log, like a write.
func TestFlushWaitsForNextLog(t *testing.T) {
	failed := make(chan struct{}, 1)
	w := newWorld(t, 6, 64<<10, nil, func(c *EngineConfig) {
		c.Durability, c.BypassTimeout = DurabilityNone, time.Minute
		c.Events = func(e Event) {
			if e.Kind == EventLogError {
				failed <- struct{}{}
			}
		}
	})
	w.primary()
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: "log-*", Count: 1, Err: syscall.EIO})
	w.put(make([]byte, w.size), 0, 1, 4096)
	<-failed // the background sync fails
	flushes, done := w.e.rep.Counters.FlushOps.Load(), make(chan error, 2)
	w.e.Flush(func(err error) { done <- err })
	go func() {
		_, err := w.e.FlushNow()
		done <- err
	}()
	testutil.WaitFor(t, testutil.Timeout, "both", func() bool { return w.e.rep.Counters.FlushOps.Load() == flushes+2 })
	w.restart()
	must(t, <-done)
	must(t, <-done)
}

// With FullFails a write gets an error at once only if the log has no space. After other errors it waits for the next
// log.
func TestOnlyFullFails(t *testing.T) {
	for _, full := range []bool{false, true} {
		t.Run(fmt.Sprint("full ", full), func(t *testing.T) {
			failed := make(chan struct{}, 2)
			w := newWorld(t, 6, 64<<10, nil, func(c *EngineConfig) {
				c.BypassTimeout, c.FullFails = time.Minute, true
				c.Events = func(e Event) {
					if e.Kind == EventLogError {
						failed <- struct{}{}
					}
				}
			})
			w.primary()
			cause := syscall.EIO
			if full {
				cause = syscall.ENOSPC
			}
			w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: "log-*", Count: 1, Err: cause})
			done := make(chan error, 1)
			go func() { done <- w.e.Submit([]nbd.Op{write(0, 1, 4096)}) }()
			<-failed
			if full {
				wantErr(t, <-done, syscall.ENOSPC, "no space left")
				wantErr(t, w.flush(), syscall.ENOSPC, "no space left")
				return
			}
			w.restart()
			must(t, <-done)
		})
	}
}

// If some blocks of a log can never be written again, the primary continues with its records in the next log.
func TestUnwritableLog(t *testing.T) {
	w, models := unsyncable(t)
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: w.e.Status().Current.String(), Count: 1 << 30, Err: syscall.EIO})
	w.restart()
	must(t, w.flush())
	must(t, diff(w.content(), models[len(models)-1]))
}
