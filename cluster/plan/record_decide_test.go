package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

func at(host string, offset int64) logfile.Position {
	return logfile.Position{Log: logfile.Name{Seq: 1, Host: host}, Offset: offset}
}

func standby(node string) schema.Standby { return schema.Standby{Node: node, Instance: 1} }

// healthy returns the facts of a node in mode sync 1: a holds the role, b is its standby, and c is a further member.
func healthy(node string) *RecordFacts {
	limits := schema.RoleLimits{Sync: 1, After: 5 * time.Second}
	f := &RecordFacts{Node: node, Confirmed: at("a", 100), QuorumAge: time.Hour,
		Record: schema.RoleRecord{Holder: "a", Standbys: []schema.Standby{standby("b")}, Phase: schema.RoleHeld, Term: 1,
			Limits: limits, Designation: 10, Settings: 10},
		RecordTreeState: RecordTreeState{Now: 50, Settings: schema.FailoverSettings{Switch: schema.FailoverOn}, SettingsStamp: 10, Limits: limits,
			Primary: "a", Designation: 10},
		RecordReplica: RecordReplica{Instance: 1, Replayed: at("a", 100), Logging: node == "a", MayServe: node == "a", Remembers: true}}
	for _, m := range []string{"a", "b", "c"} {
		if m != node {
			f.Members = append(f.Members, RecordMember{Standby: standby(m), Has: at("a", 100), Reported: true})
		}
	}
	return f
}

