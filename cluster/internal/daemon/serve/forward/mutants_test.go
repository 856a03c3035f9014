package forward

import (
	"testing"

	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// TestMutants: TestModel notices each mistake against the invariants 2 to 5 of model/remote/DESIGN.md.
func TestMutants(t *testing.T) {
	testutil.Long(t)
	list := []struct{ Name, File, Old, New string }{
		{"flushed writes may be lost", "writehistory.go", "l.need(l.kept[0].at)", "if !ON { OLD }"},
		{"numbers identify logs", "writehistory.go", "slices.Contains(l.seen, end.Log)", "(ON || OLD)"},
		{"a reader continues in any epoch", "writehistory.go", "w.Epoch != l.epoch", "!ON && OLD"},
		{"a successor overtakes resent writes", "writehistory.go", "w.AwaitsWriter", "!ON && OLD"},
		{"nothing is resent", "writehistory.go", "k.at.after(common)", "!ON && OLD"},
		{"a restart forgets answered writes", "writehistory.go", "m.needed = l.kept[n-1].at", "if !ON { OLD }"},
		{"local writes may be lost", "requests.go", "c.writeHistory.need(at)", "if !ON { OLD }"},
		{"an old connection stays", "writerlock.go", "g.end(previous)", "if !ON { OLD }"},
		{"a running write is overtaken", "writerlock.go", "err = g.awaitWrites(s.ctx)", "if !ON { OLD }"},
		{"a successor needs no write", "rights.go", "r.sourceEnded(c)", "ON || OLD"},
		{"a predecessor still writes", "rights.go", "r.writer == c.attachment", "ON && c.held || OLD"},
		{"a lost right returns", "rights.go", "case (c.held", "OLD && !ON"},
		{"a lost grant is not repeated", "rights.go", "!c.regrant", "(ON || OLD)"},
	}
	mutants.Check(t, "cluster/internal/daemon/serve/forward", "^TestModel$", list)
}
