package device

import (
	"syscall"
	"testing"
	"testing/synctest"

	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
)

// A disk needs seconds for each failed read. Most disks lose the eight sectors of a block together.
func TestCostOfBadBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPairOf(t, agedSize)
		w := p.a
		want := w.content()
		block := extent.Ranges{{Off: pairSize - badblocks.Block, Len: badblocks.Block}}
		for sector := range block.Pieces(badblocks.Sector) {
			w.medium.spoil(diskPath, sector.Off)
			p.b.medium.spoil(diskPath, sector.Off)
		}
		costs := func(what string, maxFailed, maxReads int64) {
			t.Helper()
			synctest.Wait()
			failed := w.medium.failedReads.Swap(0)
			reads := w.medium.diskReads.Swap(0)
			if failed > maxFailed || reads > maxReads {
				t.Errorf("%s takes %d reads, of which %d fail; want at most %d and %d", what, reads, failed, maxReads, maxFailed)
			}
		}
		target := agedWorld(t, 0, nil)
		must(t, target.syncAroundLoss(w))
		costs("the sync that finds the block", 13, 100)
		target.wantBadBlocksOf(block, want)

		wantErr(t, w.e.Backend().ReadAt(make([]byte, pairSize), 0), syscall.EIO, "no replica has the data")
		costs("a read of a client", 1, 5)
		must(t, Backend{w.e}.RepairBadBlocks(t.Context()))
		costs("an attempt to heal", 2, 10)

		w.medium.recoverAll()
		p.wantRead(want[:pairSize])
		must(t, Backend{w.e}.RepairBadBlocks(t.Context()))
		w.wantRepaired(want)
	})
}
