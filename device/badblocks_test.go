package device

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/internal/disk"
	"mars/device/nbd"
	"mars/internal/format/blockquery"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

const agedSize = 256 << 10

// agedWorld returns a world whose disk is filled with a byte, and has bad ranges.
func agedWorld(t *testing.T, value byte, bad extent.Ranges) *world {
	w := newWorld(t, 1, agedSize, bytes.Repeat([]byte{value}, agedSize), nil)
	w.close()
	w.medium = &medium{FS: w.fs}
	for sector := range bad.Pieces(badblocks.Sector) {
		w.medium.spoil(diskPath, sector.Off)
	}
	w.open()
	return w
}

// lossSource asks its engine for the bad blocks after a read error, as marsd does.
type lossSource struct{ *lineSource }

func (s lossSource) Ask(ctx context.Context, q blockquery.SyncQuery, dst []byte) ([]byte, logfile.Position, error) {
	answer, end, err := s.lineSource.Ask(ctx, q, dst)
	if errors.Is(err, syscall.EIO) {
		if end, err := blockquery.CheckBadBlocks(ctx, s.lineSource.Ask, q.Ranges); badblocks.IsLoss(err) {
			return dst, end, err
		}
	}
	return answer, end, err
}

func (w *world) syncAroundLoss(from *world) error {
	src := lossSource{&lineSource{engineSource: &engineSource{e: from.e}}}
	_, err := w.e.FullSync(w.t.Context(), asked(src), nil, 0, agedSize, func(SyncProgress) {})
	return err
}

// wantBadBlocks checks that exactly some ranges are listed and fail, and that all other sectors are filled with a byte.
func (w *world) wantBadBlocks(want extent.Ranges, value byte) {
	w.t.Helper()
	w.wantBadBlocksOf(want, bytes.Repeat([]byte{value}, agedSize))
}

// wantBadBlocksOf is wantBadBlocks for any content.
func (w *world) wantBadBlocksOf(want extent.Ranges, content []byte) {
	w.t.Helper()
	if got := (Backend{w.e}).BadBlocks(); !slices.Equal(got, want) {
		w.t.Fatalf("%v are lost, want %v", got, want)
	}
	got := make([]byte, badblocks.Sector)
	for sector := range badblocks.Aligned(extent.Range{Len: w.size}, badblocks.Sector) {
		err := w.e.Backend().ReadAt(got, sector.Off)
		if !want.Overlaps(sector) {
			must(w.t, errors.Join(err, diff(got, content[sector.Off:sector.End()])))
			continue
		}
		wantErr(w.t, err, syscall.EIO, "")
		if extents, _ := w.e.Extents(nil, sector.Off, sector.End(), 1); extents[0].State != 0 {
			w.t.Fatalf("the lost sector at %d counts as empty", sector.Off)
		}
	}
}

var agedSectors = extent.Ranges{{Len: 512}, {Off: 70<<10 + 512, Len: 1024}}

func TestSyncPassesLossOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := agedWorld(t, 7, agedSectors)
		source.primary()
		target := agedWorld(t, 9, nil)
		must(t, target.syncAroundLoss(source))
		source.wantBadBlocks(agedSectors, 7)
		target = target.at(target.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1))), target.jour.clone())
		target.wantBadBlocks(agedSectors, 7)
		if raw, _ := target.fs.ReadFile(diskPath); raw[0] != 9 {
			t.Error("the loss has overwritten readable data of the target")
		}

		target.primary()
		third := agedWorld(t, 0, nil)
		must(t, third.syncAroundLoss(target))
		third.wantBadBlocks(agedSectors, 7)

		sound := agedWorld(t, 7, nil)
		sound.primary()
		must(t, third.syncAroundLoss(sound))
		third.wantBadBlocks(nil, 7)
	})
}

// The disk has zeroes below the bad blocks, so its content cannot show these writes.
func TestWriteEndsLoss(t *testing.T) {
	for what, op := range map[string]nbd.Op{"write": write(0, 0, 512), "trim": {Kind: nbd.OpTrim, Len: 8192}} {
		for _, bypass := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				t.Logf("%s; emergency mode: %v", what, bypass)
				source := agedWorld(t, 0, agedSectors)
				source.primary()
				w := agedWorld(t, 0, nil)
				must(t, w.syncAroundLoss(source))
				w.primary()
				if bypass {
					must(t, w.e.StartBypass(t.Context(), name(4, "a"), func() error { return nil }))
				}
				must(t, w.e.Submit(ops(op)))
				w.wantBadBlocks(agedSectors[1:], 0)
				w.close()
				w.open()
				w.wantBadBlocks(agedSectors[1:], 0)
			})
		}
	}
}

func TestSyncRepairsItsTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := agedWorld(t, 7, nil)
		source.primary()
		target := agedWorld(t, 7, agedSectors)
		must(t, target.syncAroundLoss(source))
		target.wantBadBlocks(nil, 7)
	})
}

func TestFailedDiskLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := agedWorld(t, 7, extent.Ranges{{Len: agedSize}})
		source.primary()
		target := agedWorld(t, 9, nil)
		wantErr(t, target.syncAroundLoss(source), syscall.EIO, "")
		target.wantBadBlocks(nil, 9)
	})
}

// The disk that has lost the sectors becomes the target. It takes the rest of their blocks only as whole blocks.
func TestSyncOntoSameBadSectors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := agedWorld(t, 7, agedSectors)
		source.primary()
		target := agedWorld(t, 9, agedSectors)
		must(t, target.syncAroundLoss(source))
		target.wantBadBlocks(agedSectors, 7)
	})
}

func TestReturnRepairsLoss(t *testing.T) {
	onEachMember(t, func(t *testing.T, p *pair, w *world) {
		p.settle(write(wornBlock, 1, 4096))
		want := p.a.content()
		p.apart.Store(true)
		must(t, w.disk.MarkBadBlocks(agedSectors))
		w.medium.spoil(diskPath, wornSector)
		wantErr(t, w.e.ReadAt(make([]byte, 4096), wornBlock), syscall.EIO, "")
		p.restart(w)
		controls := Backend{w.e}
		must(t, controls.RepairBadBlocks(t.Context()))
		if got := controls.BadBlocks(); !slices.Equal(got, agedSectors.Union(extent.Ranges{{Off: wornSector, Len: 512}})) {
			t.Fatalf("%v are lost while the other member is absent", got)
		}
		p.apart.Store(false)
		must(t, controls.RepairBadBlocks(t.Context()))
		w.wantRepaired(want)
	})
}

// An incremental resync keeps the map of empty ranges. A range that it has lost must not count as zeroes after its
// repair.
func TestRepairedRangeIsNotEmpty(t *testing.T) {
	w := trimmedWorld(t)
	block := extent.Range{Off: wornBlock, Len: disk.BlockSize}
	chunk := w.e.diskWriter.BeginChunk(extent.Ranges{block})
	must(t, chunk.MarkBadBlocks(extent.Ranges{block}, nil))
	chunk.End()
	blockRepair := w.e.diskWriter.BeginBlockRepair(block)
	must(t, blockRepair.Write(bytes.Repeat([]byte{1}, disk.BlockSize), nil))
	blockRepair.End()
	w.wantEmpty(trimmedSize - block.Len)
}

// Half of the only disk is away for a minute. Writeback waits, and overwrites none of the data that comes back.
func TestPartialOutageLosesNothing(t *testing.T) {
	testPartialOutage(t, 4<<20, extent.Ranges{{Len: 2 << 20}})
}

// The same holds for one of the three devices below a striped volume.
func TestStripeOutageLosesNothing(t *testing.T) {
	const size, stripe = 8 << 20, 64 << 10
	var away extent.Ranges
	for off := int64(0); off < size; off += 3 * stripe {
		away.Add(extent.Range{Off: off, Len: stripe})
	}
	testPartialOutage(t, size, away)
}

func testPartialOutage(t *testing.T, size int64, away extent.Ranges) {
	synctest.Test(t, func(t *testing.T) {
		p := newPairOf(t, size)
		w := p.a
		p.apart.Store(true)
		want := w.content()
		for block := range away.Pieces(badblocks.Block) {
			w.medium.spoil(diskPath, block.Off+badblocks.Sector)
		}
		op := write(wornBlock, 2, badblocks.Sector)
		apply(want, &op)
		must(t, w.e.Submit(ops(op)))
		time.Sleep(time.Minute) // fake time
		w.medium.recoverAll()
		testutil.WaitFor(t, time.Minute, "writeback", func() bool { return w.e.WriteBack(t.Context()) == nil })
		w.wantRepaired(want)
	})
}
