package notifier

import (
	"maps"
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
	for _, merged := range []schema.Ledger{mergeMessages(common, ofA), mergeMessages(ofA, common)} {
		if !reflect.DeepEqual(merged, ofA) {
			t.Errorf("the later version does not win: %+v", merged)
		}
	}

	ofB := successor(common, "b")
	ofB.Open["down a"] = schema.ToldProblem{Host: "a"}
	ofB.Failovers["b"] = schema.ToldFailover{ID: "1", Time: 1}
	both := mergeMessages(ofA, ofB)
	if !reflect.DeepEqual(both, mergeMessages(ofB, ofA)) || hasNews(ofA, both) || hasNews(ofB, both) {
		t.Errorf("the sides of a partition do not agree: %+v", both)
	}
	if both.Open["down a"].Host != "a" || both.Open["down b"].Host != "b" || both.Failovers["b"].ID != "1" {
		t.Errorf("a side is forgotten: %+v", both)
	}
}

func TestSender(t *testing.T) {
	a, b, c := candidate{Node: "a"}, candidate{Node: "b"}, candidate{Node: "c"}
	failingA, failingB := candidate{Node: "a", Failing: true}, candidate{Node: "b", Failing: true}
	backupA := candidate{Node: "a", Backup: true}
	for name, tt := range map[string]struct {
		candidates []candidate
		last, want string
	}{
		"the first name":           {[]candidate{c, a, b}, "", "a"},
		"the last sender stays":    {[]candidate{a, b}, "b", "b"},
		"it is unreachable":        {[]candidate{c, b}, "a", "b"},
		"it cannot deliver":        {[]candidate{failingA, c}, "a", "c"},
		"nobody can deliver":       {[]candidate{failingA, failingB}, "b", "b"},
		"a backup node yields":     {[]candidate{backupA, failingB}, "a", "b"},
		"a backup node is cut off": {[]candidate{backupA}, "b", "a"},
	} {
		if got := chooseSender(tt.candidates, tt.last); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

func TestRefusedFailoverIsNewsAgain(t *testing.T) {
	before := schema.Ledger{Failovers: map[string]schema.ToldFailover{"b": {ID: "1"}}}
	after := schema.Ledger{Failovers: map[string]schema.ToldFailover{"b": {ID: "2"}, "c": {ID: "3"}}}
	if got := withoutRefused(after, before, after).Failovers; !maps.Equal(got, before.Failovers) {
		t.Errorf("these failovers count as announced: %v", got)
	}
}
