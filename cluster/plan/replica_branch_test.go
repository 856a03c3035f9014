package plan

import (
	"maps"
	"testing"

	"mars/logfile"
	"mars/symlinktree"
)

// A replica that was copied from one side of a split brain continues to follow that side when it is consistent.
func TestFollowsTheSideItWasCopiedFrom(t *testing.T) {
	fork := version(1, "a", 100, "")
	tree := map[string]string{
		"replay-b": "log-000000001-a,300,0", "syncpos-b": "log-000000001-a,300,0",
		"version-000000001-a": version(1, "a", 400, ""), "version-000000001-b": version(1, "a", 300, ""), "version-000000001-c": fork,
		"version-000000002-c": version(2, "c", 50, fork),
	}
	with := func(extra ...string) map[string]string {
		m := make(map[string]string)
		maps.Copy(m, tree)
		for i := 0; i < len(extra); i += 2 {
			m[extra[i]] = extra[i+1]
		}
		return m
	}
	stands := func(f *Facts) { f.Ingested, f.Logs = 300, []LogFact{{Name: log(1, "a"), Size: 300}} }
	stopped := func(f *Facts) { stands(f); f.Fetch = nil }
	rotated := []string{"version-000000001-a", version(1, "a", 300, ""), "version-000000002-a", version(2, "a", 40, version(1, "a", 300, ""))}
	for _, r := range []row{
		{"fetch continues", tree, stopped, "fetch log-000000001-a from a"},
		{"a running fetch continues", tree, stands, ""},
		{"next log", with(rotated...), func(f *Facts) {
			stands(f)
			f.Fetch = nil
			f.Logs = append(f.Logs, LogFact{Name: log(2, "a"), Size: 40})
		},
			"fetch log-000000002-a from a; next log-000000002-a"},
		{"the sync end is also the end of the log", with(append(rotated, "syncpos-b", "log-000000001-a,200,0")...), stopped, "fetch log-000000002-a from a"},
		{"without a sync it stops before the fork", with("syncpos-b", ""), stands, "stop-fetch; say:err-splitbrain-detected"},
		{"with a sync end before the fork as well", with("syncpos-b", "log-000000001-a,100,0"), stands, "stop-fetch; say:err-splitbrain-detected"},
		{"it cannot become primary without a decision", with("primary", "b", "actual-a/is-primary", "0", "version-000000001-a", version(1, "a", 300, "")), stands, "say:err-splitbrain-detected"},
	} {
		t.Run(r.name, r.run)
	}
}

// A complete copy must not replay a log that does not lead to its sync end: it would seem consistent there. a, from
// which b was copied, was removed from the cluster together with the version link of its last log, and c continued
// without that log.
func TestNoReplayOnAnotherBranch(t *testing.T) {
	tree := func(extra ...string) map[string]string {
		m := map[string]string{
			"primary": symlinktree.NoHost, "data-a": symlinktree.Deleted, "actual-a/is-primary": "", "version-000000001-a": "",
			"syncpos-b": "log-000000002-a,20,0", "version-000000001-c": v1, "version-000000002-c": version(2, "c", 50, v1),
		}
		for i := 0; i < len(extra); i += 2 {
			m[extra[i]] = extra[i+1]
		}
		return m
	}
	has := func(logs ...logfile.Name) func(*Facts) {
		return func(f *Facts) {
			f.Fetch, f.Alive = nil, nil
			for _, l := range logs {
				f.Logs = append(f.Logs, LogFact{Name: l, Size: 50})
			}
		}
	}
	two := version(2, "a", 20, v1)
	for _, r := range []row{
		{"no primary", tree(), has(log(2, "c")), "say:err-replay-stop"},
		{"b is designated", tree("primary", "b"), has(log(2, "c")), "say:err-replay-stop; say:err-primary-inconsistent"},
		{"c is primary: start the sync over", tree("primary", "c", "actual-c/is-primary", "1"), has(log(2, "c")), "restart sync"},
		{"... and continue replay then", tree("primary", "c", "actual-c/is-primary", "1", "syncstatus-b", "0"), has(log(2, "c")), "say:inf-sync-start; next log-000000002-c"},
		{"it was consistent before", tree("syncpos-b", "log-000000001-a,100,0"), has(log(2, "c")), "next log-000000002-c"},
		{"c has followed a", tree("version-000000002-c", two, "version-000000003-c", version(3, "c", 0, two)), has(log(2, "a"), log(3, "c")), "next log-000000002-a"},
		{"the sync end is in a later log", tree("version-000000002-c", two, "version-000000003-c", version(3, "c", 50, two), "syncpos-b", "log-000000003-c,30,0"),
			has(log(2, "a"), log(3, "c")), "next log-000000002-a"},
	} {
		t.Run(r.name, r.run)
	}
}
