package device

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"testing"

	"mars/device/nbd"
	"mars/internal/format/lineage"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/logfile"
)

// tracked returns a world of host whose engine checks and records lineage.
func tracked(t *testing.T, host string) *world {
	w := newWorld(t, 1, 32<<10, nil, nil)
	w.close()
	w.host = host
	return w.reopen(w.fs)
}

// reopen returns a world with a Tracker on the given files.
func (w *world) reopen(fs *crashfs.FS) *world {
	at, end := w.jour.get()
	w.tune = func(c *EngineConfig) {
		c.Lineage = lineage.Open(lineage.Store{FS: fs, Path: logDir + "/local-a/lineage"}, c.Chain, at.Log, end > 0)
	}
	return w.at(fs, w.jour.clone())
}

// powerCut returns the world after a power cut.
func (w *world) powerCut() *world {
	w.e.abandon()
	return w.reopen(w.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1))))
}

func (w *world) logBytes(log logfile.Name) []byte {
	p, err := w.fs.ReadFile(logDir + "/" + log.String())
	must(w.t, err)
	return p
}

// twoLogs returns logs 1 and 2 of a primary that writes one sector with value to each. The logs of two calls have the
// same names and lengths.
func twoLogs(t *testing.T, value byte) (one, two []byte) {
	w := tracked(t, "a")
	w.e.cfg.Lineage.Enter(logfile.Position{}, name(1, "a"))
	w.primary()
	if got := w.logBytes(name(1, "a")); len(got) > 0 {
		t.Fatalf("a log without writes has %d bytes", len(got))
	}
	must(t, w.e.Submit([]nbd.Op{write(0, value, 512)}))
	w.rotate()
	must(t, w.e.Submit([]nbd.Op{write(512, value, 512)}))
	must(t, w.e.StopLogging(context.Background()))
	return w.logBytes(name(1, "a")), w.logBytes(name(2, "a"))
}

// replaying returns a replica that has replayed one as log 1.
func replaying(t *testing.T, one []byte) *world {
	w := tracked(t, "b")
	w.feed(name(1, "a"), 0, one)
	must(t, w.e.SetReplay(context.Background(), true))
	w.until("log 1 is on the disk", func(s Status) bool { return s.Applied.Offset == int64(len(one)) })
	return w
}

// refuses replays until the engine refuses a log, and checks that neither the device nor the position has changed.
func (w *world) refuses() {
	w.t.Helper()
	before, at := w.diskContent(), w.e.Status().IngestEnd
	must(w.t, w.e.SetReplay(context.Background(), true))
	w.until("replay has stopped or moved", func(s Status) bool { return s.ReplayErr != nil || s.IngestEnd != at })
	var refused *lineage.RefusedError
	if s := w.e.Status(); !errors.As(s.ReplayErr, &refused) || s.IngestEnd != at || !bytes.Equal(w.content(), before) {
		w.t.Fatalf("replay is at %v with the error %v, want a refusal at %v", s.IngestEnd, s.ReplayErr, at)
	}
}

func TestLineageNextLog(t *testing.T) {
	one, two := twoLogs(t, 1)
	_, other := twoLogs(t, 2)
	w := replaying(t, one)
	w.feed(name(2, "a"), 0, other)
	wantErr(t, w.e.NextLog(name(2, "a")), nil, "another log of that name")
	if cur := w.e.Status().Current; cur != name(1, "a") {
		t.Fatalf("the engine is in %v", cur)
	}
	must(t, w.chain.Truncate(name(2, "a"), 0))
	w.feed(name(2, "a"), 0, two)
	must(t, w.e.NextLog(name(2, "a")))
	w.until("log 2 is on the disk", func(s Status) bool { return s.Applied.Log.Seq == 2 && s.Applied.Offset == int64(len(two)) })
	if got := w.diskContent()[512]; got != 1 {
		t.Errorf("the disk has the value %d, want 1", got)
	}
}

// The wrong log arrives after the replica has entered it. The replica still knows its disk after a power cut, although
// the log before is deleted.
func TestLineageAfterPowerCut(t *testing.T) {
	one, _ := twoLogs(t, 1)
	_, other := twoLogs(t, 2)
	w := replaying(t, one)
	w.feed(name(2, "a"), 0, nil)
	must(t, w.e.NextLog(name(2, "a")))
	w.until("the position is in log 2", func(s Status) bool { return s.Applied.Log.Seq == 2 })
	must(t, w.chain.Remove(name(1, "a")))
	w = w.powerCut()
	w.feed(name(2, "a"), 0, other)
	w.refuses()
}

