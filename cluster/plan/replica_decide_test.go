package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"mars/logfile"
	"mars/symlinktree"
)

// base has the links of all rows: r0 of 4096 bytes on a, b and c; b is the node that decides. Each row changes only
// what it tests.
var base = map[string]string{
	"size": "4096", "primary": "a",
	"data-a": "/a", "data-b": "/b", "data-c": "/c",
	"todo-b/attach": "1", "todo-b/connect": "1", "todo-b/sync": "1", "todo-b/allow-replay": "1",
	"actual-a/is-primary": "1",
	"syncstatus-b":        "4096",
	"replay-b":            "log-000000001-a,100,0",
	"version-000000001-a": version(1, "a", 100, ""),
	"version-000000001-b": version(1, "a", 100, ""),
}

func version(seq int, origin string, pos int64, prev string) string {
	return symlinktree.NewVersion(seq, origin, pos, prev).String()
}

func log(seq int, host string) logfile.Name { return logfile.Name{Seq: seq, Host: host} }

// caughtUpFacts returns the facts of b with all 100 bytes of log 1 of a.
func caughtUpFacts() Facts {
	return Facts{
		Node: "b", Mode: ModeReplaying, Size: 4096, Recovered: false, Heard: true,
		Current: log(1, "a"), Ingested: 100,
		Logs:  []LogFact{{Name: log(1, "a"), Size: 100}},
		Alive: map[string]bool{"a": true, "c": true}, Awaited: map[string]bool{"a": true, "c": true},
		Fetch: &FetchFact{Log: log(1, "a"), Peer: "a", Limit: -1},
	}
}

func snapshot(t testing.TB, links map[string]string) *symlinktree.Snapshot {
	t.Helper()
	return treeWith(t, links).Snapshot()
}

func treeWith(t testing.TB, links map[string]string) *symlinktree.Tree {
	t.Helper()
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "b"})
	if err != nil {
		t.Fatal(err)
	}
	// In the order of the paths, so that todo-b/accept-loss is newer than primary. A request to grow is the newest link.
	paths := slices.DeleteFunc(slices.Sorted(maps.Keys(links)), func(p string) bool { return p == "grow-to" })
	for _, path := range append(paths, "grow-to") {
		v := links[path]
		if v == "" {
			continue
		}
		full, global := strings.CutPrefix(path, "../") // outside of the resource
		if !global {
			full = "resource-r0/" + path
		}
		set := func() error { return tree.Set(full, v) }
		if v == symlinktree.Deleted {
			set = func() error { return tree.Delete(full) }
		}
		if err := set(); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
	}
	return tree
}

func decide(s *symlinktree.Snapshot, r symlinktree.Resource, f Facts) []Action {
	return Decide(s, r, f).Actions
}

type row struct {
	name  string
	tree  map[string]string // added to base; "" removes a link
	facts func(f *Facts)
	want  string // expected steps in their order, messages as "say:KEY", separated by "; "
}

func (r row) run(t *testing.T) {
	links := make(map[string]string)
	maps.Copy(links, base)
	maps.Copy(links, r.tree)
	f := caughtUpFacts()
	if r.facts != nil {
		r.facts(&f)
	}
	r.check(t, snapshot(t, links), f)
}

// check compares the plan with r.want.
func (r row) check(t *testing.T, s *symlinktree.Snapshot, f Facts) {
	var got []string
	for _, a := range decide(s, "r0", f) {
		if m, ok := a.(Say); ok {
			got = append(got, "say:"+m.Key)
			if !strings.Contains(m.Text, "r0") && !strings.Contains(m.Text, "log-") {
				t.Errorf("message names neither resource nor log: %q", m.Text)
			}
			continue
		}
		got = append(got, a.String())
	}
	if g := strings.Join(got, "; "); g != r.want {
		t.Errorf("\n got %s\nwant %s", g, r.want)
	}
	again := decide(s, "r0", f)
	if len(again) != len(got) {
		t.Errorf("a second call returns other actions: %v", again)
	}
}

func idle(f *Facts) { f.Mode, f.Fetch = ModeIdle, nil }

func detached(f *Facts) {
	*f = Facts{Node: "b", Heard: true, Logs: f.Logs, Alive: f.Alive}
}

func dirty(f *Facts) { f.Dirty = true }

// unused returns the links of a after its last client has left. end is the length of its log.
func unused(end int64) map[string]string {
	return map[string]string{"actual-a/open-count": "0", "replay-a": "log-000000001-a,100,0", "version-000000001-a": version(1, "a", end, "")}
}

// own makes b a former primary that has written 50 bytes to its log 2.
func own(f *Facts) {
	idle(f)
	f.Current, f.Ingested = log(2, "b"), 50
	f.Logs = append(f.Logs, LogFact{Name: log(2, "b"), Size: 50})
}

// damaged makes the log of own damaged at 20.
func damaged(f *Facts) {
	own(f)
	f.Ingested = 20
	f.Damage = &Damage{At: logfile.Position{Log: log(2, "b"), Offset: 20}, Lost: 30, Reason: "checksum"}
}

func leading(f *Facts) {
	own(f)
	f.Mode, f.Exported, f.Recovered, f.LogSize = ModeLogging, true, true, 50
}

var v1 = version(1, "a", 100, "")

// aside are the links after c was made primary by force at 100 of the log of a. a continues that log, and b is syncing
// from a.
var aside = map[string]string{
	"syncstatus-b": "2048", "syncsource-b": "a,log-000000001-a,300", "replay-b": "log-000000001-a,100,0",
	"version-000000001-a": version(1, "a", 300, ""), "version-000000001-c": v1,
	"version-000000002-c": version(2, "c", 50, v1), "version-000000002-b": version(2, "c", 50, v1),
}

