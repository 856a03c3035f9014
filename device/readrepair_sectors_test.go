package device

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/nbd"
	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

const (
	wornBlock  = 8192
	wornSector = wornBlock + 1024
)

// onEachMember runs a test for the primary and for the replica of a pair.
func onEachMember(t *testing.T, test func(t *testing.T, p *pair, w *world)) {
	for i, role := range []string{"primary", "secondary"} {
		t.Run(role, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t)
				test(t, p, []*world{p.a, p.b}[i])
			})
		})
	}
}

// settle logs requests, and brings both disks to the end of the log.
func (p *pair) settle(list ...nbd.Op) {
	t := p.a.t
	t.Helper()
	must(t, p.a.e.Submit(list))
	for p.b.e.LogEnd() != p.a.e.LogEnd() {
		p.follow()
	}
	must(t, p.a.e.WriteBack(t.Context()))
	must(t, p.b.e.WriteBack(t.Context()))
}

// restart opens the engine of a member again.
func (p *pair) restart(w *world) {
	w.close()
	w.open()
	if w == p.a {
		w.primary()
	} else {
		must(w.t, w.e.SetReplay(w.t.Context(), true))
	}
}

// keepSnapshots restarts a member with a snapshot store.
func (p *pair) keepSnapshots(w *world) *snapshot.Store {
	store := snapshot.Open(snapshot.Config{FS: w.fs, StateDir: logDir + "/snapshots", Log: slog.New(slog.DiscardHandler)})
	w.t.Cleanup(func() { store.Close() })
	tune := w.tune
	w.tune = func(c *EngineConfig) {
		tune(c)
		c.Snapshots = store
	}
	p.restart(w)
	return store
}

func (w *world) wantRepaired(want []byte) {
	w.t.Helper()
	if n, lost := w.medium.badCount(), w.disk.BadBlocks().All(); n > 0 || len(lost) > 0 {
		w.t.Fatalf("%d sectors are still bad, and %v are lost", n, lost)
	}
	must(w.t, diff(w.diskContent(), want))
}

// Each reader gets a bad sector from the other member, and repairs it without a record.
func TestBadSectorForEachReader(t *testing.T) {
	onEachMember(t, func(t *testing.T, p *pair, w *world) {
		p.keepSnapshots(w)
		p.settle(write(wornBlock, 1, 4096))
		want, end := p.a.content(), p.a.e.LogEnd()
		snap, err := w.e.TakeSnapshot(t.Context(), snapshot.Spec{Name: "s"})
		must(t, err)
		forSync := func(got []byte, off int64) error {
			_, err := w.e.ReadStable(t.Context(), got, off)
			return err
		}
		for _, read := range []func([]byte, int64) error{w.e.ReadAt, w.e.Backend().ReadAt, forSync, snap.ReadAt, snap.ReadDirect} {
			w.medium.spoil(diskPath, wornSector)
			got := snapshot.AlignedBuffer(pairSize)
			wantErr(t, w.e.ReadOwn(got, 0), syscall.EIO, "read disk")
			must(t, read(got, 0))
			must(t, diff(got, want))
			synctest.Wait()
			w.wantRepaired(want)
		}
		if p.a.e.LogEnd() != end {
			t.Errorf("the log has grown from %v to %v", end, p.a.e.LogEnd())
		}
		w.medium.spoil(diskPath, wornSector)
		p.settle(write(wornBlock, 2, 512)) // saves the old block
		got := make([]byte, pairSize)
		must(t, snap.ReadAt(got, 0))
		must(t, diff(got, want))
	})
}

// A bad sector has the content of this disk's position, wherever the other member is.
func TestBadSectorAtOwnPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.settle(write(wornBlock, 1, 4096))
		old := p.b.content()
		p.a.rotate()
		must(t, p.a.e.Submit(ops(write(wornSector, 2, 512))))
		must(t, p.a.e.WriteBack(t.Context()))
		present := p.a.content()

		p.a.medium.spoil(diskPath, wornSector)
		must(t, diff(p.a.content(), present))
		p.a.wantRepaired(present)

		p.b.medium.spoil(diskPath, wornBlock)
		p.inconsistent.Store(true)
		wantErr(t, p.b.e.ReadAt(make([]byte, 512), wornBlock), syscall.EIO, "not at a position")
		p.inconsistent.Store(false)
		must(t, diff(p.b.content(), old))
		p.b.wantRepaired(old)

		p.b.medium.spoil(diskPath, wornSector)
		wantErr(t, p.b.e.ReadAt(make([]byte, 512), wornSector), syscall.EIO, "has overwritten")
		p.settle(write(0, 3, 512))
		p.b.wantRepaired(p.a.content())
	})
}

