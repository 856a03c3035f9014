package plan

import (
	"slices"
	"testing"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

func TestAutomaticFailover(t *testing.T) {
	type takeover = FailoverFacts
	has := func(facts takeover) func(*Facts) {
		return func(f *Facts) { f.Failover = &facts }
	}
	const afterAllLinks = symlinktree.Stamp(1 << 62)
	event := schema.Takeover{Term: 2, From: "a", To: "b", At: afterAllLinks}
	heldByA := schema.RoleRecord{Holder: "a", Phase: schema.RoleHeld, Term: 1}
	held := schema.RoleRecord{Holder: "b", Phase: schema.RoleHeld, Term: 2, Standbys: []schema.Standby{{Node: "a"}, {Node: "c"}}}
	claimed := schema.RoleRecord{Holder: "b", Phase: schema.RoleClaimed, Term: 2, Former: "a", Takeovers: []schema.Takeover{event}}
	flapping := claimed
	flapping.Takeovers = slices.Repeat(claimed.Takeovers, failover.FlapCount)
	overruling := func(r schema.RoleRecord) schema.RoleRecord {
		r.Designation = afterAllLinks
		return r
	}
	permitted := has(takeover{Record: claimed, FailoverWritten: true, MayPromote: true})
	diskFails := all(leading, has(takeover{Record: held, DiskFailed: true}))
	unheard := func(f *Facts) {
		f.Heard = false
		f.Unheard = "c"
	}
	noSpace := func(f *Facts) {
		f.Space.Allowed = true
		f.Space.Emergency = true
	}
	designated := map[string]string{"primary": "b"} // the links of a still show it as primary
	released := with(designated, "actual-a/is-primary", "0")
	switchedOn := leadingTree("defaults/auto-failover", `{"switch":"on"}`)
	// standby returns the facts of b as the standby of a, which has been unreachable for a time.
	standby := func(silence time.Duration, changes ...func(*RecordFacts)) func(*Facts) {
		end := logfile.Position{Log: logfile.Name{Seq: 1, Host: "a"}, Offset: 100}
		choice := &RecordFacts{Node: "b", Record: heldByA, Confirmed: end, QuorumAge: time.Hour,
			RecordTreeState: RecordTreeState{Primary: "a", Settings: schema.FailoverSettings{Switch: schema.FailoverOn}},
			RecordReplica:   RecordReplica{Replayed: end},
			Members:         []RecordMember{{Standby: schema.Standby{Node: "a"}, Unheard: silence}}}
		choice.Record.Standbys = []schema.Standby{{Node: "b"}}
		choice.Record.Limits.After = failover.DefaultAfter
		for _, change := range changes {
			change(choice)
		}
		return has(takeover{Record: choice.Record, Choice: choice})
	}
	oldAnswer := func(f *RecordFacts) { f.Calls.AnswerAge = time.Hour }
	replayLags := func(f *RecordFacts) { f.Replayed.Offset = 50 }
	undecided := func(f *RecordFacts) { f.Calls.Undecided = true }
	handedOver := func(f *RecordFacts) {
		f.Record.Phase = schema.RoleReleased
		f.Primary = "b"
	}
	runRows(t, []row{
		// The steps of one automatic failover.
		{"standby", nil, standby(time.Second), "update record"},
		{"the primary is silent", nil, standby(failover.DefaultAfter, oldAnswer), "update record: ask the voters"},
		{"the voters have answered", nil, standby(failover.DefaultAfter, replayLags), "update record: stop confirming"},
		{"claim", nil, standby(failover.DefaultAfter), "update record: claimed by b in term 2, standbys []"},
		{"the claim is undecided", nil, standby(failover.DefaultAfter, undecided), "update record: stop confirming"},
		{"claimed", nil, has(takeover{Record: overruling(claimed)}), "update record; take over from a pause=false; stop-fetch"},
		{"replay stops", designated, has(takeover{Record: claimed, FailoverWritten: true}), "update record; stop-fetch; replay false"},
		{"the old lease runs", designated, all(idle, has(takeover{Record: claimed, FailoverWritten: true})),
			"update record to promote; say:inf-primary"},
		{"permitted", designated, all(idle, permitted), "update record to promote; start logging log-000000002-b"},
		{"serving", leadingTree(), all(leading, has(takeover{Record: held})), "update record"},
		{"the old primary is deposed", leadingTree(), all(leading, has(takeover{Record: heldByA}), func(f *Facts) { f.Deposed = true }),
			"update record; demote"},

		{"a takeover waits for no member", designated, all(idle, permitted, unheard),
			"update record to promote; start logging log-000000002-b"},
		{"another holder does", released, all(idle, has(takeover{Record: held, MayPromote: true}), unheard), "update record; say:inf-primary"},
		{"during a transition", designated, all(idle, permitted, inTransition), "update record"},
		{"links before the promotion", designated, all(idle, has(takeover{Record: claimed, MayPromote: true})),
			"update record to promote; take over from a pause=false; say:inf-primary"},
		{"designated without the record", released, all(idle, has(takeover{Record: heldByA})), "update record to promote; say:inf-primary"},
		{"the claim of a handover", released, all(idle, standby(0, handedOver)),
			"update record to promote: held by b in term 2, standbys []; say:inf-primary"},
		{"too many takeovers", nil, has(takeover{Record: overruling(flapping)}), "update record; take over from a pause=true; stop-fetch"},
		{"overruled designation", nil, has(takeover{Record: overruling(held)}), "update record; designate holder"},

		{"a gap waits for the standbys", designated, all(idle, permitted, func(f *Facts) { f.Tainted = true }),
			"update record to promote without standbys"},
		{"emergency mode waits for them", leadingTree(), all(leading, noSpace, has(takeover{Record: held})),
			"update record without standbys; say:" + ReasonEmergency},
		{"emergency mode", leadingTree(), all(leading, noSpace, has(takeover{Record: held, Alone: true})),
			"update record without standbys; say:" + ReasonEmergency + "; bypass log, next log-000000013-b"},

		{"failed disk", switchedOn, diskFails, "update record; order handover to a"},
		{"failed disk, drained standby", with(switchedOn, "../"+schema.Drained.Of("a").Path, "1"), diskFails, "update record; order handover to c"},
		{"failed disk, switched off", leadingTree(), diskFails, "update record"},
	})
}
