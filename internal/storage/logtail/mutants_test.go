package logtail

import (
	"testing"

	"mars/internal/testkit/mutants"
)

var tailMutants = mutants.Group{
	Run:       "^Test(Tail|Cursor|Intake)",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "an idle tail keeps its blocks", In: "logtail.Tail.expire", Old: "!t.used", New: "(OLD && false)"},
		{Name: "a lent block is reused", In: "logtail.Tail.remove", Old: "t.blocks[at].leave()", New: "t.blocks[at].users = 1; OLD"},
		{Name: "a block is filled twice", In: "logtail.Tail.claim", Old: "b.claimed != off", New: "OLD && false"},
		{Name: "a slow log gets blocks", In: "logtail.Tail.addBlock", Old: "now.After(t.growth.busyUntil)", New: "OLD && false"},
		{Name: "readers get an unfinished piece", In: "logtail.block.noteWritten", Old: "r.Off == b.written.End()", New: "OLD || true"},
		{Name: "readers get bytes before the file",
			In: "logtail.Tail.claim", Old: "return t.loanOf(b, off, b.claimed)",
			New: "b.noteWritten(extent.Between(off, b.claimed)); OLD"},
		{Name: "fetched records count as checked", In: "logtail.Tail.keep", Old: "if from == own {", New: "if from == own || true {"},
		{Name: "a primary takes the share of its disk",
			In: "logtail.Tail.addBlock", Old: "!pagecache.LogsHaveBuffer(t.budget)", New: "OLD && false"},
		{Name: "a cursor vouches for its whole loan",
			In: "logtail.Cursor.returnLoan", Old: "c.loan.returnChecked(c.verified)", New: "c.verified = len(c.loan.Bytes); OLD"},
		{Name: "damaged memory stays", In: "logtail.Cursor.Next", Old: "c.tail.Drop(c.log)", New: "if false { OLD }"},
		{Name: "a piece overtakes the queue", In: "logtail.Intake.drain", Old: "for in.pending > 0", New: "OLD && false"},
		{Name: "appends go on after a failure", In: "logtail.Intake.writeQueue", Old: "if in.err == nil", New: "OLD || true"},
		{Name: "a queued piece counts as stored",
			In: "logtail.Intake.enqueue", Old: "in.pending += int64(len(piece.Bytes))", New: "in.cfg.Stored(piece.end()); OLD"},
		{Name: "an urgent piece waits for the disk", In: "logtail.Intake.queues", Old: "in.cfg.Urgent(off)", New: "(OLD && false)"},
		{Name: "the queue has no bound",
			In: "logtail.Intake.enqueue", Old: "in.pending >= queuedBlocks*in.tail.blockSize", New: "OLD && false"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, tailMutants)
}
