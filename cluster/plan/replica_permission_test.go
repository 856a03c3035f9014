package plan

import (
	"math/rand/v2"
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// randomMember returns the facts of b with a role record, in any role and with any faults.
func randomMember(rng *rand.Rand) Facts {
	oneIn := func(n int) bool { return rng.IntN(n) == 0 }
	recovered := func(f *Facts) { f.Recovered = true }
	emptyLog := func(f *Facts) {
		f.Ingested = 0
		f.Logs[1].Size = 0
	}
	roles := []func(*Facts){all(), detached, idle, own, all(own, recovered), all(own, emptyLog), damaged, leading}
	f := caughtUpFacts()
	roles[rng.IntN(len(roles))](&f)
	if f.Mode == ModeLogging {
		f.LogState = LogState(rng.IntN(int(LogLost) + 1))
		f.Exported = oneIn(2)
		f.OpenCount = rng.IntN(2)
	}
	f.Held = oneIn(3)
	f.HeldInUse = f.Held && !oneIn(4)
	f.Tainted = oneIn(3)
	f.Space.Allowed = !oneIn(4)
	f.Space.Emergency = f.Space.Allowed && oneIn(2)
	f.Deposed = oneIn(8)
	f.Closing = oneIn(8)
	f.Withheld = oneIn(8)
	if oneIn(8) {
		inTransition(&f)
	}
	if oneIn(8) {
		afterFailure(&f)
	}
	records := []schema.RoleRecord{
		{},
		{Holder: "a", Phase: schema.RoleHeld},
		{Holder: "b", Phase: schema.RoleHeld},
		{Holder: "b", Phase: schema.RoleClaimed, Term: 2, Former: "a", Takeovers: []schema.Takeover{{Term: 2, From: "a", To: "b"}}},
	}
	f.Failover = &FailoverFacts{
		Record: records[rng.IntN(len(records))], MayPromote: oneIn(2), Alone: oneIn(2), FailoverWritten: oneIn(2),
	}
	return f
}

// With a role record, no plan promotes a node without MayPromote, and none begins a gap without Alone.
func TestPlansObeyRoleRecord(t *testing.T) {
	var trees []*symlinktree.Snapshot
	for _, links := range []map[string]string{
		nil,
		{"primary": "b"},
		{"primary": "b", "actual-a/is-primary": "0"},
		{"primary": "b", "todo-b/accept-loss": "log-000000001-a,100"},
		leadingTree(),
		leadingTree("primary", "a"),
		leadingTree("replay-b", "log-000000002-b,0,0", "version-000000002-b", version(2, "b", 0, v1)),
	} {
		trees = append(trees, snapshot(t, merged(base, links)))
	}
	var promotions, skips, bypasses int
	for seed := range uint64(5000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		f := randomMember(rng)
		record := f.Failover
		for _, a := range decide(trees[rng.IntN(len(trees))], "r0", f) {
			permitted := true
			switch a.(type) {
			case StartLogging:
				if f.Mode != ModeLogging {
					promotions++
					permitted = record.MayPromote
				}
			case SkipGap:
				skips++
				permitted = record.MayPromote && record.Alone
			case BypassLog:
				bypasses++
				permitted = f.Mode == ModeLogging && record.Alone
			}
			if !permitted {
				t.Fatalf("seed %d: %v in mode %v with %+v", seed, a, f.Mode, record)
			}
		}
	}
	if min(promotions, skips, bypasses) < 10 {
		t.Errorf("too few cases: %d promotions, %d skipped gaps, %d bypasses", promotions, skips, bypasses)
	}
}