// A replica of version 0.5 does not tell what it has written since. The logs of this node do.
func TestBadSectorFromEarlierRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.keepSnapshots(p.a)
		p.onTheWay = func(a *blockquery.Answer) { *a = blockquery.Answer{From: a.From, To: a.To, Data: a.Data} }
		p.settle(write(wornBlock, 1, 4096))
		snap, err := p.a.e.TakeSnapshot(t.Context(), snapshot.Spec{Name: "s"})
		must(t, err)
		defer p.a.pauseWriteback()()
		must(t, p.a.e.Submit(ops(write(wornSector, 2, 512))))
		p.follow()
		got := make([]byte, 4096)
		p.a.medium.spoil(diskPath, wornBlock)
		must(t, snap.ReadAt(got, wornBlock))
		must(t, diff(got, bytes.Repeat([]byte{1}, 4096)))
		p.a.medium.spoil(diskPath, wornSector)
		wantErr(t, snap.ReadAt(got, wornBlock), snapshot.ErrUnreadable, "has overwritten")
	})
}

func (w *world) pauseWriteback() (resume func()) {
	w.e.diskWriter.Turn.Lock()
	return w.e.diskWriter.Turn.Unlock
}

// A repair never undoes a write that reaches the disk while the answer travels.
func TestBadSectorOverwrittenMeanwhile(t *testing.T) {
	for _, emergency := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t)
			p.settle(write(wornBlock, 1, 4096))
			want, op := p.a.content(), write(wornBlock, 2, 4096)
			apply(want, &op)
			p.onTheWay = func(*blockquery.Answer) {
				if emergency {
					must(t, p.a.e.StartBypass(t.Context(), name(3, "a"), func() error { return nil }))
				}
				must(t, p.a.e.Submit(ops(op)))
				must(t, p.a.e.WriteBack(t.Context()))
			}
			p.a.medium.spoil(diskPath, wornSector)
			p.a.content()
			p.a.wantRepaired(want)
		})
	}
}

// Requests of any size pass bad sectors without a failed cycle. Zeroing a block that is empty need not touch the disk.
func TestBadSectorBesideWrites(t *testing.T) {
	for _, seed := range []uint64{12, 34, testutil.Seed(t)} { // the first ones zero such a block
		checkBadSectorBesideWrites(t, rand.New(rand.NewPCG(seed, 0)))
	}
}

func checkBadSectorBesideWrites(t *testing.T, r *rand.Rand) {
	onEachMember(t, func(t *testing.T, p *pair, w *world) {
		want := p.a.content()
		for range 50 {
			list := ops(randomOp(r, pairSize/8, 6000, 100), randomOp(r, pairSize/8, 2048, 512))
			for _, op := range list {
				block := op.Off &^ 4095
				sector := block + r.Int64N(4096)
				skipsDisk := op.Kind != nbd.OpWrite && extent.AllZero(want[block:block+4096])
				if !skipsDisk {
					w.medium.spoil(diskPath, sector)
				}
			}
			for _, op := range list {
				apply(want, &op)
			}
			p.settle(list...)
			w.wantRepaired(want)
		}
		if n := w.e.Counters().FailedCycles; n > 0 {
			t.Errorf("%d cycles have failed", n)
		}
	})
}

// Without the other member, writeback loses only the bad sector. The sector is repaired when that member is back.
func TestBadSectorWithoutReplica(t *testing.T) {
	onEachMember(t, func(t *testing.T, p *pair, w *world) {
		want, op := p.a.content(), write(wornBlock, 2, 512)
		apply(want, &op)
		p.apart.Store(true)
		w.medium.spoil(diskPath, wornSector)
		p.settle(op)
		w.wantMissing(extent.Range{Off: wornSector, Len: 512})
		p.apart.Store(false)
		must(t, diff(w.content(), want))
		w.wantRepaired(want)
	})
}

