package history

import (
	"testing"

	"mars/internal/testkit/mutants"
)

// ruleMutants: the tests with generated histories detect each broken rule.
var ruleMutants = mutants.Group{
	Run:   "^Test(Path|Reused|Outdated|Discarded|Relate|NoFalse|Missing|OtherLog|SharedWay|Follows|HistoryHas|Since|Way|Needed)",
	Flags: []string{"-history.seeds=100"},
	Mutants: []mutants.Mutant{
		{Name: "a gap after a fork is ignored", In: "history.History.HasUnlogged", Old: "s.afterGap && s.log.Seq > common", New: "false"},
		{Name: "a fork is ignored", In: "history.History.relateInLog", Old: "case i > 0 && j > 0:", New: "case false:"},
		{Name: "a member with own writes after a fork counts as behind",
			In: "history.ahead", Old: "case at > s.end:\n\t\treturn Diverged", New: "case false:\n\t\treturn Diverged"},
		{Name: "a gap is ignored", In: "history.ahead", Old: "if l.sections[j-1].afterGap {", New: "if false {"},
		{Name: "a lower bound counts as the end of a log",
			In: "history.History.derivedBefore", Old: "atLeast: found == lowerBound", New: "atLeast: false"},
		{Name: "only links of the member itself show its history",
			In: "history.History.predecessor", Old: "v.host != by ||", New: "by != host || OLD"},
		{Name: "logs that are not replayed yet are ignored",
			In: "history.History.nextOwnLog", Old: "return section{log: nameOf(v), end: v.Pos}, true", New: "return next, false"},
		{Name: "replay continues after the fork", In: "history.History.toHead", Old: "w.End = s.end", New: "w.End = -1"},
		{Name: "replay overtakes the designated primary", In: "history.History.toHead", Old: "w.End = tip.end", New: "w.End = -1"},
		{Name: "any writer of the log is followed",
			In: "history.History.toHead", Old: "case i == 0 && tip.log.Host == w.Head:", New: "case i == 0:"},
		{Name: "a replica before a gap keeps all logs", In: "history.History.Needs", Old: ".Kind == BeforeGap", New: ".Kind == Diverged"},
		{Name: "a disk that is behind its logs needs no version links",
			In: "history.History.NeededLinks", Old: "seq == 0 || disk < seq", New: "seq == 0"},
		{Name: "at a fork any branch is followed",
			In: "history.sharedPath", Old: "log.End, fork = min(log.End, s.end), true",
			New: "log.End, fork = min(log.End, s.end), false"},
		{Name: "without a designated primary replay continues after a fork",
			In: "history.History.sharedWay", Old: "first.End = from.Offset", New: "first.End = -1"},
		{Name: "the lineage is ignored",
			In: "history.History.traceBack", Old: "link, recorded := h.Lineage(at.log); recorded {",
			New: "link, recorded := h.Lineage(at.log); recorded && false {"},
		{Name: "a recorded gap is ignored",
			In: "history.History.recordedBefore", Old: "at.afterGap = link.Gap", New: "at.afterGap = false"},
		{Name: "a log in the history of a member is discarded",
			In: "history.History.Discarded", Old: "h.ancestry(m).without(logs)", New: "logs"},
		{Name: "version links of the common log are enough",
			In: "history.seqBeforeCommon", Old: "a.sections[min(i+1, len(a.sections)-1)]", New: "a.sections[i]"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, ruleMutants)
}
