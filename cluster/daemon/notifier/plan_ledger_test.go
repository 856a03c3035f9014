package notifier

import (
	"reflect"
	"testing"

	"mars/internal/format/schema"
)

func TestMerge(t *testing.T) {
	common := successor(schema.Ledger{}, "a")
	common.Open["old"] = schema.ToldProblem{}
	ofA := successor(common, "a")
	delete(ofA.Open, "old")
	ofA.Open["down b"] = schema.ToldProblem{Host: "b"}
	for _, merged := range []schema.Ledger{MergeMessages(common, ofA), MergeMessages(ofA, common)} {
		if !reflect.DeepEqual(merged, ofA) {
			t.Errorf("the later version does not win: %+v", merged)
		}
	}

	ofB := successor(common, "b")
	ofB.Open["down a"] = schema.ToldProblem{Host: "a"}
	ofB.Failovers["b"] = schema.ToldFailover{ID: "1", Time: 1}
	both := MergeMessages(ofA, ofB)
	if !reflect.DeepEqual(both, MergeMessages(ofB, ofA)) || HasNews(ofA, both) || HasNews(ofB, both) {
		t.Errorf("the sides of a partition do not agree: %+v", both)
	}
	if both.Open["down a"].Host != "a" || both.Open["down b"].Host != "b" || both.Failovers["b"].ID != "1" {
		t.Errorf("a side is forgotten: %+v", both)
	}
}

func TestSender(t *testing.T) {
	a, b, c := Candidate{Node: "a"}, Candidate{Node: "b"}, Candidate{Node: "c"}
	failingA, failingB := Candidate{Node: "a", Failing: true}, Candidate{Node: "b", Failing: true}
	backupA := Candidate{Node: "a", Backup: true}
	for name, tt := range map[string]struct {
		candidates []Candidate
		last, want string
	}{
		"the first name":           {[]Candidate{c, a, b}, "", "a"},
		"the last sender stays":    {[]Candidate{a, b}, "b", "b"},
		"it is unreachable":        {[]Candidate{c, b}, "a", "b"},
		"it cannot deliver":        {[]Candidate{failingA, c}, "a", "c"},
		"nobody can deliver":       {[]Candidate{failingA, failingB}, "b", "b"},
		"a backup node yields":     {[]Candidate{backupA, failingB}, "a", "b"},
		"a backup node is cut off": {[]Candidate{backupA}, "b", "a"},
	} {
		if got := ChooseSender(tt.candidates, tt.last); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}
