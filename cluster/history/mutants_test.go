package history

import (
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// TestMutants: the tests with generated histories detect each broken rule.
func TestMutants(t *testing.T) {
	testutil.Long(t)
	for _, m := range []struct{ name, file, old, new string }{
		{"a gap after a fork is ignored", "only.go", "s.afterGap && s.log.Seq > common", "false"},
		{"a fork is ignored", "relate.go", "case i > 0 && j > 0:", "case false:"},
		{"a member with own writes after a fork counts as behind", "relate.go", "case at > s.end:\n\t\treturn Diverged", "case false:\n\t\treturn Diverged"},
		{"a gap is ignored", "relate.go", "if l.sections[j-1].afterGap {", "if false {"},
		{"a lower bound counts as the end of a log", "unrecorded.go", "atLeast: found == lowerBound", "atLeast: false"},
		{"only links of the member itself show its history", "unrecorded.go", "v.host != by ||", "by != host || v.host != by ||"},
		{"logs that are not replayed yet are ignored", "history.go", "return section{log: nameOf(v), end: v.Pos}, true", "return next, false"},
		{"replay continues after the fork", "way.go", "w.End = s.end", "w.End = -1"},
		{"replay overtakes the designated primary", "way.go", "w.End = tip.end", "w.End = -1"},
		{"any writer of the log is followed", "way.go", "case i == 0 && tip.log.Host == w.Head:", "case i == 0:"},
		{"a replica before a gap keeps all logs", "needed.go", ".Kind == BeforeGap", ".Kind == Diverged"},
		{"a disk that is behind its logs needs no version links", "needed.go", "seq == 0 || disk < seq", "seq == 0"},
		{"at a fork any branch is followed", "sharedway.go", "log.End, fork = min(log.End, s.end), true", "log.End, fork = min(log.End, s.end), false"},
		{"without a designated primary replay continues after a fork", "sharedway.go", "first.End = from.Offset", "first.End = -1"},
		{"the lineage is ignored", "ancestry.go", "link, recorded := h.Lineage(at.log); recorded {", "link, recorded := h.Lineage(at.log); recorded && false {"},
		{"a recorded gap is ignored", "ancestry.go", "at.afterGap = link.Gap", "at.afterGap = false"},
		{"a log in the history of a member is discarded", "discarded.go", "h.ancestry(m).without(logs)", "logs"},
		{"version links of the common log are enough", "needed.go", "a.sections[min(i+1, len(a.sections)-1)]", "a.sections[i]"},
	} {
		t.Run(m.name, func(t *testing.T) {
			testutil.Detects(t, overlay.Patch{File: "cluster/history/" + m.file, Old: m.old, New: m.new}, "-history.seeds=100", "-failfast", "-skip=^TestMutants$")
		})
	}
}
