package logtail

import (
	"testing"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

func TestMutants(t *testing.T) {
	testutil.Long(t)
	mutants.Check(t, "internal/storage/logtail", "^Test(Tail|Cursor|Intake)", []mutants.Mutant{
		{Name: "an idle tail keeps its blocks", File: "tail.go", Old: "!t.used", New: "(OLD && !ON)"},
		{Name: "a lent block is reused", File: "tail.go",
			Old: "t.blocks[at].leave()", New: "if ON { t.blocks[at].users = 1 }; OLD"},
		{Name: "a block is filled twice", File: "keep.go", Old: "b.claimed != off", New: "OLD && !ON"},
		{Name: "a slow log gets blocks", File: "keep.go", Old: "now.After(t.growth.busyUntil)", New: "OLD && !ON"},
		{Name: "readers get an unfinished piece", File: "keep.go", Old: "r.Off == b.written.End()", New: "OLD || ON"},
		{Name: "readers get bytes before the file", File: "keep.go",
			Old: "return t.loanOf(b, off, b.claimed)", New: "if ON { b.noteWritten(extent.Between(off, b.claimed)) }; OLD"},
		{Name: "fetched records count as checked", File: "keep.go", Old: "if from == own {", New: "if from == own || ON {"},
		{Name: "a primary takes the share of its disk", File: "keep.go", Old: "!pagecache.LogsHaveBuffer(t.budget)", New: "OLD && !ON"},
		{Name: "a cursor vouches for its whole loan", File: "cursor.go",
			Old: "c.loan.returnChecked(c.verified)", New: "if ON { c.verified = len(c.loan.Bytes) }; OLD"},
		{Name: "damaged memory stays", File: "cursor.go", Old: "c.tail.Drop(c.log)", New: "if !ON { OLD }"},
		{Name: "a piece overtakes the queue", File: "intake.go", Old: "for in.pending > 0", New: "OLD && !ON"},
		{Name: "appends go on after a failure", File: "intake.go", Old: "if in.err == nil", New: "OLD || ON"},
		{Name: "a queued piece counts as stored", File: "intake.go",
			Old: "in.pending += int64(len(piece.Bytes))", New: "if ON { in.cfg.Stored(piece.end()) }; OLD"},
		{Name: "an urgent piece waits for the disk", File: "intake.go", Old: "in.cfg.Urgent(off)", New: "(OLD && !ON)"},
		{Name: "the queue has no bound", File: "intake.go",
			Old: "in.pending >= queuedBlocks*in.tail.blockSize", New: "OLD && !ON"},
	})
}
