package plan

import (
	"maps"
	"testing"

	"mars/symlinktree"
)

// TestDecideFollowsTheHead: b replays what the designated primary has, whatever else it has fetched.
func TestDecideFollowsTheHead(t *testing.T) {
	fork := version(1, "a", 60, "")
	two := version(2, "c", 50, fork)
	// a has written up to 100, and c was made primary by force at 60.
	forced := func(more ...string) map[string]string {
		return with(map[string]string{"primary": "c", "actual-a/is-primary": "", "actual-c/is-primary": "1", "replay-a": "log-000000001-a,100,0", "replay-b": "log-000000001-a,20,0",
			"replay-c": "log-000000002-c,50,0", "version-000000001-c": fork, "version-000000002-c": two}, more...)
	}
	stands := func(at int64) func(f *Facts) {
		return func(f *Facts) { f.Ingested, f.Fetch = at, nil }
	}
	with2c := func(at int64) func(f *Facts) {
		return func(f *Facts) {
			stands(at)(f)
			f.Logs = append(f.Logs, LogFact{Name: log(2, "c"), Size: 50})
		}
	}
	for _, r := range []struct {
		row
		end  int64
		left bool
	}{
		{row{"a late replica replays the old log only as far as the new primary", forced(), stands(20), "fetch log-000000002-c from c"}, 60, true},
		{row{"and continues in its log", forced("version-000000001-b", fork), with2c(60), "fetch log-000000002-c from c; next log-000000002-c"}, 60, true},
		{row{"not before its own version link is up to date", forced(), with2c(60), "fetch log-000000002-c from c"}, 60, true},
		{row{"after the fork it has diverged", forced(), with2c(61), "say:err-splitbrain-detected"}, 61, false},
		{row{"the new primary has no log of its own yet", forced("replay-c", "log-000000001-a,60,0", "version-000000002-c", ""), stands(20), "fetch log-000000001-a from a"}, 60, false},
		{row{"a is designated again, the writes of c are discarded", forced("primary", "a", "actual-a/is-primary", "1", "actual-c/is-primary", ""), stands(60), "fetch log-000000001-a from a"}, -1, false},
		{row{"no member is designated: the last primary counts", forced("primary", symlinktree.NoHost, "userspace/last-primary", "c"), stands(20), "fetch log-000000002-c from c"}, 60, true},
		{row{"no member ever was designated: it stops at the fork", forced("primary", symlinktree.NoHost), stands(60), "say:err-splitbrain-detected"}, 60, false},
	} {
		t.Run(r.name, func(t *testing.T) {
			r.run(t)
			links := with(base)
			maps.Copy(links, r.tree)
			f := caughtUpFacts()
			r.facts(&f)
			if end, left := newDecision(snapshot(t, links), "r0", f).replayLimit(); end != r.end || left != r.left {
				t.Errorf("replay ends at %d, left %v; want %d, %v", end, left, r.end, r.left)
			}
		})
	}
}