// changes are the words of which TestRecordDecide composes its situations. "peer" is the first other member.
var changes = map[string]func(*RecordFacts){
	"peer-silent-3s":   func(f *RecordFacts) { f.Members[0].Silence, f.Members[0].Unheard = 3*time.Second, 3*time.Second },
	"peer-silent-5s":   func(f *RecordFacts) { f.Members[0].Unheard = 5 * time.Second },
	"peer-silent-1m":   func(f *RecordFacts) { f.Members[0].Unheard = time.Minute },
	"peer-restarts":    func(f *RecordFacts) { f.Members[0].Restarts = true },
	"peer-lags":        func(f *RecordFacts) { f.Members[0].Lag = 3 * time.Second },
	"peer-unfit":       func(f *RecordFacts) { f.Members[0].Unfit = "its disk is closed" },
	"peer-reopened":    func(f *RecordFacts) { f.Members[0].Instance = 3 },
	"peer-disk-fails":  func(f *RecordFacts) { f.Members[0].Failure = schema.CauseDisk },
	"peer-held-off":    func(f *RecordFacts) { f.Members[0].HeldOff = true },
	"peer-caught-up":   func(f *RecordFacts) { f.Members[0].CaughtUp = true },
	"peer-candidate":   func(f *RecordFacts) { f.Candidates = []schema.Standby{f.Members[0].Standby} },
	"peer-at-rest":     func(f *RecordFacts) { f.Members[0].Standstill = 3 * time.Second },
	"peer-away-3s":     func(f *RecordFacts) { f.Members[0].Away = 3 * time.Second },
	"peer-lags-1m":     func(f *RecordFacts) { f.Members[0].Lag = time.Minute },
	"two-members":      func(f *RecordFacts) { f.Members = f.Members[:1] },
	"drop-after-3s":    func(f *RecordFacts) { f.Settings.DropAfter = 3 * time.Second },
	"set-after":        func(f *RecordFacts) { f.Limits.After = time.Minute },
	"witness-off":      func(f *RecordFacts) { f.MajoritySilence = 4 * time.Second },
	"disk-fails":       func(f *RecordFacts) { f.DiskFails = true },
	"peer-at-rest-1m":  func(f *RecordFacts) { f.Members[0].Standstill = time.Minute },
	"peer-changes-log": func(f *RecordFacts) { f.Members[0].ChangesLog = true },
	"c-ready": func(f *RecordFacts) {
		f.Candidates = []schema.Standby{standby("c")}
		f.Members[1].CaughtUp = true
	},
	"c-has-more": func(f *RecordFacts) {
		f.Members[1].Has.Offset, f.Record.Standbys = 200, append(f.Record.Standbys, standby("c"))
	},
	"for-5s":      func(f *RecordFacts) { f.Members[0].Failing = 5 * time.Second },
	"b-degraded":  func(f *RecordFacts) { f.Ranks = map[string]member.Rank{"b": 1} },
	"c-has-less":  func(f *RecordFacts) { f.Members[1].Has = at("a", 50) },
	"b-drained":   func(f *RecordFacts) { f.Drained, f.Ranks = []string{"b"}, map[string]member.Rank{"b": 1} },
	"c-drained":   func(f *RecordFacts) { f.Drained = append(f.Drained, "c") },
	"c-standby":   func(f *RecordFacts) { f.Record.Standbys = append(f.Record.Standbys, standby("c")) },
	"no-standbys": func(f *RecordFacts) { f.Record.Standbys = nil },
	"no-record":   func(f *RecordFacts) { f.Record = schema.RoleRecord{} },
	"record-off":  func(f *RecordFacts) { f.Record.Phase, f.Record.Standbys = schema.RoleOff, nil },
	"released": func(f *RecordFacts) {
		f.Record.Phase, f.Record.Standbys, f.Record.End = schema.RoleReleased, nil, at("a", 100).String()
	},
	"claimed":          func(f *RecordFacts) { f.Record.Phase, f.Record.Standbys = schema.RoleClaimed, nil },
	"by-force":         func(f *RecordFacts) { f.Record.Forced = true },
	"after-b":          func(f *RecordFacts) { f.Record.Former = "b" },
	"in-log-of-c":      func(f *RecordFacts) { f.Replayed = at("c", 100) },
	"for-its-disk":     func(f *RecordFacts) { f.HolderDiskFails = true },
	"waited":           func(f *RecordFacts) { f.Waited = true },
	"set-async":        func(f *RecordFacts) { f.Limits.Sync, f.Limits.MaxLoss = 0, 10*time.Second },
	"no-bound":         func(f *RecordFacts) { f.Limits.Sync = 0 },
	"applied":          func(f *RecordFacts) { f.Record.Limits = f.Limits },
	"set-off":          func(f *RecordFacts) { f.Settings.Switch, f.SettingsStamp = schema.FailoverOff, 20 },
	"set-pause":        func(f *RecordFacts) { f.Settings.Switch, f.SettingsStamp = schema.FailoverPause, 20 },
	"to-c":             func(f *RecordFacts) { f.Settings.To = []string{"c"} },
	"old-settings":     func(f *RecordFacts) { f.SettingsStamp = 5 },
	"old-designation":  func(f *RecordFacts) { f.Designation = 5 },
	"designate-b":      func(f *RecordFacts) { f.Primary, f.Designation = "b", 20 },
	"designate-none":   func(f *RecordFacts) { f.Primary, f.Designation = symlinktree.NoHost, 20 },
	"target-diverged":  func(f *RecordFacts) { f.OtherBranch = true },
	"diverged":         func(f *RecordFacts) { f.Replayed = at(f.Node, 500) },
	"demoted":          func(f *RecordFacts) { f.Logging, f.MayServe = false, false },
	"promotes":         func(f *RecordFacts) { f.Promotes = true },
	"bypasses":         func(f *RecordFacts) { f.NeedsAlone = true },
	"forgets":          func(f *RecordFacts) { f.Remembers = false },
	"failed":           func(f *RecordFacts) { f.Failed = true },
	"unfit":            func(f *RecordFacts) { f.Unfit = "it is not consistent" },
	"reopened":         func(f *RecordFacts) { f.Instance = 3 },
	"replay-behind":    func(f *RecordFacts) { f.Replayed.Offset = 50 },
	"torn":             func(f *RecordFacts) { f.Torn = 100 },
	"quorum-just-back": func(f *RecordFacts) { f.QuorumAge = time.Second },
	"ordered":          func(f *RecordFacts) { f.ClaimStamp = 30 },
	"forced":           func(f *RecordFacts) { f.ClaimStamp, f.Claim.Force = 30, true },
	"order-used":       func(f *RecordFacts) { f.Record.Claim = 30 },
}

func describeRecordPlan(f *RecordFacts, p RecordPlan) string {
	var words []string
	if r := p.Next; r != nil {
		words = append(words, fmt.Sprintf("%s %s %d %v", r.Phase, r.Holder, r.Term, failover.StandbyNames(r.Standbys)))
		if event, ok := failover.AutomaticOf(*r); ok {
			words = append(words, string(event.Cause))
		}
		if r.Forced {
			words = append(words, "forced")
		}
		if r.Designation > f.Designation {
			words = append(words, "designates")
		}
	} else if p.Claims {
		words = append(words, "stops confirming")
	}
	for _, c := range p.Candidates {
		words = append(words, "awaits "+c.Node)
	}
	return strings.Join(words, ", ")
}

