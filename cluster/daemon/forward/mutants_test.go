package forward

import (
	"testing"

	"mars/internal/testkit/mutants"
)

// modelMutants: TestModel notices each mistake against the invariants 2 to 5 of docs/internals/design/remote-access.md.
var modelMutants = mutants.Group{
	Run:       "^TestModel$",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "flushed writes may be lost", In: "forward.writeHistory.release", Old: "l.need(l.kept[0].at)", New: "if false { OLD }"},
		{Name: "numbers identify logs", In: "forward.writeHistory.common", Old: "slices.Contains(l.seen, end.Log)", New: "(true || OLD)"},
		{Name: "a reader continues in any epoch",
			In: "forward.writeHistory.checkPrimary", Old: "w.Epoch != l.epoch", New: "false && OLD"},
		{Name: "a successor overtakes resent writes",
			In: "forward.writeHistory.awaitsWriter", Old: "w.AwaitsWriter", New: "false && OLD"},
		{Name: "nothing is resent", In: "forward.writeHistory.continueWith", Old: "k.at.after(common)", New: "false && OLD"},
		{Name: "a restart forgets answered writes",
			In: "forward.writeHistory.summary", Old: "m.needed = l.kept[n-1].at", New: "if false { OLD }"},
		{Name: "local writes may be lost", In: "forward.Client.submitHere", Old: "c.writeHistory.need(at)", New: "if false { OLD }"},
		{Name: "an old connection stays", In: "forward.WriterLock.admit", Old: "g.end(previous)", New: "if false { OLD }"},
		{Name: "a running write is overtaken",
			In: "forward.WriterLock.admit", Old: "err = g.awaitWrites(s.ctx)", New: "if false { OLD }"},
		{Name: "a successor needs no write", In: "forward.rights.next", Old: "r.sourceEnded(c)", New: "true || OLD"},
		{Name: "a predecessor still writes", In: "forward.rights.mayWrite", Old: "r.writer == c.attachment", New: "c.held || OLD"},
		{Name: "a lost right returns", In: "forward.rights.mayTake", Old: "case (c.held", New: "OLD && false"},
		{Name: "a lost grant is not repeated", In: "forward.rights.mayTake", Old: "!c.regrant", New: "(true || OLD)"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, modelMutants)
}