func (w *world) wantMissing(r extent.Range) {
	w.t.Helper()
	if got := w.disk.BadBlocks().All(); !slices.Equal(got, extent.Ranges{r}) {
		w.t.Fatalf("lost: %v, want %v", got, r)
	}
	wantErr(w.t, w.e.ReadAt(make([]byte, r.Len), r.Off), syscall.EIO, "no replica has the data")
}

// Of two bad sectors in a block, the other member supplies the one that it can read. That one is rewritten as soon as the
// other one is known as lost.
func TestBadSectorOnBothMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.a.medium.spoil(diskPath, wornBlock)
		p.a.medium.spoil(diskPath, wornSector)
		p.b.medium.spoil(diskPath, wornSector)
		got := make([]byte, 1024)
		must(t, p.a.e.ReadAt(got, wornBlock))
		must(t, diff(got, bytes.Repeat([]byte{7}, 1024)))
		if n := p.a.medium.badCount(); n != 2 {
			t.Fatalf("%d sectors are bad, so one was overwritten at its first error", n)
		}
		p.a.wantMissing(extent.Range{Off: wornSector, Len: 512})

		p.apart.Store(true)
		clear(got)
		must(t, p.a.e.ReadAt(got, wornBlock))
		must(t, diff(got, bytes.Repeat([]byte{7}, 1024)))
		p.a.wantMissing(extent.Range{Off: wornSector, Len: 512})

		p.a.medium.spoil(diskPath, wornSector+512)
		wantErr(t, p.a.e.ReadAt(got, wornSector), syscall.EIO, "no replica has the data")
		p.a.wantMissing(extent.Range{Off: wornSector, Len: 1024})
	})
}

// Only the read that finds a loss lets the disk count as failing.
func TestKnownLossIsNoDiskError(t *testing.T) {
	onEachMember(t, func(t *testing.T, p *pair, w *world) {
		p.apart.Store(true)
		w.medium.spoil(diskPath, wornSector)
		wantErr(t, w.e.ReadAt(make([]byte, 512), wornSector), syscall.EIO, "no replica has the data")
		wantErr(t, w.e.Status().DiskErr, syscall.EIO, "read disk")
		w.e.ForgetReadErrors()
		w.wantMissing(extent.Range{Off: wornSector, Len: 512})
		must(t, w.e.Status().DiskErr)
	})
}

// A wrong range that was overwritten or found right needs no replica after a restart, until verify finds it wrong again.
func TestRepairedAcrossRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		_, err := p.a.disk.WriteAt([]byte("rot"), 1000)
		must(t, err)
		wrong := extent.Ranges{{Len: 64 << 10}}
		p.defects.Store(&blockquery.Defects{Key: blockquery.Key{LogPoint: 1}, Suspect: wrong, Wrong: wrong})
		p.settle(write(0, 1, 4096))
		want := p.b.content()[:8192]
		p.wantRead(want)
		time.Sleep(time.Second) // fake time: until the repair has ended
		p.apart.Store(true)
		p.settle(write(8192, 7, 512))
		p.restart(p.a)
		p.wantRead(p.b.content()[:8192+512])
		_, err = p.read(8192, 4096)
		wantErr(t, err, syscall.EIO, "a scrub has found")
		p.defects.Store(&blockquery.Defects{Key: blockquery.Key{LogPoint: 2}, Suspect: wrong, Wrong: wrong})
		_, err = p.read(0, 4096)
		wantErr(t, err, syscall.EIO, "a scrub has found")
	})
}