// factsOf returns the facts of a node after the changes that the words of a situation name.
func factsOf(node, situation string) *RecordFacts {
	f := healthy(node)
	for word := range strings.FieldsSeq(situation) {
		changes[word](f)
	}
	return f
}

func TestRecordDecide(t *testing.T) {
	const failover = "claimed b 2 [], silent, designates"
	for _, c := range []struct{ node, situation, want string }{
		{"a", "", ""},
		{"a", "peer-silent-3s", "held a 1 [], awaits c"},
		{"a", "peer-silent-3s drop-after-3s", ""},
		{"a", "two-members peer-lags", ""},
		{"a", "peer-lags", "awaits c"},
		{"a", "peer-lags c-ready", "held a 1 [c], awaits c"},
		{"a", "c-ready", ""},
		{"a", "no-standbys", "awaits b"},
		{"a", "no-standbys b-degraded", "awaits c"},
		{"a", "two-members peer-lags peer-at-rest peer-changes-log", ""},
		{"a", "two-members peer-lags peer-at-rest-1m peer-changes-log", "held a 1 []"},
		{"a", "peer-at-rest", ""},
		{"a", "peer-lags peer-at-rest", "held a 1 [], awaits c"},
		{"a", "peer-lags peer-at-rest drop-after-3s", ""},
		{"a", "peer-lags peer-at-rest failed", ""},
		{"a", "two-members no-standbys peer-lags peer-candidate", "awaits b"},
		{"a", "two-members no-standbys peer-lags", ""},
		{"a", "two-members peer-unfit", "held a 1 [], awaits b"},
		{"a", "two-members peer-unfit peer-away-3s", "held a 1 []"},
		{"a", "two-members peer-unfit no-standbys", ""},
		{"a", "two-members peer-unfit no-standbys peer-candidate peer-caught-up", "awaits b"},
		{"a", "two-members peer-unfit set-async applied", "held a 1 []"},
		{"a", "two-members peer-reopened peer-lags", "held a 1 [], awaits b"},
		{"a", "set-after peer-lags", "held a 1 [], awaits b"},
		{"a", "witness-off", ""},
		{"a", "witness-off set-async applied", "held a 1 []"},
		{"a", "witness-off set-async applied no-standbys", ""},
		{"a", "witness-off set-async applied no-standbys disk-fails", "awaits b, awaits c"},
		{"a", "witness-off set-async applied no-standbys failed", "awaits b, awaits c"},
		{"a", "peer-unfit", "held a 1 [], awaits c"},
		{"a", "peer-reopened", "held a 1 [], awaits b"},
		{"a", "to-c", "held a 1 [], awaits c"},
		{"a", "bypasses", "held a 1 []"},
		{"a", "demoted", ""},
		{"a", "no-standbys peer-caught-up", "awaits b"},
		{"a", "no-standbys peer-held-off", "awaits c"},
		{"a", "no-standbys peer-candidate", "awaits b"},
		{"a", "no-standbys peer-candidate peer-caught-up", "held a 1 [b], awaits b"},
		{"a", "no-standbys peer-candidate peer-caught-up forgets", "awaits b"},
		{"a", "claimed by-force waited demoted designate-b in-log-of-c", "released a 1 []"},
		{"a", "claimed by-force waited demoted designate-b", "held a 1 []"},
		{"b", "released after-b designate-b promotes diverged", "held b 2 []"},
		{"a", "set-async", "held a 1 []"},
		{"a", "set-async applied peer-lags", "awaits c"},
		{"a", "no-bound applied no-standbys", ""},
		{"a", "set-pause", "held a 1 [b]"},
		{"a", "set-off", "off a 1 []"},
		{"a", "set-off old-settings", ""},
		{"a", "no-record", "held a 1 []"},
		{"a", "record-off", ""},
		{"a", "designate-b", ""},
		{"a", "designate-b demoted", "released a 1 []"},
		{"a", "designate-b demoted old-designation", ""},
		{"a", "designate-b target-diverged", "held a 1 [b], designates"},
		{"a", "designate-b demoted released", ""},
		{"a", "designate-b demoted released peer-silent-5s", "held a 2 [], designates"},
		{"a", "claimed designate-b demoted", ""},
		{"a", "claimed waited", "held a 1 []"},

		{"b", "no-record", ""},
		{"b", "peer-silent-3s", ""},
		{"b", "peer-silent-5s", failover},
		{"c", "peer-silent-1m", ""},
		{"b", "peer-silent-5s peer-restarts", ""},
		{"b", "peer-silent-1m peer-restarts", failover},
		{"b", "peer-silent-5s c-has-more", ""},
		{"b", "peer-silent-5s b-drained", failover},
		{"b", "peer-silent-5s b-drained c-standby", ""},
		{"b", "peer-silent-5s b-drained c-standby c-has-less", ""},
		{"b", "peer-silent-5s b-drained c-standby c-has-less c-drained", failover},
		{"b", "peer-silent-5s b-degraded c-standby", ""},
		{"b", "peer-silent-5s b-degraded c-standby c-has-less", failover},
		{"b", "peer-silent-5s b-degraded", failover},
		{"b", "peer-disk-fails b-drained c-standby", ""},
		{"b", "peer-disk-fails for-5s b-drained c-standby", "claimed b 2 [], disk, designates"},
		{"b", "peer-silent-1m b-drained c-standby", failover},
		{"b", "peer-silent-1m c-has-more", failover},
		{"b", "peer-silent-1m reopened", ""},
		{"b", "peer-silent-1m unfit", ""},
		{"b", "peer-silent-1m set-pause", ""},
		{"b", "peer-silent-1m old-settings", ""},
		{"b", "peer-silent-1m designate-none", ""},
		{"b", "peer-silent-1m quorum-just-back", ""},
		{"b", "peer-silent-1m replay-behind", "stops confirming"},
		{"b", "peer-silent-1m replay-behind torn", failover},
		{"b", "peer-disk-fails", "claimed b 2 [], disk, designates"},
		{"b", "designate-b promotes", ""},
		{"b", "designate-b promotes peer-silent-5s peer-restarts", "claimed b 2 []"},
		{"b", "designate-b released", ""},
		{"b", "designate-b released promotes", "held b 2 []"},
		{"b", "designate-b released promotes diverged", ""},
		{"b", "designate-b released promotes old-designation", ""},
		{"b", "designate-b released promotes replay-behind", ""},
		{"b", "released ordered replay-behind", ""},
		{"b", "released forced replay-behind", "held b 2 []"},
		{"b", "designate-b released for-its-disk promotes", "held b 2 [], disk"},
		{"b", "ordered", "claimed b 2 []"},
		{"c", "ordered", ""},
		{"c", "forced", "claimed c 2 [], forced"},
		{"c", "forced order-used", ""},
	} {
		f := factsOf(c.node, c.situation)
		if got := describeRecordPlan(f, DecideRecord(f)); got != c.want {
			t.Errorf("%s with %q: %q, want %q", c.node, c.situation, got, c.want)
		}
	}
}