// The current log is replaced by a longer log of the same name: a replica refuses it, and for its writer it is damage.
func TestLineageReplacedLog(t *testing.T) {
	one, _ := twoLogs(t, 1)
	w := replaying(t, one).powerCut()
	other := tracked(t, "a")
	other.e.cfg.Lineage.Enter(logfile.Position{}, name(1, "a"))
	other.primary()
	for range 2 {
		must(t, other.e.Submit([]nbd.Op{write(0, 2, 512)}))
	}
	must(t, other.e.StopLogging(context.Background()))
	must(t, w.chain.Truncate(name(1, "a"), 0))
	w.feed(name(1, "a"), 0, other.logBytes(name(1, "a")))
	w.refuses()

	w.host = "a"
	w = w.powerCut()
	var damage *DamageError
	if _, _, err := w.e.Recover(context.Background(), false); !errors.As(err, &damage) || w.content()[0] != 1 {
		t.Errorf("recovery: %v, want damage and an unchanged device", err)
	}
}

// A primary does not recover a later log of its own that continues something else.
func TestLineageRecovery(t *testing.T) {
	one, _ := twoLogs(t, 1)
	_, other := twoLogs(t, 2)
	w := tracked(t, "a")
	w.feed(name(1, "a"), 0, one)
	w.feed(name(2, "a"), 0, other)
	var damage *DamageError
	if _, _, err := w.e.Recover(context.Background(), false); !errors.As(err, &damage) || damage.At.Offset != int64(len(one)) {
		t.Fatalf("got %v, want damage at the end of log 1", err)
	}
	end, _, err := w.e.Recover(context.Background(), true)
	if err != nil || end.Log != name(1, "a") || w.content()[512] != 0 {
		t.Errorf("with force: the logs end at %v, %v; want log 1 alone", end, err)
	}
}

// After a failed sync the next log begins with the records that were not durable. A replica accepts it, also if nothing
// of the failed log is left.
func TestLineageAfterFailedSync(t *testing.T) {
	for _, flushed := range []bool{true, false} {
		one, _ := twoLogs(t, 1)
		a := tracked(t, "a")
		a.feed(name(1, "a"), 0, one)
		a.primary()
		if flushed {
			must(t, a.e.Submit([]nbd.Op{write(512, 2, 512)}))
			must(t, a.flush())
		}
		repair := a.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: name(2, "a").String(), Count: 1, Err: errors.New("lost")})
		must(t, a.e.Submit([]nbd.Op{write(1024, 3, 512)}))
		wantErr(t, a.flush(), nil, "lost")
		repair()
		a.restart()
		b := replaying(t, one)
		for _, log := range list(t, a)[1:] {
			p := a.logBytes(log)
			b.feed(log, 0, p)
			must(t, b.e.NextLog(log))
			b.until("the log is replayed", func(s Status) bool { return s.IngestEnd.Offset == int64(len(p)) })
		}
		if r, _ := b.e.cfg.Lineage.Record(b.e.Status().Current); r.ID == 0 || !bytes.Equal(b.content(), a.content()) {
			t.Errorf("flushed=%v: the last log has the lineage %v; contents equal: %v", flushed, r, bytes.Equal(b.content(), a.content()))
		}
	}
}

// lineageMutants: the tests above detect the loss of each check.
var lineageMutants = mutants.Group{
	Run: "^TestLineage",
	Mutants: []mutants.Mutant{
		{Name: "the first record is not checked",
			In: "replay.Replayer.ingest", Old: "if err == nil && rec.Offset == 0 {", New: "if false {"},
		{Name: "replay continues in any log",
			In: "replay.Replayer.NextLog", Old: "r.cfg.Lineage.Continue(cur, name); err != nil {",
			New: "r.cfg.Lineage.Continue(cur, name); false {"},
		{Name: "replay resumes in any log",
			In: "replay.Replayer.ingest", Old: "r.cfg.Lineage.Resume(pos.Log); err != nil {",
			New: "r.cfg.Lineage.Resume(pos.Log); false {"},
		{Name: "recovery continues in any log",
			In: "replay.recovery.run", Old: "r.cfg.Lineage.Continue(end, next); err != nil {",
			New: "r.cfg.Lineage.Continue(end, next); false {"},
		{Name: "the lineage is not saved",
			In: "writeback.Writeback.writeMemtable", Old: "w.cfg.Lineage.Save(applied.Log)", New: "error(nil)"},
	},
}
