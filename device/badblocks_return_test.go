package device

import (
	"testing"
	"testing/synctest"

	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// During an absence the primary writes one of these sectors, and then loses both. They share a granule.
var (
	unchangedSector = extent.Range{Off: wornBlock, Len: badblocks.Sector}
	changedSector   = extent.Range{Off: wornBlock + badblocks.Block, Len: badblocks.Sector}
)

// absence is a pair whose replica has the first log and misses what follows.
type absence struct {
	*pair
	t     *testing.T
	parts []LogPart // that it misses
}

func newAbsence(t *testing.T) *absence {
	x := &absence{pair: newPair(t), t: t}
	x.settle(write(wornBlock, 1, badblocks.Block))
	x.apart.Store(true)
	x.a.rotate()
	return x
}

// change writes the rest of the block of unchangedSector, and changedSector.
func (x *absence) change() {
	must(x.t, x.a.e.Submit(ops(write(unchangedSector.End(), 2, badblocks.Block))))
}

func (x *absence) changeInLog() {
	x.change()
	end := x.a.e.LogEnd()
	x.parts = append(x.parts, LogPart{Name: end.Log, To: end.Offset})
	x.a.rotate()
	must(x.t, x.a.e.WriteBack(x.t.Context()))
}

func (x *absence) changeInGap() {
	next := name(gapSeq, "a")
	x.parts = append(x.parts, LogPart{Name: next, Hole: x.a.e.LogEnd().Log.Seq})
	must(x.t, x.a.e.StartBypass(x.t.Context(), next, func() error { return nil }))
	x.change()
	must(x.t, x.a.e.StartLogging(next))
}

func (x *absence) record() {
	logs := func(logfile.Name) ([]LogPart, error) { return x.parts, nil }
	must(x.t, Backend{x.a.e}.RecordFrom(x.t.Context(), 2, logs))
}

func (x *absence) deleteLog() { must(x.t, x.a.chain.Remove(x.parts[0].Name)) }

func (x *absence) restartPrimary() { x.restart(x.a) }

func (x *absence) killPrimary() {
	x.a.kill()
	x.a.open()
	x.a.primary()
}

// returnBySync does what invalidate does: the replica begins at the present log, and compares what can differ.
func (x *absence) returnBySync() {
	t := x.t
	sent := NewDirtyBitmap(pairSize, 0)
	must(t, x.a.e.Changes(t.Context(), sent, x.parts))
	received, err := DecodeDirtyBitmap(pairSize, 0, sent.Encode())
	must(t, err)
	received.DecodeSectors(sent.EncodeSectors())
	only := NewDirtyBitmap(pairSize, 0)
	must(t, only.Union(received))

	x.b.close()
	must(t, x.b.jour.Checkpoint(x.a.e.LogEnd().Log, 0, 0))
	x.b.open()
	must(t, x.b.e.SetReplay(t.Context(), true))
	src := lossSource{&lineSource{engineSource: &engineSource{e: x.a.e}}}
	_, err = x.b.e.FullSync(t.Context(), asked(src), only, 0, pairSize, func(SyncProgress) {})
	must(t, err)
	x.settle(write(0, 7, badblocks.Sector))
	x.apart.Store(false)
}

// wantLossAfterReturn lets the primary lose both sectors, and checks both members after the return of the replica.
func (x *absence) wantLossAfterReturn(still extent.Ranges) {
	want := x.a.content()
	x.a.medium.spoil(diskPath, unchangedSector.Off)
	x.a.medium.spoil(diskPath, changedSector.Off)
	x.returnBySync()
	must(x.t, Backend{x.a.e}.RepairBadBlocks(x.t.Context()))
	x.apart.Store(true)
	x.b.wantBadBlocksOf(still, want)
	x.a.wantBadBlocksOf(still, want)
}

// A member that returns by a sync supplies a lost sector beside the writes that it has missed, but not an outdated one.
func TestReturnBySyncRepairsLoss(t *testing.T) {
	type steps []func(*absence)
	var (
		inLog     = (*absence).changeInLog
		inGap     = (*absence).changeInGap
		record    = (*absence).record
		deleteLog = (*absence).deleteLog
		restart   = (*absence).restartPrimary
	)
	for what, history := range map[string]steps{
		"log":                       {inLog},
		"write before the record":   {inLog, record, deleteLog},
		"write during the record":   {record, inLog, deleteLog},
		"record across restarts":    {record, restart, inLog, deleteLog, restart},
		"emergency mode":            {inGap},
		"emergency mode, a restart": {inGap, restart},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := newAbsence(t)
				for _, step := range history {
					step(x)
				}
				x.wantLossAfterReturn(extent.Ranges{changedSector})
			})
		})
	}
}

// After a crash, the sectors that an earlier stop has saved lack writes, and must not count.
func TestReturnBySyncAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newAbsence(t)
		x.record()
		x.restartPrimary()
		x.changeInLog()
		x.deleteLog()
		x.killPrimary()
		x.wantLossAfterReturn(extent.Ranges{unchangedSector, changedSector})
	})
}
