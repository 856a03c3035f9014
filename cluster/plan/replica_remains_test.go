package plan

import (
	"testing"

	"mars/symlinktree"
)

// A node stays primary while the block device from before its restart is in use, whatever the tree says by now. A
// device without users is removed.
func TestDecideDeviceFromBeforeRestart(t *testing.T) {
	v1 := base["version-000000001-a"]
	with := func(extra ...string) map[string]string {
		m := map[string]string{"primary": "a", "actual-a/is-primary": "0", "replay-b": "log-000000002-b,0,50",
			"version-000000002-b": version(2, "b", 50, v1)}
		for i := 0; i < len(extra); i += 2 {
			m[extra[i]] = extra[i+1]
		}
		return m
	}
	held := func(more ...func(f *Facts)) func(f *Facts) {
		return func(f *Facts) {
			own(f)
			f.Held, f.HeldInUse, f.Recovered = true, true, true
			for _, m := range more {
				m(f)
			}
		}
	}
	free := func(f *Facts) { f.HeldInUse = false }
	logging := func(f *Facts) { f.Mode, f.Current, f.Ingested = ModeLogging, log(3, "b"), 0 }
	before := func(f *Facts) { f.Current, f.Ingested, f.Recovered = log(1, "a"), 100, false } // b had begun log 2, but its published position is older
	theirs := with("actual-a/is-primary", "1", "version-000000002-a", version(2, "a", 70, v1))
	for _, r := range []row{
		{"free: remove", with(), held(free, detached, func(f *Facts) { f.Held = true }), "remove leftover device"},
		{"free, but designated", with("primary", "b"), held(free), "start logging log-000000003-b"},
		{"in use: attach", with(), held(detached, func(f *Facts) { f.Held, f.HeldInUse = true, true }), "attach"},
		{"in use: attach, although detach is requested", with("todo-b/attach", "0"), held(detached, func(f *Facts) { f.Held, f.HeldInUse = true, true }), "attach"},
		{"in use: marsd stops", with(), held(func(f *Facts) { f.Closing = true }), "detach"},
		{"in use: removed from the resource", with("data-b", ""), held(detached, func(f *Facts) { f.Held, f.HeldInUse = true, true }), ""},
		{"in use: recover", with(), held(func(f *Facts) { f.Recovered = false }), "recover up to log-000000002-b,50 force=false"},
		{"in use: nothing was written yet", with("version-000000002-b", "", "replay-b", "log-000000002-b,0,0"),
			held(func(f *Facts) { f.Recovered, f.Ingested, f.Logs[1].Size = false, 0, 0 }), "say:inf-primary; start logging log-000000002-b"},
		{"in use: start logging", with(), held(), "say:inf-primary; start logging log-000000003-b"},
		{"in use: stop fetching", with(), held(func(f *Facts) { f.Fetch = &FetchFact{Log: log(1, "a"), Peer: "a", Limit: -1} }), "stop-fetch; say:inf-primary; start logging log-000000003-b"},
		{"in use: replay ends first", with(), held(func(f *Facts) { f.Mode = ModeReplaying }), "say:inf-primary; replay false"},
		{"in use: another member is primary by force", theirs, held(), "say:inf-primary; start logging log-000000003-b"},
		{"in use: designated, and another member is primary by force", with("primary", "b", "actual-a/is-primary", "1"), held(), "start logging log-000000003-b"},
		{"in use: designated, and the links of the others have not arrived", with("primary", "b"), held(func(f *Facts) { f.Heard = false }), "start logging log-000000003-b"},
		{"in use: the position is older than its own log", with(), held(before), "say:inf-primary; replay true"},
		{"in use: ... replay its own log next", with(), held(before, func(f *Facts) { f.Mode = ModeReplaying }), "say:inf-primary; next log-000000002-b"},
		{"in use: ... also if there is another branch", theirs, held(before, func(f *Facts) { f.Mode = ModeReplaying }), "say:inf-primary; next log-000000002-b"},
		{"in use: ... of which nothing was written", with("version-000000002-b", version(2, "b", 0, v1)), held(before, func(f *Facts) { f.Logs = f.Logs[:1] }), "say:inf-primary; start logging log-000000002-b"},
		{"in use: ... which is lost", with(), held(before, func(f *Facts) { f.Logs = f.Logs[:1] }), "say:inf-primary; say:err-replay-stop"},
		{"in use: ... the old log is not completely ingested", with(), held(before, func(f *Facts) { f.Ingested = 50 }), "say:inf-primary; replay true"},
		{"in use: the disk is not consistent", with("syncstatus-b", "10"), held(), "say:err-primary-inconsistent"},
		{"in use: export the device", with(), held(logging), "export"},
		{"in use: marsd stops before that", with(), held(logging, func(f *Facts) { f.Closing = true }), "demote"},
		{"the device exists, and is in use", with(), func(f *Facts) { own(f); logging(f); f.Exported, f.OpenCount = true, 1 }, "say:inf-primary"},
		{"the last user has closed the device", with(), func(f *Facts) { own(f); logging(f); f.Exported = true }, "demote"},
		{"afterwards: a split brain is reported", theirs, func(f *Facts) { own(f); f.Mode, f.Recovered = ModeReplaying, true }, "say:err-splitbrain-detected"},
		{"... not if nothing was written", with("actual-a/is-primary", "1", "version-000000002-a", version(2, "a", 70, v1), "version-000000002-b", version(2, "b", 0, v1)),
			func(f *Facts) {
				own(f)
				f.Mode, f.Recovered, f.Ingested, f.Logs[1].Size = ModeReplaying, true, 0, 0
			}, ""},
		{"removed from the cluster", with("../ips/ip-b", symlinktree.Deleted), held(), "say:err-left-cluster; say:inf-primary; start logging log-000000003-b"},
	} {
		t.Run(r.name, r.run)
	}
}
