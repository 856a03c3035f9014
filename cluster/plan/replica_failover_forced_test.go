package plan

import (
	"testing"

	"mars/logfile"
)

// TestFailoverRows: only the link accept-loss lets a designated member discard writes. Paused fetch does not.
func TestFailoverRows(t *testing.T) {
	idle := func(f *Facts) { f.Mode, f.Fetch = ModeIdle, nil }
	lacks := map[string]string{"primary": "b", "version-000000001-a": version(1, "a", 300, "")}
	with := func(pairs ...string) map[string]string {
		links := merged(lacks, nil)
		for i := 0; i < len(pairs); i += 2 {
			links[pairs[i]] = pairs[i+1]
		}
		return links
	}
	const accept, here = "todo-b/accept-loss", "log-000000001-a,100"
	for _, r := range []row{
		{"paused fetch accepts no loss", with("todo-b/connect", "0", "actual-a/is-primary", "0"), idle, "say:inf-primary; replay true"},
		{"paused fetch passes over no primary", with("todo-b/connect", "0"), idle, "say:inf-primary; replay true"},
		{"paused fetch, and nothing is missing", with("todo-b/connect", "0", "actual-a/is-primary", "0", "version-000000001-a", version(1, "a", 100, "")), idle, "start logging log-000000002-b"},
		{"the loss is accepted, and fetch is on", with(accept, here), idle, "start logging log-000000002-b"},
		{"a running fetch ends", with(accept, here), nil, "stop-fetch; replay false"},
		{"a broken link accepts nothing", with(accept, "yes", "todo-b/connect", "0"), idle, "say:inf-primary; replay true"},
		{"the order of released versions", with("todo-b/connect", "", "userspace/last-primary", "b"), idle, "start logging log-000000002-b"},
		{"the old primary need not know the designation", with(accept, here, "actual-a/known-order", "1.000000000"), idle, "start logging log-000000002-b"},
		{"another survivor has to: it may run a failover, too", with(accept, here, "actual-c/known-order", "1.000000000"), idle, "say:inf-primary; replay true"},
		{"a survivor has taken over first", with(accept, here, "actual-c/is-primary", "1"), idle, "say:inf-primary; replay true"},
		{"the position is not reached: the rest is fetched", with(accept, "log-000000001-a,200", "version-000000001-c", version(1, "a", 200, "")),
			func(f *Facts) { idle(f); f.Alive["a"] = false }, "fetch log-000000001-a from c; replay true"},
		{"pausing fetch then discards nothing", with(accept, "log-000000001-a,200", "todo-b/connect", "0", "actual-a/is-primary", "0"), idle, "say:inf-primary; replay true"},
		{"damage before the position is repaired", with(accept, here, "version-000000001-c", version(1, "a", 100, "")),
			func(f *Facts) { f.Alive["a"], f.Ingested, f.Damaged, f.DamagedAt = false, 40, "checksum", 40 }, "stop-fetch; say:err-replay-stop; refetch log-000000001-a at 40"},
		{"the position is inside a record", with(accept, here), func(f *Facts) { idle(f); f.Ingested, f.TornAt = 90, 100 }, "cut log-000000001-a at 90"},
		{"that record is not fetched again", with(accept, here), func(f *Facts) {
			idle(f)
			f.Ingested, f.Logs[0].Size, f.TailCutAt = 90, 90, logfile.Position{Log: f.Current, Offset: 90}
		}, "start logging log-000000002-b"},
		{"the old primary has just started", with(accept, here), func(f *Facts) { idle(f); f.Unheard = "a" }, "say:inf-primary"},
	} {
		t.Run(r.name, r.run)
	}
}

// TestRecentDesignationRows: without a handover, a designated member waits briefly for the other links of a failover.
func TestRecentDesignationRows(t *testing.T) {
	alone := func(f *Facts) {
		f.Mode, f.Fetch = ModeIdle, nil
		f.Alive, f.Awaited = nil, nil
	}
	recent := func(f *Facts) {
		alone(f)
		f.RecentDesignation = true
	}
	designated := map[string]string{"primary": "b"}
	confirmed := merged(designated, map[string]string{"actual-a/is-primary": "0", "actual-a/known-order": "9000000000.000000000"})
	const waits, begins = "say:inf-primary; replay true", "start logging log-000000002-b"
	for _, r := range []row{
		{"the old primary is dead", designated, recent, waits},
		{"it was demoted before", merged(designated, map[string]string{"actual-a/is-primary": "0"}), recent, waits},
		{"lossless is not the last link", merged(designated, map[string]string{"todo-b/lossless": "1"}), recent, waits},
		{"accept-loss is", merged(designated, map[string]string{"todo-b/accept-loss": "log-000000001-a,100"}), recent, begins},
		{"no link has followed", designated, alone, begins},
		{"a handover does not wait for a silent secondary", confirmed, recent, begins},
		{"the silent member was designated last", merged(confirmed, map[string]string{"userspace/prev-primary": "c"}), recent, waits},
	} {
		t.Run(r.name, r.run)
	}
}
