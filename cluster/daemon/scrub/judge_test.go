package scrub

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// letters returns the members of a table: each letter is one.
func letters(s string) []string { return strings.Split(s, "") }

// chunk returns the difference in chunk number i.
func chunk(i int64, good, unreadable string) Difference {
	return Difference{Range: extent.Range{Off: 100 * i, Len: 100}, Good: letters(good), Unreadable: letters(unreadable)}
}

func TestJudge(t *testing.T) {
	type diffs = []Difference
	// earlier is the verdict of an earlier run, first that of the first phase of this one.
	earlier := func(kind schema.DefectKind) schema.VerifyVerdict {
		return schema.VerifyVerdict{Order: 1, Outcome: schema.CopyDifferent, Equal: 2, Defect: schema.Defect{Kind: kind, Bytes: 100}}
	}
	first := func(outcome schema.VerifyOutcome) schema.VerifyVerdict {
		v := schema.VerifyVerdict{Order: 10, Outcome: outcome}
		if outcome == schema.CopyDifferent {
			v.Defect = earlier(schema.DefectOdd).Defect
		}
		return v
	}
	unverified := chunk(1, "", "")
	unverified.Most = letters("ac")
	odd, tie := earlier(schema.DefectOdd), earlier(schema.DefectTie)
	found := verdicts{"a": first(schema.CopyEqual), "b": first(schema.CopyDifferent), "c": first(schema.CopySkipped)}
	for name, c := range map[string]struct {
		recheck         bool
		present, absent string
		diffs           diffs
		before          verdicts
		want            string // outcome, proof, defect and reason of each changed verdict
	}{
		"equal":              {false, "ab", "", nil, nil, "a equal 20; b equal 20"},
		"odd one":            {false, "abc", "", diffs{chunk(1, "bc", "")}, nil, "a different 0 odd; b equal 20; c equal 20"},
		"outnumbered":        {false, "abc", "", diffs{unverified}, nil, "a equal 20; b different 0 outnumbered; c equal 20"},
		"two odd ones":       {false, "abc", "", diffs{chunk(1, "bc", ""), chunk(5, "ac", "")}, nil, "a different 0 odd; b different 0 odd; c equal 20"},
		"tie":                {false, "ab", "", diffs{chunk(1, "", "")}, nil, "a different 0 tie; b different 0 tie"},
		"unreadable":         {false, "abc", "", diffs{chunk(1, "ac", "b"), chunk(2, "ac", "")}, nil, "a equal 20; b different 0 unreadable; c equal 20"},
		"one can read":       {false, "ab", "", diffs{chunk(1, "a", "b")}, nil, "a unproven 0 alone; b different 0 unreadable"},
		"alone":              {false, "a", "b", nil, verdicts{"a": tie, "b": tie}, "a unproven 2 tie alone; b skipped 2 tie paused"},
		"defect is gone":     {false, "abc", "", nil, verdicts{"b": odd}, "a equal 20; b equal 20; c equal 20"},
		"defect is absent":   {false, "ac", "b", nil, verdicts{"b": odd}, "a equal 20; b skipped 2 odd paused; c equal 20"},
		"tie is decided":     {false, "ac", "b", nil, verdicts{"a": tie, "b": tie}, "a equal 20; b skipped 2 odd paused; c equal 20"},
		"majority is away":   {false, "ab", "c", nil, verdicts{"a": odd, "b": odd}, "a unproven 2 odd alone; b unproven 2 odd alone; c skipped 0 paused"},
		"majority has left":  {false, "ab", "", nil, verdicts{"a": odd, "b": odd}, "a unproven 2 odd alone; b unproven 2 odd alone"},
		"other side is away": {false, "ac", "b", nil, verdicts{"a": tie, "b": tie, "c": tie}, "a unproven 2 tie alone; b skipped 2 tie paused; c unproven 2 tie alone"},

		"repaired":          {true, "abc", "", nil, found, "a equal 0; b repaired 20"},
		"still differs":     {true, "abc", "", diffs{chunk(1, "ac", "")}, found, "a equal 0; b different 0 odd not-repaired"},
		"absent at recheck": {true, "ac", "b", nil, found, "a equal 0; b different 0 odd paused"},
		"alone at recheck":  {true, "b", "ac", nil, found, ""},
		"verdict is older":  {true, "ab", "", nil, verdicts{"b": odd}, ""},
	} {
		run := running().Run
		if c.recheck {
			run.Phase, run.Mark = schema.PhaseRecheck, 30
		}
		var members census
		for _, m := range letters(c.present) {
			members.participants = append(members.participants, participant{name: m})
		}
		for _, m := range letters(c.absent) {
			members.absent = append(members.absent, absentee{name: m, reason: schema.ReasonPaused})
		}
		var lines []string
		after := judge(run, members, slices.Values(c.diffs), c.before)
		for _, m := range slices.Sorted(maps.Keys(after)) {
			lines = append(lines, compact(m, after[m].Outcome, after[m].Equal, after[m].Defect.Kind, after[m].Reason))
		}
		if got := strings.Join(lines, "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A defect counts all ranges, joins adjacent ones, and lists the first. The recheck covers all of them.
func TestManyRanges(t *testing.T) {
	diffs := []Difference{chunk(0, "bc", "a"), chunk(1, "bc", "")}
	for i := int64(2); i < 100; i++ {
		diffs = append(diffs, chunk(i*i, "bc", ""))
	}
	d, _ := defectOf("a", letters("abc"), slices.Values(diffs), 20)
	if d.Bytes != 10000 || d.Unreadable != 100 || d.Count != 99 || len(d.Spans) != schema.MaxDefectSpans || d.Spans[:2].String() != "0+200 400+100" {
		t.Errorf("got %+v", d)
	}
	parts := cover(slices.Values(diffs))
	if len(parts) != schema.MaxSpans || parts[:1].String() != "0+640100" || parts[1:2].String() != "656100+100" {
		t.Errorf("the parts are %v", parts)
	}
	if got := amountBefore(nil, parts, 656150); got != 640150 {
		t.Errorf("%d bytes before an offset in the second part", got)
	}
	for _, d := range diffs {
		if !slices.ContainsFunc(parts, func(p extent.Range) bool { return p.Off <= d.Off && d.Off+d.Len <= p.Off+p.Len }) {
			t.Errorf("%v is not covered", d.Range)
		}
	}
}

func TestSources(t *testing.T) {
	const repair, force = schema.VerifyRepair, schema.VerifyForce
	for name, c := range map[string]struct {
		mode                      schema.VerifyMode
		primary                   string // a was primary at the request
		members, good, unreadable string
		want                      string
	}{
		"primary in the majority":  {repair, "a", "abc", "ac", "", "ac"},
		"odd primary":              {repair, "a", "abc", "bc", "", "bc"},
		"odd primary, forced":      {force, "a", "abc", "bc", "", "a"},
		"unreadable, forced":       {force, "a", "abc", "bc", "a", "bc"},
		"tie":                      {repair, "a", "ab", "", "", ""},
		"forced tie":               {force, "a", "ab", "", "", "a"},
		"tie after a handover":     {repair, "b", "ab", "", "", ""},
		"forced after a handover":  {force, "b", "abc", "bc", "", "a"},
		"majority, new primary":    {repair, "c", "abc", "bc", "", "cb"},
		"forced host is absent":    {force, "b", "bcd", "cd", "", ""},
		"tie without the primary":  {repair, "a", "abc", "", "a", ""},
		"no member can read":       {force, "a", "ab", "", "ab", ""},
		"only the secondary reads": {repair, "a", "ab", "b", "a", "b"},
	} {
		got := sources(schema.VerifyOrder{Mode: c.mode, Host: "a"}, c.primary, letters(c.members), chunk(0, c.good, c.unreadable))
		if strings.Join(got, "") != c.want {
			t.Errorf("%s: got %v, want %q", name, got, c.want)
		}
	}
}

// A copy that is wrong in one range keeps its vote in another range, in which it was part of a tie.
func TestVoteInFormerTie(t *testing.T) {
	wrong, tie := chunk(0, "a", ""), chunk(5, "", "")
	c := census{participants: []participant{{name: "a"}, {name: "b"}}}
	before := judge(running().Run, c, slices.Values([]Difference{wrong, tie}), nil)
	vote := votesOf("b", c.names(), before, false)
	if vote(wrong.Range) != SuspectVote || vote(tie.Range) != SharedVote {
		t.Errorf("the votes are %v where b is wrong, and %v in the tie", vote(wrong.Range), vote(tie.Range))
	}
}

// A repair of many scattered ranges writes only those, each from its own majority. The logs are asked for each tie once.
func TestRepairOfManyRanges(t *testing.T) {
	const count, length = 3 * 4096, 4 << 20
	var diffs []Difference
	var ties []extent.Range
	for i := range int64(count) {
		d := Difference{Range: extent.Range{Off: i << 30, Len: length}, Good: letters([]string{"ab", "bc", ""}[i%3])}
		diffs = append(diffs, d)
		if len(d.Good) == 0 {
			ties = append(ties, d.Range)
		}
	}
	c := census{participants: []participant{{name: "a"}, {name: "b"}, {name: "c"}}}
	pieces := planRepair(schema.VerifyOrder{Mode: schema.VerifyRepair, Host: "a"}, "a", nil, c, slices.Values(diffs))
	if !slices.EqualFunc(slices.Collect(pieces), diffs, func(p piece, d Difference) bool {
		return p.Range == d.Range && slices.Equal(p.from, d.Good) && p.contested == (len(d.Good) == 0)
	}) {
		t.Error("the pieces are not the differences")
	}
	groups := slices.Collect(contested(pieces))
	if !slices.EqualFunc(groups, slices.Collect(slices.Chunk(ties, logfile.MaxLastWrite/length)), slices.Equal) {
		t.Errorf("the %d groups are not the ties", len(groups))
	}
}
