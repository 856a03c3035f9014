package device

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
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

// Readers and writeback get a damaged record from the other member, and repair the log.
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
				w.wantRepaired(want)
				must(t, diff(w.logBytes(name(1, "a")), log))
			})
		})
	}
}

// Without an intact copy of the same log, a damaged record costs its own range.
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
				p.a.wantRepaired(want)
			})
		})
	}
}

// A bad sector in the only copy of a log costs the range of its record. A log that fails everywhere loses nothing.
func TestBadSectorInOnlyLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		resume := p.a.pauseWriteback()
		want := p.logOnBoth()
		p.apart.Store(true)
		for off := int64(0); off < p.a.e.LogEnd().Offset; off += 512 {
			p.a.medium.spoil(firstLogPath, off)
		}
		resume()
		time.Sleep(time.Minute) // fake time
		if lost := p.a.disk.BadBlocks().All(); len(lost) > 0 {
			t.Errorf("the outage has cost %v", lost)
		}
		p.a.medium.recoverAll()
		p.a.medium.spoil(firstLogPath, inFirstRecord)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		must(t, p.a.e.WriteBack(ctx))
		p.a.wantMissing(extent.Range{Len: 16384})
		must(t, diff(p.a.diskContent()[16384:], want[16384:]))
	})
}

// The recovery window gets the intact record, although writeback does not read one that was overwritten.
func TestDamagedRecordBeforeRecoveryWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		window := snapshot.RecoveryWindowOf(p.keepSnapshots(p.b))
		must(t, window.SetPolicy(timeline.Policy{Keep: time.Hour}))
		_, err := p.b.e.TakeSnapshot(t.Context(), snapshot.NextPoint)
		must(t, err)
		resume := p.b.pauseWriteback()
		want := p.logOnBoth()
		pointInTime := timeline.PointInTime{At: p.b.e.LogEnd()}
		p.logOnBoth()
		p.b.flipInLog(inFirstRecord)
		resume()
		must(t, p.b.e.WriteBack(t.Context()))
		snap, err := window.Open(t.Context(), snapshot.Spec{Name: "s"}, pointInTime)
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
		end := p.a.e.LogEnd()
		must(t, p.a.e.reader.Logs.Scan(t.Context(), end.Log, 0, end.Offset, pairSize, func(*logfile.Record) error { return nil }))
		p.a.wantRepaired(p.b.content())
	})
}

// Replay gets a bad sector in its copy of the log from the other member.
func TestBadSectorBeforeReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		must(t, p.b.e.SetReplay(t.Context(), false))
		must(t, p.a.e.Submit(ops(write(0, 1, 16384), write(32768, 2, 8192))))
		must(t, p.a.flush())
		from, to := p.b.e.LogEnd(), p.a.e.LogEnd()
		must(t, p.b.chain.AppendRaw(to.Log, from.Offset, p.a.logBytes(to.Log)[from.Offset:to.Offset]))
		_, err := p.b.chain.SyncRaw(to.Log)
		must(t, err)
		p.b.medium.spoil(firstLogPath, inFirstRecord)
		must(t, p.b.e.SetReplay(t.Context(), true))
		time.Sleep(time.Minute) // fake time
		p.b.wantRepaired(p.a.content())
	})
}

// kill ends the engine without writeback. open uses the same files again.
func (w *world) kill() {
	w.e.abandon()
	must(w.t, errors.Join(w.chain.Close(), w.disk.Close()))
}

// crashBeforeWriteback returns a pair whose primary was killed with two writes in its dirty zone, the content, and the
// end of the log. The replica has these writes.
func crashBeforeWriteback(t *testing.T) (p *pair, want []byte, known []logfile.Position) {
	p = newPair(t)
	p.a.jour.setFail(syscall.EROFS, nil)
	want = p.logOnBoth()
	known = knownTo(p.a.e.LogEnd())
	p.a.kill()
	p.a.jour = &memCheckpointer{pos: logfile.Position{Log: known[0].Log}, end: known[0].Offset}
	return p, want, known
}

// Recovery refuses a damaged log while the other member is absent, and then repairs it.
func TestRecoveryRepairsLog(t *testing.T) {
	for what, damage := range map[string]func(*world){
		"two flipped bits": func(w *world) {
			w.flipInLog(inFirstRecord)
			w.flipInLog(20000)
		},
		"flipped identity": func(w *world) { w.flipInLog(60) },
		"bad sector":       func(w *world) { w.medium.spoil(firstLogPath, inFirstRecord) },
		"bad first sector": func(w *world) { w.medium.spoil(firstLogPath, 0) },
		"bad sector in a filled log": func(w *world) {
			f, err := w.fs.OpenFile(firstLogPath, os.O_RDWR, 0)
			must(w.t, err)
			must(w.t, errors.Join(f.Truncate(64<<10), f.Close()))
			w.medium.spoil(firstLogPath, inFirstRecord)
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, want, known := crashBeforeWriteback(t)
				damage(p.a)
				p.apart.Store(true)
				p.a.open()
				_, _, err := p.a.e.RecoverKnown(t.Context(), known, false)
				if _, refused := errors.AsType[*DamageError](err); !refused {
					t.Fatalf("recovery gives %v, want a DamageError", err)
				}
				p.apart.Store(false)
				_, _, err = p.a.e.RecoverKnown(t.Context(), known, false)
				must(t, err)
				must(t, diff(p.a.logBytes(name(1, "a")), p.b.logBytes(name(1, "a"))))
				must(t, p.a.e.WriteBack(t.Context()))
				p.a.wantRepaired(want)
			})
		})
	}
}

// A bad sector in the only copy of the log is damage, so force can go on.
func TestRecoveryAtBadSectorWithoutCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, want, known := crashBeforeWriteback(t)
		p.apart.Store(true)
		p.a.medium.spoil(firstLogPath, 22000)
		p.a.open()
		_, _, err := p.a.e.RecoverKnown(t.Context(), known, false)
		if _, refused := errors.AsType[*DamageError](err); !refused {
			t.Fatalf("recovery gives %v, want a DamageError", err)
		}
		_, _, err = p.a.e.RecoverKnown(t.Context(), known, true)
		must(t, err)
		must(t, diff(p.a.content()[:16384], want[:16384]))
	})
}

// Another log of the same name repairs nothing, also if the damage hides the identity of the local log.
func TestRecoveryRefusesNamesake(t *testing.T) {
	for _, off := range []int64{60, inFirstRecord} {
		synctest.Test(t, func(t *testing.T) {
			p, _, known := crashBeforeWriteback(t)
			time.Sleep(time.Second) // fake time
			other := newPair(t)
			other.logOnBoth()
			p.b = other.b
			p.a.flipInLog(off)
			p.a.open()
			damaged := p.a.logBytes(name(1, "a"))
			_, _, err := p.a.e.RecoverKnown(t.Context(), known, false)
			if _, refused := errors.AsType[*DamageError](err); !refused {
				t.Errorf("recovery of a log with damage at %d: %v, want a DamageError", off, err)
			}
			must(t, diff(p.a.logBytes(name(1, "a")), damaged))
		})
	}
}