// The first read from a lagging replica reads only those parts of the lag that can have its range.
func TestLagIsNotScanned(t *testing.T) {
	const logs, writes, length = 8, 8, 128 << 10
	for _, restarted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := newPairOf(t, 1<<20)
			must(t, p.a.e.Submit(ops(write(0, 1, 512))))
			p.a.rotate()
			for i := range logs * writes {
				must(t, p.a.e.Submit(ops(write(length, 2, length))))
				if (i+1)%writes == 0 {
					p.a.rotate()
				}
			}
			must(t, p.a.e.Submit(ops(write(length, 2, 512))))
			if restarted {
				p.restart(p.a)
			} else { // the marks of the regions cannot help
				must(t, p.a.e.Submit(ops(write(512, 3, 512))))
			}
			must(t, p.a.e.WriteBack(t.Context()))
			want := p.a.content()[:4096]
			p.a.failReads()
			p.a.medium.logReads.Store(0)
			p.wantRead(want)
			if n := p.a.medium.logReads.Load(); n > logs*writes*length/4 {
				t.Errorf("restarted %v: %d bytes of log were read", restarted, n)
			}
		})
	}
}

// readRepairMutants are the negative control of the tests of bad sectors and damaged records.
var readRepairMutants = mutants.Group{
	Mutants: []mutants.Mutant{
		{Name: "later writes of the replica count", Run: "^TestBadSectorAtOwnPosition$",
			In: "readrepair.Reader.moveTo", Old: "unknown = a.Changed", New: "unknown = nil"},
		{Name: "a repair overwrites a newer write", Run: "^TestBadSectorOverwrittenMeanwhile$",
			In: "disk.BlockRepair.writeUntouched", Old: "untouched.Bytes() < int64(len(p))", New: "untouched.Bytes() < 0"},
		{Name: "the rest of a block is not asked for", Run: "^TestBadSectorBesideWrites$",
			In: "writeback.Writeback.wholeBlock", Old: "bad.Subtract(logged)", New: "logged[:0]"},
		{Name: "a restart forgets repairs", Run: "^TestRepairedAcrossRestart$",
			In: "readrepair.intactRanges.load", Old: "decodeSound(b))", New: "decodeSound(b[:0]))"},
		{Name: "a repaired range stays empty", Run: "^TestRepairedRangeIsNotEmpty$",
			In: "disk.Writer.Lose", Old: "forget(added...)", New: "forget()"},
		{Name: "a partial outage counts as bad sectors", Run: "^TestPartialOutageLosesNothing$",
			In: "disk.Writer.fillBadBlocks", Old: "d.checkConfined(block)", New: "checkAlive(d)"},
		{Name: "a read spares no block", Run: "^TestReadSparesBlockForRepair$",
			In: "readrepair.Reader.repair", Old: "list.Subtract(spared)", New: "list"},
		{Name: "the outage of a stripe counts as bad sectors", Run: "^TestStripeOutageLosesNothing$",
			In: "disk.Disk.checkConfined", Old: "d.errorsRepeat(block.Off)", New: "false"},
		{Name: "a sync takes over a loss", Run: "^TestReturnBySyncRepairsLoss$",
			In: "syncer.run.skipBadBlocks", Old: "r.only", New: "nil"},
		{Name: "saved sectors outlast a crash", Run: "^TestReturnBySyncAfterCrash$",
			In: "disk.NewWriter", Old: "cfg.Regions.dropSavedSectors()", New: ""},
		{Name: "a requested log hides a lost end", Run: "^TestScanStopsBeforeRequestedLog$",
			In: "replay.recovery.run", Old: "r.keepsTail && r.hasUnknownStart(next)", New: "false"},
		{Name: "a damaged end counts as zeroes", Run: "^TestRecoveryRepairsLog$",
			In: "logfile.Length", Old: "(f, size, block)", New: "(f, size, fillStep)"},
		{Name: "a log of the same name supplies records", Run: "^TestRecoveryRefusesNamesake$",
			In: "readrepair.Reader.isSameLog", Old: "HasPrefix(records, header)", New: "HasPrefix(records, nil)"},
		{Name: "an outage counts as a bad sector of the log", Run: "^TestBadSectorInOnlyLog$",
			In: "logio.Logs.HasBadSector", Old: "if !confined {", New: "if !confined && size < 0 {"},
		{Name: "the lag is scanned", Run: "^TestLagIsNotScanned$", In: "readrepair.New", Old: "cfg.Index.KeepOutline()", New: ""},
		{Name: "a repaired record reads as zeroes", Run: "^TestDamagedRecord$",
			In: "logio.Logs.Read", Old: "return x.Extract(p, log, s.Mode, record)", New: "clear(record); return nil"},
	},
}
