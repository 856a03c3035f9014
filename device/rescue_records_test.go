package device

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/extent"
	"mars/internal/format/snapshot"
	"mars/internal/format/timeline"
	"mars/logfile"
)

var firstLogPath = logDir + "/" + name(1, "a").String()

// flipInLog inverts a bit of the first log.
func (w *world) flipInLog(off int64) {
	f, err := w.fs.OpenFile(firstLogPath, os.O_RDWR, 0)
	must(w.t, err)
	_, err = f.WriteAt([]byte{w.logBytes(name(1, "a"))[off] ^ 4}, off)
	must(w.t, errors.Join(err, f.Close()))
}

// logOnBoth logs two records, and returns the content. The first one has the offset inFirstRecord of the log.
func (p *pair) logOnBoth() []byte {
	must(p.a.t, p.a.e.Submit(ops(write(0, 1, 16384), write(32768, 2, 8192))))
	p.follow()
	return p.a.content()
}

const inFirstRecord = 9000

// Readers and writeback get a damaged record from the other member, and mend the log.
func TestDamagedRecord(t *testing.T) {
	for what, damage := range map[string]func(*world){
		"flipped bit": func(w *world) { w.flipInLog(inFirstRecord) },
		"bad sector":  func(w *world) { w.medium.spoil(firstLogPath, inFirstRecord) },
	} {
		t.Run(what, func(t *testing.T) {
			onEachMember(t, func(t *testing.T, p *pair, w *world) {
				resume := w.pauseWriteback()
				want := p.logOnBoth()
				log := w.logBytes(name(1, "a"))
				damage(w)
				got := make([]byte, pairSize)
				done, _ := w.e.TryReadAt(got[:16384], 0)
				err := w.e.ReadAt(got, 0)
				damage(w)
				resume()
				if done {
					t.Error("a read that must not wait has used the damaged record")
				}
				must(t, errors.Join(err, diff(got, want), w.e.WriteBack(t.Context())))
				w.wantHealed(want)
				must(t, diff(w.logBytes(name(1, "a")), log))
			})
		})
	}
}

// Without a sound copy of the same log, a damaged record costs its own range.
func TestDamagedRecordWithoutCopy(t *testing.T) {
	for what, prepare := range map[string]func(*pair){
		"unreachable":      func(p *pair) { p.apart.Store(true) },
		"damaged, too":     func(p *pair) { p.b.flipInLog(inFirstRecord + 1) },
		"another identity": func(p *pair) { p.b.flipInLog(60) },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t)
				resume := p.a.pauseWriteback()
				want := p.logOnBoth()
				must(t, p.b.e.WriteBack(t.Context()))
				prepare(p)
				p.a.flipInLog(inFirstRecord)
				_, err := p.read(0, 512)
				resume()
				wantErr(t, err, syscall.EIO, "no replica has the record")
				must(t, p.a.e.WriteBack(t.Context()))
				p.apart.Store(true)
				p.a.wantMissing(extent.Range{Len: 16384})
				p.apart.Store(false)
				must(t, diff(p.a.content(), want))
				p.a.wantHealed(want)
			})
		})
	}
}

// The past gets the sound record, although writeback does not read one that was overwritten.
func TestDamagedRecordBeforeThePast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		past := snapshot.PastOf(p.keepSnapshots(p.b))
		must(t, past.SetPolicy(timeline.Policy{Keep: time.Hour}))
		_, err := p.b.e.TakeSnapshot(t.Context(), snapshot.NextPoint)
		must(t, err)
		resume := p.b.pauseWriteback()
		want := p.logOnBoth()
		moment := timeline.Moment{At: LogEnd(p.b.e)}
		p.logOnBoth()
		p.b.flipInLog(inFirstRecord)
		resume()
		must(t, p.b.e.WriteBack(t.Context()))
		snap, err := past.Open(t.Context(), snapshot.Spec{Name: "s"}, moment)
		must(t, err)
		got := make([]byte, pairSize)
		must(t, snap.ReadAt(got, 0))
		must(t, diff(got, want))
	})
}

// A scan passes a bad sector of the log that lies far ahead of the record at which its read has begun.
func TestDamagedRecordInScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.settle(write(0, 1, pairSize), write(0, 2, pairSize))
		p.a.medium.spoil(firstLogPath, 200_000)
		end := LogEnd(p.a.e)
		must(t, p.a.e.reader.Logs.Scan(t.Context(), end.Log, 0, end.Offset, pairSize, func(*logfile.Record) error { return nil }))
		p.a.wantHealed(p.b.content())
	})
}
