package plan

import (
	"strings"
	"testing"
	"time"

	"mars/cluster/model/failover"
)

// stopChanges extends the words of TestRecordDecide.
var stopChanges = map[string]func(*RecordFacts){
	"log-ends-here":    func(f *RecordFacts) { f.Stop.End = at("a", 100) },
	"log-ends-later":   func(f *RecordFacts) { f.Stop.End = at("a", 200) },
	"shuts-down":       func(f *RecordFacts) { f.Stop.ShutsDown = true },
	"closing-10s":      func(f *RecordFacts) { f.Stop.Closing = 10 * time.Second },
	"closing-30s":      func(f *RecordFacts) { f.Stop.Closing = 30 * time.Second },
	"peer-has-the-end": func(f *RecordFacts) { f.Members[0].Has = f.Stop.End },
	"peer-unsent":      func(f *RecordFacts) { f.Members[0].Unsent = true },
	"ends-here":        func(f *RecordFacts) { f.Members[0].End = at("a", 100) },
	"ends-later":       func(f *RecordFacts) { f.Members[0].End = at("a", 200) },
	"peer-stays-away": func(f *RecordFacts) {
		f.Members[0].Unheard, f.Members[0].Stopped = failover.RebootGrace, failover.RebootGrace
	},
	"peer-reconnected": func(f *RecordFacts) { f.Members[0].Reconnected = true },
	"peer-lags-20s":    func(f *RecordFacts) { f.Members[0].Lag = 20 * time.Second },
	"synced-late":      func(f *RecordFacts) { f.Members[0].WriteLag = 10 * time.Second },
	"rests-here":       func(f *RecordFacts) { f.RestingEnd = at("a", 100) },
	"rests-later":      func(f *RecordFacts) { f.RestingEnd = at("a", 200) },
	"old-answer":       func(f *RecordFacts) { f.Calls.AnswerAge = time.Minute },
}

func decideIn(node, situation string) RecordPlan {
	f := healthy(node)
	for word := range strings.FieldsSeq(situation) {
		change := stopChanges[word]
		if change == nil {
			change = changes[word]
		}
		change(f)
	}
	return DecideRecord(f)
}

func TestStoppingHolderSendsItsLog(t *testing.T) {
	for situation, want := range map[string]bool{
		"shuts-down":                                 false,
		"shuts-down log-ends-here":                   false,
		"shuts-down log-ends-later":                  true,
		"shuts-down log-ends-later closing-10s":      true,
		"shuts-down log-ends-later closing-30s":      false,
		"shuts-down log-ends-later peer-has-the-end": false,
		"shuts-down log-ends-later peer-unfit":       false,
		"shuts-down log-ends-later peer-silent-3s":   true,
		"shuts-down log-ends-later no-standbys":      true,
		"log-ends-later":                             true,
		"log-ends-later closing-10s":                 false,
		"log-ends-later no-standbys":                 false,
	} {
		if got := decideIn("a", "demoted "+situation).SendsLog; got != want {
			t.Errorf("%s: it sends its log: %t, want %t", situation, got, want)
		}
	}
}

func TestStandbyWaitsForAReturn(t *testing.T) {
	for situation, want := range map[string]bool{
		"peer-silent-5s peer-unsent ends-here":          true,
		"peer-silent-1m peer-unsent ends-later":         false,
		"peer-silent-1m peer-unsent":                    false,
		"peer-disk-fails peer-unsent ends-later":        false,
		"peer-silent-5s peer-unsent ends-later ordered": true,
		"peer-stays-away peer-unsent ends-later":        true,
		"peer-silent-5s peer-reconnected":               false,
		"peer-stays-away peer-reconnected":              true,
		"peer-disk-fails peer-reconnected":              true,
	} {
		if got := decideIn("b", situation).Next != nil; got != want {
			t.Errorf("%s: it claims: %t, want %t", situation, got, want)
		}
	}
}

func TestHolderAsksBeforeAChange(t *testing.T) {
	for situation, want := range map[string]bool{
		"peer-unfit":     false,
		"peer-silent-3s": true,
		"no-standbys peer-candidate peer-caught-up": true,
	} {
		if p := decideIn("a", "old-answer "+situation); p.Asks != want || (p.Next == nil) != want {
			t.Errorf("%s: the plan is %+v, want a question first: %t", situation, p, want)
		}
	}
}

func TestHolderWithoutDiskEnrolsOnlyWithoutLoss(t *testing.T) {
	for situation, want := range map[string]bool{
		"failed rests-here":            true,
		"failed rests-later":           false,
		"failed":                       false,
		"rests-here":                   false,
		"failed rests-here peer-unfit": false,
		"failed rests-here bypasses":   false,
		"failed rests-here forgets":    false,
	} {
		p := decideIn("a", "set-async applied two-members no-standbys witness-off demoted disk-fails "+situation)
		if got := p.Next != nil; got != want {
			t.Errorf("%s: the member is enrolled: %t, want %t", situation, got, want)
		}
	}
}

func TestLagCountsOnlyForAnApplication(t *testing.T) {
	for situation, want := range map[string]bool{
		"peer-lags-20s":                        true,
		"peer-lags-20s demoted log-ends-later": false,
		"peer-lags":                            false,
		"peer-lags synced-late":                true,
		"synced-late":                          false,
	} {
		if got := decideIn("a", "set-async applied "+situation).Next != nil; got != want {
			t.Errorf("%s: the standby is dropped: %t, want %t", situation, got, want)
		}
	}
}