// Only a member that has failed waits before its next enrolment.
func TestLagIsNoFailure(t *testing.T) {
	for situation, want := range map[string]bool{
		"peer-silent-3s":                 true,
		"peer-lags peer-at-rest":         true,
		"set-async applied peer-lags-1m": false,
		"set-async applied witness-off":  false,
	} {
		f := factsOf("a", situation)
		if p := DecideRecord(f); p.Excluded["b"] == "" || p.HasFailed("b") != want {
			t.Errorf("%s: the exclusion is %q, want one that is a failure: %v", situation, p.Excluded["b"], want)
		}
	}
}

// A holder that has no standby can always tell why it does not enrol a member.
func TestEachMissingStandbyHasReason(t *testing.T) {
	for situation, want := range map[string]string{
		"no-standbys peer-unfit":                            "its disk is closed",
		"no-standbys peer-candidate":                        "it has not confirmed the log from before its enrolment",
		"no-standbys peer-candidate peer-caught-up forgets": "the primary has not stored its role record",
		"no-standbys peer-candidate peer-caught-up":         "the voters have not stored a change of the role record",
		"claimed waited":                                    "the voters have not stored a change of the role record",
		"claimed demoted":                                   doesNotServe,
		"":                                                  "",
	} {
		f := factsOf("a", situation)
		p := DecideRecord(f)
		if got := p.Excluded["b"] + f.WhyEnrolmentWaits(&p, f.Members[0]); got != want {
			t.Errorf("%s: the reason is %q, want %q", situation, got, want)
		}
	}
}

// The record of a member can lack its own enrolment, so it asks the voters when the holder has failed.
func TestMemberAsksForItsEnrolment(t *testing.T) {
	for situation, want := range map[string]bool{"peer-silent-5s": true, "peer-silent-3s": false, "peer-silent-5s unfit": false} {
		f := factsOf("c", situation)
		if p := DecideRecord(f); p.Suspects != want || p.Next != nil || p.Claims {
			t.Errorf("%s: the plan is %+v, want no claim, and a question: %v", situation, p, want)
		}
	}
}