func TestReplicaDecide(t *testing.T) {
	const last = 301
	many := make(map[string]string) // the logs after the first one
	for prev, i := v1, 2; i <= last; i++ {
		prev = version(i, "a", 10, prev)
		many[fmt.Sprintf("version-%09d-a", i)] = prev
		many[fmt.Sprintf("version-%09d-b", i)] = prev
	}
	ownTree := map[string]string{"primary": "b", "actual-a/is-primary": "0", "replay-b": "log-000000002-b,0,50",
		"version-000000002-b": version(2, "b", 50, v1)}
	with := func(extra ...string) map[string]string {
		m := make(map[string]string)
		maps.Copy(m, ownTree)
		for i := 0; i < len(extra); i += 2 {
			m[extra[i]] = extra[i+1]
		}
		return m
	}
	rows := []row{
		// attach and detach
		{"not a member", map[string]string{"data-b": ""}, detached, ""},
		{"attach", nil, detached, "attach"},
		{"attach is running", nil, func(f *Facts) { detached(f); f.Busy = "attach" }, ""},
		{"attach failed recently", nil, func(f *Facts) { detached(f); f.Holdoff = "attach of r0: in use" }, "say:err-transition"},
		{"no size yet", map[string]string{"size": ""}, detached, "say:err-attach"},
		{"broken replay link", map[string]string{"replay-b": "nonsense"}, detached, "say:err-replaylink-not-readable"},
		{"switched off, detached", map[string]string{"todo-b/attach": "0"}, detached, ""},
		{"detach a secondary", map[string]string{"todo-b/attach": "0"}, nil, "stop-fetch; detach"},
		{"detach while syncing", map[string]string{"todo-b/attach": "0"}, func(f *Facts) { f.Syncing = "a" }, "stop-fetch; stop-sync; detach"},
		{"removed from the resource", map[string]string{"data-b": ""}, nil, "stop-fetch; detach"},
		{"removed from the cluster", map[string]string{"../ips/ip-b": symlinktree.Deleted}, nil, "say:err-left-cluster; stop-fetch; detach"},
		{"removed from the cluster, and was primary", map[string]string{"../ips/ip-b": symlinktree.Deleted, "primary": "b"}, detached, "say:err-left-cluster"},
		{"only peers have the link of the disk", nil, func(f *Facts) { detached(f); f.Unconfirmed = true }, "say:err-unconfirmed-member"},
		{"... and designate this node", map[string]string{"primary": "b"}, func(f *Facts) { detached(f); f.Unconfirmed = true }, "say:err-unconfirmed-member"},
		{"a peer has restored the membership with another disk", nil, func(f *Facts) { f.Unconfirmed = true }, "say:err-unconfirmed-member; stop-fetch; detach"},
		{"the last primary was installed again, and its last log was empty",
			map[string]string{"primary": "b", "actual-a/is-primary": "0", "actual-a/unconfirmed": "1", "version-000000002-a": version(2, "a", 0, v1)},
			func(f *Facts) { f.Avoid = map[string]bool{"a": true} }, "say:inf-primary; stop-fetch; empty copy of log-000000002-a"},
		{"... and its last log was not empty", map[string]string{"primary": "b", "actual-a/is-primary": "0", "actual-a/unconfirmed": "1", "version-000000002-a": version(2, "a", 7, v1)},
			func(f *Facts) { f.Avoid = map[string]bool{"a": true} }, "say:inf-primary; say:inf-fetch; stop-fetch"},
		{"its address is missing, which does not mean that it was removed", map[string]string{"../ips/ip-b": "", "../ips/ip-a": "10.0.0.1"}, nil, ""},
		{"marsd stops", nil, func(f *Facts) { f.Closing = true }, "stop-fetch; detach"},

		// fetch
		{"up to date", nil, nil, ""},
		{"fetch", nil, func(f *Facts) { f.Fetch = nil }, "fetch log-000000001-a from a"},
		{"fetch is switched off", map[string]string{"todo-b/connect": "0"}, nil, "stop-fetch"},
		{"writer silent, third member has more", map[string]string{"version-000000001-c": version(1, "a", 300, "")},
			func(f *Facts) { f.Fetch = nil; f.Alive["a"] = false }, "fetch log-000000001-a from c"},
		{"writer silent, third member has no more", map[string]string{"version-000000001-c": v1},
			func(f *Facts) { f.Fetch = nil; f.Alive["a"] = false }, ""},
		{"no member alive has all that is published", map[string]string{"version-000000001-a": version(1, "a", 300, "")},
			func(f *Facts) { f.Fetch = nil; f.Alive = nil }, "say:inf-fetch"},
		{"source just failed", nil, func(f *Facts) { f.Fetch = nil; f.Avoid = map[string]bool{"a": true} }, ""},
		{"preferred source has as much", map[string]string{"connect-b": "c,a", "version-000000001-a": version(1, "a", 300, ""), "version-000000001-c": v1},
			func(f *Facts) { f.Fetch = nil }, "fetch log-000000001-a from c"},
		{"preferred source has less", map[string]string{"connect-b": "c", "version-000000001-a": version(1, "a", 300, ""), "version-000000001-c": version(1, "a", 99, "")},
			func(f *Facts) { f.Fetch = nil }, "fetch log-000000001-a from a"},
		{"preferred source has failed", map[string]string{"connect-b": "c", "version-000000001-c": v1},
			func(f *Facts) { f.Fetch = nil; f.Avoid = map[string]bool{"c": true} }, "fetch log-000000001-a from a"},
		{"preferred source is silent", map[string]string{"connect-b": "c", "version-000000001-c": v1},
			func(f *Facts) { f.Fetch = nil; f.Alive["c"] = false }, "fetch log-000000001-a from a"},
		{"change to the preferred source", map[string]string{"connect-b": "c", "version-000000001-c": v1}, nil, "stop-fetch"},
		{"change to the more preferred source", map[string]string{"connect-b": "a c", "version-000000001-c": v1},
			func(f *Facts) { f.Fetch.Peer = "c" }, "stop-fetch"},
		{"already fetches from the preferred source", map[string]string{"connect-b": "c,a", "version-000000001-c": v1},
			func(f *Facts) { f.Fetch.Peer = "c" }, ""},
		{"the writer has sent damaged data", map[string]string{"version-000000001-a": version(1, "a", 300, ""), "version-000000001-c": version(1, "a", 200, "")},
			func(f *Facts) { f.Fetch = nil; f.Distrust = map[string]bool{"a": true} }, "fetch log-000000001-a from c"},
		{"the only source has sent damaged data", map[string]string{"version-000000001-a": version(1, "a", 300, ""), "version-000000001-c": v1},
			func(f *Facts) { f.Fetch = nil; f.Distrust = map[string]bool{"a": true} }, "fetch log-000000001-a from a"},
		{"the same name in another history", map[string]string{"connect-b": "c", "replay-b": "log-000000002-a,0,0", "version-000000002-a": version(2, "a", 300, v1),
			"version-000000002-b": version(2, "a", 0, v1), "version-000000002-c": version(2, "a", 900, version(1, "a", 50, ""))},
			func(f *Facts) {
				f.Fetch, f.Current, f.Ingested = nil, log(2, "a"), 0
				f.Logs = append(f.Logs, LogFact{Name: log(2, "a"), Size: 0})
				f.Distrust = map[string]bool{"a": true}
			}, "fetch log-000000002-a from a"},
		{"no data arrives", map[string]string{"version-000000001-a": version(1, "a", 300, "")}, func(f *Facts) { f.FetchStalled = true }, "say:wrn-fetch-stalled"},
		{"the source fails", map[string]string{"version-000000001-a": version(1, "a", 300, "")},
			func(f *Facts) {
				f.Fetch, f.Avoid, f.FetchError = nil, map[string]bool{"a": true}, "fetch of log-000000001-a fails"
			}, "say:wrn-fetch-stalled"},
		{"the source has failed, and nothing is missing", nil, func(f *Facts) { f.FetchError = "no" }, ""},
		{"the sync stalls", map[string]string{"syncstatus-b": "0"}, func(f *Facts) { f.Syncing, f.SyncStalled = "a", true }, "say:wrn-sync-stalled"},
		{"the source becomes silent", nil, func(f *Facts) { f.Alive["a"] = false; f.Fetch.Peer = "a" }, "stop-fetch"},
		{"a running fetch keeps its source", map[string]string{"version-000000001-a": version(1, "a", 300, "")},
			func(f *Facts) { f.Fetch.Peer = "c" }, ""},
		{"a finished log is fetched only to its end", map[string]string{"version-000000002-a": version(2, "a", 0, version(1, "a", 300, ""))},
			func(f *Facts) { f.Fetch = nil }, "fetch log-000000001-a from a; say:inf-versionlink-not-equal"},
		{"a finished log: a fetch without end is replaced", map[string]string{"version-000000002-a": version(2, "a", 0, version(1, "a", 300, ""))},
			nil, "stop-fetch; say:inf-versionlink-not-equal"},
		{"prefetch of the next log", map[string]string{"version-000000002-a": version(2, "a", 0, v1)}, func(f *Facts) { f.Fetch = nil },
			"fetch log-000000002-a from a"},
		{"an empty log whose writer is silent is fetched from another member", map[string]string{"version-000000002-a": version(2, "a", 0, v1), "version-000000002-c": version(2, "a", 0, v1),
			"version-000000003-c": version(3, "c", 9, version(2, "a", 0, v1))},
			func(f *Facts) { f.Fetch = nil; f.Alive["a"] = false }, "fetch log-000000002-a from c"},
		{"a copy could not be synced", nil, func(f *Facts) { f.Unsynced, f.Fetch = log(1, "a"), nil }, "rewrite log-000000001-a"},
		{"a copy could not be synced, and rewriting it failed", nil, func(f *Facts) { f.Unsynced, f.Holdoff = log(1, "a"), "rewrite of r0 has failed" }, "say:err-transition"},
		// A replica that replays much later than it fetches has copies of all logs.
		{"prefetch far ahead of replay", many, func(f *Facts) {
			f.Fetch = nil
			for i := 2; i < last; i++ {
				f.Logs = append(f.Logs, LogFact{Name: log(i, "a"), Size: 10})
			}
		}, fmt.Sprintf("fetch log-%09d-a from a; next log-000000002-a", last)},

		// replay and the next log
		{"replay", nil, func(f *Facts) { f.Mode = ModeIdle }, "replay true"},
		{"the last write of an unused device", unused(100), dirty, "start writeback"},
		{"... is on the disk", unused(100), nil, ""},
		{"... has not arrived", unused(300), dirty, ""},
		{"the device is in use, so more writes can follow", map[string]string{"actual-a/open-count": "1", "replay-a": "log-000000001-a,100,0"}, dirty, ""},
		{"replay is paused", map[string]string{"todo-b/allow-replay": "0"}, nil, "replay false"},
		{"... and the disk took too long", map[string]string{"todo-b/allow-replay": "0"}, func(f *Facts) { f.Mode, f.Pausing = ModeIdle, true }, "replay false"},
		{"... and replay is allowed again", nil, func(f *Facts) { f.Mode, f.Pausing = ModeIdle, true }, "replay true"},
		{"... and the disk is to be detached", map[string]string{"todo-b/allow-replay": "0", "todo-b/attach": "0"}, func(f *Facts) { f.Mode, f.Pausing = ModeIdle, true }, "stop-fetch; detach"},
		{"replay is paused already", map[string]string{"todo-b/allow-replay": "0"}, func(f *Facts) { f.Mode = ModeIdle }, ""},
		{"next log", map[string]string{"version-000000002-a": version(2, "a", 0, v1)},
			func(f *Facts) {
				f.Logs = append(f.Logs, LogFact{Name: log(2, "a"), Size: 0})
				f.Fetch = &FetchFact{Log: log(2, "a"), Peer: "a", Limit: -1}
			}, "next log-000000002-a"},
		{"next log of a new primary", map[string]string{"primary": "c", "version-000000002-c": version(2, "c", 0, v1)},
			func(f *Facts) {
				f.Logs = append(f.Logs, LogFact{Name: log(2, "c"), Size: 10})
				f.Fetch = &FetchFact{Log: log(2, "c"), Peer: "c", Limit: -1}
			}, "next log-000000002-c"},
		{"next log, but its own version link is not final yet", map[string]string{"version-000000001-b": version(1, "a", 50, ""), "version-000000002-a": version(2, "a", 0, v1)},
			func(f *Facts) {
				f.Logs = append(f.Logs, LogFact{Name: log(2, "a"), Size: 0})
				f.Fetch = &FetchFact{Log: log(2, "a"), Peer: "a", Limit: -1}
			}, ""},
		{"the old log is not completely ingested", map[string]string{"version-000000002-a": version(2, "a", 0, v1)},
			func(f *Facts) {
				f.Ingested = 60
				f.Logs = append(f.Logs, LogFact{Name: log(2, "a"), Size: 0})
				f.Fetch = &FetchFact{Log: log(2, "a"), Peer: "a", Limit: -1}
			}, ""},
		{"the writer finished the log before our position", map[string]string{"version-000000002-c": version(2, "c", 0, version(1, "a", 60, ""))},
			func(f *Facts) { f.Fetch = nil }, "say:err-splitbrain-detected"},
		{"same length, other digest", map[string]string{"version-000000001-b": strings.Replace(v1, v1[:4], "ffff", 1),
			"version-000000002-c": version(2, "c", 0, v1)}, func(f *Facts) { f.Fetch = nil }, "say:err-splitbrain-detected"},
		{"two branches begin at our position", map[string]string{"version-000000002-a": version(2, "a", 0, v1), "version-000000002-c": version(2, "c", 0, v1)},
			func(f *Facts) { f.Fetch = nil }, "say:err-splitbrain-detected"},
		{"a secondary does not fetch past a fork", map[string]string{
			"version-000000001-a": version(1, "a", 900, ""),
			"version-000000002-a": version(2, "a", 0, version(1, "a", 900, "")), "version-000000002-c": version(2, "c", 0, version(1, "a", 400, ""))},
			func(f *Facts) { f.Fetch = &FetchFact{Log: log(1, "a"), Peer: "a", Limit: 400} }, "say:inf-versionlink-not-equal"},
		{"the next log follows another history", map[string]string{"version-000000002-c": version(2, "c", 0, version(1, "c", 77, ""))},
			func(f *Facts) { f.Fetch = nil }, "fetch log-000000001-a from a; say:err-splitbrain-detected"},
		{"waiting for the rest of a record", nil, func(f *Facts) { f.TornAt, f.Ingested = 95, 90 }, ""},
		{"a finished log ends inside a record", map[string]string{"version-000000002-a": version(2, "a", 0, v1)},
			func(f *Facts) {
				f.TornAt, f.Ingested, f.Fetch = 100, 90, &FetchFact{Log: log(2, "a"), Peer: "a", Limit: -1}
			},
			"stop-fetch; say:err-replay-stop; refetch log-000000001-a at 90"},
		{"... on its writer as well", map[string]string{"version-000000002-a": version(2, "a", 0, v1)},
			func(f *Facts) { f.TornAt, f.Ingested, f.Refetches, f.Fetch = 100, 90, MaxRefetches, nil }, "say:err-replay-stop; say:wrn-log-refetch"},
		{"... but its last bytes have just arrived", map[string]string{"version-000000002-a": version(2, "a", 0, v1)},
			func(f *Facts) {
				f.TornAt, f.Ingested, f.Fetch = 95, 90, &FetchFact{Log: log(2, "a"), Peer: "a", Limit: -1}
			}, ""},

		// damaged copies
		{"the writer truncated an unfinished record", map[string]string{"version-000000002-a": version(2, "a", 0, version(1, "a", 90, ""))},
			func(f *Facts) { f.TornAt, f.Ingested = 95, 90 }, "stop-fetch; refetch log-000000001-a at 90"},
		{"damaged copy is fetched again", nil, func(f *Facts) { f.Damaged, f.DamagedAt = "checksum", 40 },
			"stop-fetch; say:err-replay-stop; refetch log-000000001-a at 40"},
		{"damaged copy, replay is paused", map[string]string{"todo-b/allow-replay": "0"}, func(f *Facts) { f.Damaged, f.DamagedAt = "checksum", 40 }, "stop-fetch; replay false"},
		{"damaged copy, no source alive", nil, func(f *Facts) { f.Damaged, f.Fetch, f.Alive = "checksum", nil, nil }, "say:err-replay-stop"},
		{"damaged on the writer as well", nil, func(f *Facts) { f.Damaged, f.Refetches, f.Fetch = "checksum", MaxRefetches, nil },
			"say:err-replay-stop; say:wrn-log-refetch"},

		{"no fetch before the damage is truncated", nil, func(f *Facts) { f.Fetch, f.Busy = nil, "refetch" }, ""},

		// sync
		{"sync", map[string]string{"syncstatus-b": "0"}, nil, "sync from a restart=false"},
		{"the sync was begun from another source", map[string]string{"syncstatus-b": "2048", "syncsource-b": "c,log-000000001-a,50"}, nil, "sync from a restart=true"},
		{"the device grows", map[string]string{"size": "8192", "syncstatus-b": "8192"}, nil, "resize to 8192"},
		{"the device cannot grow yet", map[string]string{"size": "8192", "syncstatus-b": "8192"},
			func(f *Facts) { f.ResizeFailed = "disk of r0 is too small" }, "say:err-resize"},
		{"the sync continues at its cursor", map[string]string{"syncstatus-b": "2048", "syncsource-b": "a,log-000000001-a,50"}, nil, "sync from a restart=false"},
		{"... not if only the name of its source is known", map[string]string{"syncstatus-b": "2048", "syncsource-b": "a"}, nil, "sync from a restart=true"},
		{"the sync end was discarded before it was replayed", map[string]string{"syncpos-b": "log-000000001-a,400,0", "version-000000002-a": version(2, "a", 10, v1)}, nil,
			"stop-fetch; restart sync"},
		{"... also while syncs are paused", map[string]string{"todo-b/sync": "0", "syncpos-b": "log-000000001-a,400,0", "version-000000002-a": version(2, "a", 10, v1)},
			func(f *Facts) {
				f.Fetch, f.Logs = nil, append(f.Logs, LogFact{Name: log(2, "a"), Size: 10})
			}, "fetch log-000000002-a from a; restart sync"},
		{"... also if the device was enlarged since", map[string]string{"size": "8192", "syncpos-b": "log-000000001-a,400,0", "version-000000002-a": version(2, "a", 10, v1)},
			func(f *Facts) { f.Size = 8192 }, "stop-fetch; restart sync"},
		{"... not if its log is unknown yet", map[string]string{"syncpos-b": "log-000000002-a,5,0"}, nil, ""},
		{"... not if the copy was consistent", map[string]string{"syncpos-b": "log-000000001-a,100,0", "version-000000002-a": version(2, "a", 10, version(1, "a", 90, ""))}, nil,
			"say:err-splitbrain-detected"},
		{"... nor if the device was enlarged since", map[string]string{"size": "8192", "syncpos-b": "log-000000001-a,100,0", "version-000000002-a": version(2, "a", 10, version(1, "a", 90, ""))},
			func(f *Facts) { f.Size, f.Fetch = 8192, nil }, "sync from a restart=false; say:err-splitbrain-detected"},
		{"the data from a matches the log of a, and not that of c, which has left it", aside,
			func(f *Facts) {
				f.Syncing, f.Logs = "a", append(f.Logs, LogFact{Name: log(2, "c"), Size: 50})
			}, ""},
		{"... and does not match a replica in the log of c", aside, func(f *Facts) {
			f.Syncing, f.Current, f.Ingested, f.Logs = "a", log(2, "c"), 50, append(f.Logs, LogFact{Name: log(2, "c"), Size: 50})
			f.Fetch = nil
		}, "fetch log-000000002-c from c; stop-sync; say:err-splitbrain-detected"},
		{"sync runs", map[string]string{"syncstatus-b": "2048"}, func(f *Facts) { f.Syncing = "a" }, ""},
		{"sync is paused", map[string]string{"syncstatus-b": "2048", "todo-b/sync": "0"}, func(f *Facts) { f.Syncing = "a" }, "stop-sync"},
		{"sync waits for a primary", map[string]string{"syncstatus-b": "0", "actual-a/is-primary": "0"}, nil, "say:inf-sync-start"},
		{"the primary changed during the sync", map[string]string{"syncstatus-b": "9", "primary": "c", "actual-c/is-primary": "1"},
			func(f *Facts) { f.Syncing = "a" }, "stop-sync"},
		{"the sync is complete", nil, func(f *Facts) { f.Syncing = "a" }, "stop-sync"},

		// becoming primary
		{"handover: stop replay first", map[string]string{"primary": "b", "actual-a/is-primary": "0"}, nil, "stop-fetch; replay false"},
		{"then start logging", map[string]string{"primary": "b", "actual-a/is-primary": "0"}, idle, "start logging log-000000002-b"},
		{"the old primary still serves the device", map[string]string{"primary": "b"}, nil, "say:inf-primary"},
		{"the old primary still serves the device, forced", map[string]string{"primary": "b", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0"}, nil, "stop-fetch; replay false"},
		{"the old primary is down", map[string]string{"primary": "b"}, func(f *Facts) { idle(f); f.Alive["a"] = false }, "start logging log-000000002-b"},
		{"not everything is fetched", map[string]string{"primary": "b", "actual-a/is-primary": "0", "version-000000001-a": version(1, "a", 300, "")}, nil, ""},
		{"not everything is fetched, forced", map[string]string{"primary": "b", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0", "version-000000001-a": version(1, "a", 300, "")}, idle, "start logging log-000000002-b"},
		{"not everything is ingested", map[string]string{"primary": "b", "actual-a/is-primary": "0"}, func(f *Facts) { f.Ingested = 50 }, ""},
		{"incomplete last record, forced", map[string]string{"primary": "b", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0"},
			func(f *Facts) { idle(f); f.TornAt, f.Ingested = 95, 90 }, "cut log-000000001-a at 90"},
		{"damaged copy, forced", map[string]string{"primary": "b", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0"},
			func(f *Facts) { f.Damaged, f.DamagedAt, f.Ingested = "checksum", 90, 90 }, "stop-fetch; cut log-000000001-a at 90"},
		{"copy that cannot be read, forced", map[string]string{"primary": "b", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0"},
			func(f *Facts) { f.Damaged, f.DamagedAt, f.Ingested = "input/output error", -1, 90 }, "stop-fetch; say:err-replay-stop"},
		{"truncated copy, forced", map[string]string{"primary": "b", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0"},
			func(f *Facts) { idle(f); f.Ingested, f.Logs[0].Size = 90, 90 }, "start logging log-000000002-b"},
		{"numbers of discarded logs are not used again", ownTree, func(f *Facts) { own(f); f.Recovered, f.GivenUp = true, 6 }, "start logging log-000000007-b"},
		{"never with an unfinished sync", map[string]string{"primary": "b", "syncstatus-b": "10", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0"}, idle,
			"say:err-primary-inconsistent; replay true"},
		{"never before the sync end is replayed", map[string]string{"primary": "b", "actual-a/is-primary": "0", "syncpos-b": "log-000000001-a,400,0"}, nil,
			"say:err-primary-inconsistent"},
		{"the links of the other members have not arrived yet", map[string]string{"primary": "b"}, func(f *Facts) { f.Heard = false }, "say:inf-primary"},
		{"links were refused because of a wrong clock", map[string]string{"primary": "b"}, func(f *Facts) { f.Refused = "a" }, "say:inf-primary"},
		{"... which does not delay a forced primary", map[string]string{"primary": "b", "actual-a/is-primary": "0", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0"},
			func(f *Facts) { f.Refused, f.Fetch = "a", nil }, "replay false"},
		{"a member that has just started can be primary again", map[string]string{"primary": "b", "actual-a/is-primary": "0"}, func(f *Facts) { f.Unheard = "a" }, "say:inf-primary"},
		{"... which does not delay a forced primary", map[string]string{"primary": "b", "actual-a/is-primary": "0", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0"},
			func(f *Facts) { f.Unheard, f.Fetch = "a", nil }, "replay false"},

		{"a member that does not know the new designation could become primary", map[string]string{"primary": "b", "actual-a/is-primary": "0", "actual-c/known-order": "1.000000000"}, nil, "say:inf-primary"},
		{"... all members know it", map[string]string{"primary": "b", "actual-a/is-primary": "0", "actual-c/known-order": "9999999999.000000000"}, nil, "stop-fetch; replay false"},
		{"... not every member is waited for", map[string]string{"primary": "b", "actual-a/is-primary": "0", "actual-c/known-order": "1.000000000"},
			func(f *Facts) { f.Awaited = map[string]bool{"a": true} }, "stop-fetch; replay false"},
		{"... nor does it delay a forced primary", map[string]string{"primary": "b", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0", "actual-c/known-order": "1.000000000"},
			func(f *Facts) { f.Fetch = nil }, "replay false"},

		{"a known next log is replayed first", map[string]string{"primary": "b", "actual-a/is-primary": "0", "version-000000002-a": version(2, "a", 0, v1)},
			func(f *Facts) {
				f.Logs = append(f.Logs, LogFact{Name: log(2, "a"), Size: 500})
				f.Fetch = &FetchFact{Log: log(2, "a"), Peer: "a", Limit: -1}
			}, "say:inf-primary; next log-000000002-a"},
		{"a known next log is replayed first, forced as well if it is here", map[string]string{"primary": "b", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0", "version-000000002-a": version(2, "a", 0, v1)},
			func(f *Facts) {
				f.Fetch = nil
				f.Logs = append(f.Logs, LogFact{Name: log(2, "a"), Size: 500})
			}, "say:inf-primary; next log-000000002-a"},
		{"a next log that is not here is discarded by force", map[string]string{"primary": "b", "todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,0", "version-000000002-a": version(2, "a", 0, v1)},
			idle, "start logging log-000000002-b"},
		{"own log of an earlier start that did not finish", map[string]string{"primary": "b", "actual-a/is-primary": "0", "version-000000002-b": version(2, "b", 0, v1)},
			func(f *Facts) {
				f.Fetch = nil
				f.Logs = append(f.Logs, LogFact{Name: log(2, "b"), Size: 500})
			}, "say:inf-primary; next log-000000002-b"},

		// restart
		{"own log after a restart", ownTree, own, "recover up to log-000000002-b,50 force=false"},
		{"recovered", ownTree, func(f *Facts) { own(f); f.Recovered = true }, "start logging log-000000003-b"},
		{"recovered, but another member took over meanwhile", with("actual-c/is-primary", "1"), func(f *Facts) { own(f); f.Recovered = true }, "say:inf-primary; replay true"},
		{"recovered, and others continued from our end", with("version-000000003-c", version(3, "c", 0, version(2, "b", 50, v1))),
			func(f *Facts) { own(f); f.Recovered = true }, "say:inf-primary; fetch log-000000003-c from c; replay true"},
		{"recovered, and the other side of a split brain has continued", with("version-000000002-a", version(2, "a", 9, v1), "version-000000003-a", version(3, "a", 9, version(2, "a", 9, v1))),
			func(f *Facts) { own(f); f.Recovered = true }, "start logging log-000000003-b"},
		{"own log, no longer designated", with("primary", "a"), own, "recover up to log-000000002-b,50 force=false"},
		{"own empty log is used", with("replay-b", "log-000000002-b,0,0", "version-000000002-b", version(2, "b", 0, v1)), func(f *Facts) { own(f); f.Logs[1].Size = 0; f.Ingested = 0 }, "start logging log-000000002-b"},
		{"own log published, never created", with("replay-b", "log-000000002-b,0,0", "version-000000002-b", version(2, "b", 0, v1)), func(f *Facts) { own(f); f.Logs, f.Ingested = f.Logs[:1], 0 }, "start logging log-000000002-b"},
		{"own log is lost", with("replay-b", "log-000000002-b,0,0"), func(f *Facts) { own(f); f.Logs[1].Size = 0; f.Ingested = 0 }, "recover up to log-000000002-b,50 force=false"},
		{"own empty log, and a later own log is known", with("replay-b", "log-000000002-b,0,0", "version-000000002-b", version(2, "b", 0, v1),
			"version-000000003-b", version(3, "b", 9, version(2, "b", 0, v1))), func(f *Facts) { own(f); f.Logs[1].Size = 0; f.Ingested = 0 },
			"recover up to log-000000003-b,9 force=false"},
		{"own empty log, and a later own log that was not published", with("replay-b", "log-000000002-b,0,0", "version-000000002-b", version(2, "b", 0, v1)),
			func(f *Facts) {
				own(f)
				f.Logs[1] = LogFact{Name: log(3, "b"), Size: 9}
				f.Ingested = 0
			}, "recover up to log-000000002-b,0 force=false"},
		{"pause-fetch is not consent", with("todo-b/connect", "0"), own, "recover up to log-000000002-b,50 force=false"},

		// this node's log is damaged
		{"damaged: reported, and tried again", ownTree, damaged, "say:err-replay-stop; recover up to log-000000002-b,50 force=false"},
		{"damaged: reported before the next try", ownTree, func(f *Facts) { damaged(f); f.Holdoff = "recover of r0" }, "say:err-replay-stop"},
		{"damaged: consent to discard the rest, at once", with("todo-b/give-up", "log-000000002-b,20"), func(f *Facts) { damaged(f); f.Holdoff = "recover of r0" },
			"recover up to log-000000002-b,50 force=true"},
		{"damaged: discarding the rest is running", with("todo-b/give-up", "log-000000002-b,20"), func(f *Facts) { damaged(f); f.Busy = "recover" }, "say:err-replay-stop"},
		{"damaged: discarding the rest has failed", with("todo-b/give-up", "log-000000002-b,20"),
			func(f *Facts) { damaged(f); f.Damage.Forced, f.Holdoff = true, "recover of r0" }, "say:err-replay-stop"},
		{"damaged: consent for another position", with("todo-b/give-up", "log-000000002-b,10"), damaged,
			"say:err-replay-stop; recover up to log-000000002-b,50 force=false"},
		{"damaged: consent from before the damage was known", with("todo-b/give-up", "log-000000002-b,20"), own, "recover up to log-000000002-b,50 force=false"},
		{"damaged: never primary", with("todo-b/connect", "0"), damaged, "say:err-replay-stop; recover up to log-000000002-b,50 force=false"},
		{"discarded: another member has the discarded part", with("version-000000002-b", version(2, "b", 20, v1), "version-000000003-c", version(3, "b", 70, version(2, "b", 50, v1))),
			func(f *Facts) { own(f); f.Recovered, f.Ingested, f.Logs[1].Size = true, 20, 20 }, "say:inf-primary; replay true"},
		{"discarded: continue after all used numbers", with("todo-b/give-up", "log-000000002-b,20", "version-000000002-b", version(2, "b", 20, v1), "version-000000003-c", version(3, "b", 70, version(2, "b", 50, v1))),
			func(f *Facts) { own(f); f.Recovered, f.Ingested, f.Logs[1].Size = true, 20, 20 }, "start logging log-000000004-b"},
		{"discarded: the disk can have some of it, so no replica can follow", with("version-000000002-b", version(2, "b", 20, v1)),
			func(f *Facts) {
				own(f)
				f.Recovered, f.Tainted, f.Ingested, f.Logs[1].Size = true, true, 20, 20
			}, "skip gap, next log-000000013-b"},
		{"... and it cannot follow another primary", with("primary", "a", "version-000000002-b", version(2, "b", 20, v1), "version-000000003-a", version(3, "a", 0, version(2, "b", 20, v1))),
			func(f *Facts) {
				own(f)
				f.Mode, f.Recovered, f.Tainted, f.Ingested, f.Logs[1].Size = ModeReplaying, true, true, 20, 20
				f.Logs = append(f.Logs, LogFact{Name: log(3, "a"), Size: 0})
			}, "fetch log-000000003-a from a; say:err-replay-stop"},
		{"all own logs are known, also after a gap", map[string]string{"primary": "b", "actual-a/is-primary": "0", "replay-b": "log-000000002-b,0,50",
			"version-000000002-b": version(2, "b", 50, v1), "version-000000005-b": version(5, "b", 7, version(2, "b", 50, v1))}, own,
			"recover up to log-000000005-b,7 force=false"},
		{"the writer discarded a damaged part", map[string]string{"version-000000004-a": version(4, "a", 0, version(1, "a", 90, ""))},
			func(f *Facts) {
				f.Ingested, f.Damaged, f.DamagedAt, f.Refetches = 90, "checksum", 90, MaxRefetches
			},
			"stop-fetch; say:err-replay-stop; refetch log-000000001-a at 90"},
		{"numbers may be left out", map[string]string{"version-000000004-a": version(4, "a", 0, v1)}, func(f *Facts) { f.Fetch = nil },
			"fetch log-000000004-a from a"},
		{"the log that b replays was discarded", map[string]string{"replay-b": "log-000000002-a,70,0", "version-000000002-b": version(2, "a", 70, v1),
			"version-000000004-a": version(4, "a", 0, version(1, "a", 60, ""))},
			func(f *Facts) {
				f.Current, f.Ingested, f.Logs, f.Fetch = log(2, "a"), 70, []LogFact{{Name: log(2, "a"), Size: 70}}, nil
			}, "fetch log-000000002-a from a; say:err-splitbrain-detected"},

		// primary
		{"the device appears", ownTree, func(f *Facts) { leading(f); f.Exported = false }, "export"},
		{"primary, nothing to do", ownTree, leading, ""},
		{"the last client has left dirty data", ownTree, func(f *Facts) { leading(f); dirty(f) }, "start writeback"},
		{"a client can overwrite the dirty data", ownTree, func(f *Facts) { leading(f); dirty(f); f.OpenCount = 1 }, ""},
		{"a failed log is replaced by a new one", ownTree, func(f *Facts) { leading(f); f.LogState = LogFailed }, "start logging log-000000003-b"},
		{"a log that another program has removed is replaced by a new one", ownTree, func(f *Facts) { leading(f); f.LogState = LogRemoved }, "replace the removed log by log-000000003-b"},
		{"... before the handover", with("primary", "a"), func(f *Facts) { leading(f); f.LogState = LogRemoved }, "replace the removed log by log-000000003-b"},
		{"... not while marsd stops", with("primary", "a"), func(f *Facts) { leading(f); f.LogState, f.Closing = LogRemoved, true }, "demote"},
		{"rotation by size", ownTree, func(f *Facts) { leading(f); f.RotateSize = 50 }, "rotate log-000000003-b"},
		{"no rotation at the last log numbers", ownTree, func(f *Facts) { leading(f); f.Current.Seq, f.RotateSize = logfile.MaxRotated, 50 }, "say:err-log-numbers"},
		{"... and no handover without a log number", with("primary", "a"), func(f *Facts) { leading(f); f.Current.Seq = logfile.MaxSeq }, "say:inf-primary"},
		{"rotation by marsadm", ownTree, func(f *Facts) {
			leading(f)
			f.Logs = append(f.Logs, LogFact{Name: log(3, "b"), Size: 0})
		}, "rotate log-000000003-b"},
		{"an empty next log of another host means no rotation", ownTree, func(f *Facts) {
			leading(f)
			f.Logs = append(f.Logs, LogFact{Name: log(3, "a-b"), Size: 0})
		}, ""},
		{"demote", with("primary", "(none)"), leading, "demote"},
		{"not designated, device in use", with("primary", "(none)"), func(f *Facts) { leading(f); f.OpenCount = 2 }, "say:inf-primary"},
		{"... a failed log is still replaced by a new one", with("primary", "a"), func(f *Facts) { leading(f); f.OpenCount, f.LogState = 2, LogFailed },
			"say:inf-primary; start logging log-000000003-b"},
		{"... its log is still rotated", with("primary", "a"), func(f *Facts) { leading(f); f.OpenCount, f.RotateSize = 2, 50 }, "say:inf-primary; rotate log-000000003-b"},
		{"... also if it is told to detach", with("todo-b/attach", "0"), func(f *Facts) { leading(f); f.OpenCount, f.LogState = 2, LogFailed }, "say:inf-primary; start logging log-000000003-b"},
		{"... but not if it is no member", with("data-b", ""), func(f *Facts) { leading(f); f.OpenCount, f.LogState = 2, LogFailed }, "say:inf-primary"},
		{"demote with a failed log that may be durable", with("primary", "a"), func(f *Facts) { leading(f); f.LogState = LogFailed }, "demote"},
		{"... that is not durable: log its writes again first", with("primary", "a"), func(f *Facts) {
			leading(f)
			f.Exported, f.LogState, f.Logs[1].Size = false, LogFailed, 20
		}, "start logging log-000000003-b"},
		{"... not while marsd stops", with("primary", "a"), func(f *Facts) {
			leading(f)
			f.Exported, f.LogState, f.Logs[1].Size, f.Closing = false, LogFailed, 20, true
		}, "demote"},
		{"marsd stops, device in use", ownTree, func(f *Facts) { leading(f); f.OpenCount, f.Closing = 2, true }, "demote"},
		{"detach a primary", with("todo-b/attach", "0"), leading, "demote"},
		{"removed by leave-resource --host", with("data-b", ""), leading, "detach"},
	}
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) { r.run(t) })
	}
}

// A secondary c that sees the logs of a handover from a to b and back reports no split brain.
func TestDecideBystanderFollows(t *testing.T) {
	va := version(1, "a", 100, "")
	vb := version(2, "b", 70, va)
	links := map[string]string{
		"size": "4096", "primary": "a", "data-c": "/c", "todo-c/attach": "1", "todo-c/connect": "1", "todo-c/allow-replay": "1",
		"syncstatus-c": "4096", "replay-c": "log-000000001-a,100,0",
		"version-000000001-a": va, "version-000000001-b": va, "version-000000001-c": va,
		"version-000000002-b": vb, "version-000000002-a": vb, "version-000000003-a": version(3, "a", 5, vb),
	}
	s := snapshot(t, links)
	f := Facts{Node: "c", Mode: ModeReplaying, Size: 4096, Heard: true, Current: log(1, "a"), Ingested: 100, Alive: map[string]bool{"a": true},
		Logs: []LogFact{{Name: log(1, "a"), Size: 100}, {Name: log(2, "b"), Size: 70}}}
	got := fmt.Sprint(decide(s, "r0", f))
	if want := "[fetch log-000000003-a from a next log-000000002-b]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
