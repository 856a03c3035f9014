package plan

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"mars/cluster/model/message"
	"mars/cluster/model/space"
)

// The message about emergency mode names its cause, and the message of a secondary tells the operator what to do and
// when.
func TestEmergencyMessages(t *testing.T) {
	limit := func(s *space.State) { s.Emergency, s.Limit = true, 30 }
	for _, c := range []struct {
		name  string
		tree  map[string]string
		facts func(f *Facts)
		key   string
		want  []string
	}{
		{"full", primaryTree(nil), withSpace(level(4)), ReasonEmergency, []string{"level 4 of 4"}},
		{"limit of the resource", primaryTree(nil), withSpace(limit), ReasonEmergency, []string{"less than 30%", "set-emergency-limit"}},
		{"not enough free yet", primaryTree(nil), withSpace(func(s *space.State) { s.Level, s.Emergency = 2, true }), ReasonEmergency, []string{"was used up", "level 2"}},
		{"a quota", primaryTree(nil), withSpace(level(0), full, func(f *Facts) { f.LogSize = 0 }), ReasonEmergency, []string{"quota"}},
		{"about to end", primaryTree(nil), withSpace(level(0), func(f *Facts) { f.LogState, f.Current = LogBypassed, log(13, "b") }), ReasonEmergency, []string{"about to end"}},
		{"secondary, while it lasts", map[string]string{"replay-a": "log-000000015-a,0,0", "version-000000014-a": hole14, "actual-a/has-emergency": "1"}, nil, ReasonHole, []string{"is out of date", "when that is over, marsadm invalidate"}},
		{"secondary, afterwards", map[string]string{"replay-a": "log-000000015-a,0,0", "version-000000014-a": hole14, "actual-a/has-emergency": "0"}, nil, ReasonHole, []string{"is out of date", "; marsadm invalidate"}},
		{"secondary that lacks a deleted log before the gap", linksAfterGap("syncstatus-b", "4096", "version-000000001-a", version(1, "a", 200, ""),
			"defaults/overdue-b", `{"given_up":true,"log":1,"outdated":true}`), nil, ReasonHole, []string{"is out of date", "; marsadm invalidate"}},
		{"secondary that has discarded data", map[string]string{"replay-a": "log-000000015-a,0,0", "version-000000014-a": hole14, "version-000000001-a": version(1, "a", 60, "")}, nil, ReasonSplitBrain, []string{"decide for one side"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			links := maps.Clone(base)
			maps.Copy(links, c.tree)
			f := caughtUpFacts()
			if c.facts != nil {
				c.facts(&f)
			}
			for _, a := range decide(snapshot(t, links), "r0", f) {
				if m, ok := a.(Say); ok && m.Key == c.key {
					for _, w := range c.want {
						if !strings.Contains(m.Text, w) {
							t.Errorf("the message is %q, want %q in it", m.Text, w)
						}
					}
					if strings.Contains(m.Text, "level 0") {
						t.Errorf("the message names level 0: %q", m.Text)
					}
					return
				}
			}
			t.Error("no message about emergency mode")
		})
	}
}

func TestDecideSpace(t *testing.T) {
	limit := func(s *space.State) { s.Emergency = true }
	near := func(s *space.State) { s.Near = true }
	forbidden := func(s *space.State) { s.Level, s.Emergency, s.Allowed = 4, true, false }
	lagging := map[string]string{"version-000000001-a": version(1, "a", 300, "")}
	rows := []row{
		{"primary, level 1: logs that no member needs are deleted", primaryTree(nil), withSpace(level(1)), "say:wrn-space-low; purge 1 logs up to log-000000001-a everywhere=true"},
		{"primary, level 0: no log is deleted", primaryTree(nil), withSpace(level(0)), ""},
		{"primary near the limit of the resource: the same", primaryTree(nil), withSpace(near), "purge 1 logs up to log-000000001-a everywhere=true"},
		{"a member still needs the log", primaryTree(map[string]string{"replay-c": "log-000000001-a,50,0"}), withSpace(level(1)), "say:wrn-space-low"},
		{"... but it is before a gap, where no log helps it", beforeGap("100"), withSpace(level(1), afterGap), "say:wrn-space-low; purge 1 logs up to log-000000001-a everywhere=true"},
		{"... and has not replayed everything before the gap", beforeGap("50"), withSpace(level(1), afterGap), "say:wrn-space-low"},
		{"a member is joining", primaryTree(map[string]string{"replay-c": ""}), withSpace(level(1)), "say:wrn-space-low"},
		{"a large log that all members are in is rotated", primaryTree(nil),
			withSpace(level(1), func(f *Facts) { f.LogSize, f.Logs = 2<<20, f.Logs[1:] }), "say:wrn-space-low; rotate log-000000003-b"},
		{"... not while a member is in an earlier one", primaryTree(map[string]string{"replay-c": "log-000000001-a,50,0"}),
			withSpace(level(1), func(f *Facts) { f.LogSize = 2 << 20 }), "say:wrn-space-low"},
		{"primary, level 4: emergency mode", primaryTree(nil), withSpace(level(4)), "say:err-space-low; say:err-emergency; bypass log, next log-000000013-b"},
		{"primary, limit of the resource: the same", primaryTree(nil), withSpace(limit), "say:err-emergency; bypass log, next log-000000013-b"},
		{"the next number is after all used ones", primaryTree(map[string]string{"maxnr": "7"}), withSpace(limit), "say:err-emergency; bypass log, next log-000000018-b"},
		{"... and after those of other members", primaryTree(map[string]string{"version-000000009-c": version(9, "c", 1, "")}), withSpace(limit), "say:err-emergency; bypass log, next log-000000020-b"},
		{"emergency mode is not allowed", primaryTree(nil), withSpace(forbidden), "say:err-space-low; purge 1 logs up to log-000000001-a everywhere=true"},
		{"busy: later", primaryTree(nil), withSpace(limit, func(f *Facts) { f.Busy = "rotate" }), "say:err-emergency"},
		{"no longer designated, and in use: the same", primaryTree(map[string]string{"primary": "a"}), withSpace(limit, func(f *Facts) { f.OpenCount = 1 }),
			"say:inf-primary; say:err-emergency; bypass log, next log-000000013-b"},
		{"... not in use: no gap is necessary", primaryTree(map[string]string{"primary": "a"}), withSpace(limit), "demote"},
		{"a new device waits for emergency mode", primaryTree(nil),
			withSpace(limit, func(f *Facts) { f.Exported = false }), "say:err-emergency; bypass log, next log-000000013-b"},
		{"in emergency mode: the device appears", primaryTree(nil), withSpace(limit, func(f *Facts) { f.Exported, f.LogState, f.Logs = false, LogBypassed, nil }),
			"say:err-emergency; export"},
		{"in emergency mode: no rotation, but logs are deleted", primaryTree(nil), withSpace(limit, func(f *Facts) { f.LogState, f.RotateSize = LogBypassed, 1 }),
			"say:err-emergency; purge 1 logs up to log-000000001-a everywhere=true"},
		{"emergency mode is over: the log after the gap", primaryTree(nil), withSpace(level(0), func(f *Facts) { f.LogState, f.Current = LogBypassed, log(13, "b") }),
			"say:err-emergency; start logging log-000000013-b"},
		{"the log had no space, and the file system has none", primaryTree(nil), withSpace(level(2), full), "say:err-space-low; say:err-emergency; bypass log, next log-000000013-b"},
		{"the log had no space, but now there is some: another log", primaryTree(nil), withSpace(level(0), full), "start logging log-000000003-b"},
		{"... unless nothing could be written to this one", primaryTree(nil), withSpace(level(0), full, func(f *Facts) { f.LogSize = 0 }),
			"say:err-emergency; bypass log, next log-000000013-b"},
		{"a log that failed for another reason is replaced first", primaryTree(nil), withSpace(level(4), func(f *Facts) { f.LogState = LogFailed }),
			"say:err-space-low; purge 1 logs up to log-000000001-a everywhere=true; start logging log-000000003-b"},

		{"secondary, level 2: it keeps what it has not replayed", nil, secondary(level(2)), "say:err-space-low"},
		{"secondary, level 2: copies that all members have replayed are deleted, here only", thirdLog("replay-a", "log-000000003-a,0,0", "replay-c", "log-000000003-a,0,0"), inThirdLog,
			"say:err-space-low; purge 2 logs up to log-000000002-a everywhere=false"},
		{"... but none that another member has not replayed, although its writer is alive", thirdLog("replay-a", "log-000000003-a,0,0", "replay-c", "log-000000002-a,5,0"), inThirdLog,
			"say:err-space-low; purge 1 logs up to log-000000001-a everywhere=false"},
		{"... and none while a member is joining", thirdLog("replay-a", "log-000000003-a,0,0"), inThirdLog, "say:err-space-low"},
		{"secondary, level 3: fetching stops, with a message", lagging, secondary(level(3)), "say:err-space-low; say:inf-fetch; stop-fetch"},
		{"secondary, level 2: fetching continues", lagging, secondary(level(2)), "say:err-space-low"},
		{"secondary, limit of the resource: fetch stops", lagging, secondary(limit), "say:inf-fetch; stop-fetch"},
		{"designated, level 3: it has to catch up", with(lagging, "primary", "b", "actual-a/is-primary", "0"), secondary(level(3)), "say:err-space-low"},
		{"designated, level 4: fetching stops", with(lagging, "primary", "b", "actual-a/is-primary", "0"), secondary(level(4)), "say:err-space-low; say:inf-fetch; stop-fetch"},
		{"before a gap", map[string]string{"replay-a": "log-000000015-a,0,0", "version-000000014-a": hole14}, nil, "stop-fetch; say:err-log-not-contiguous"},
		{"a gap in another history does not matter", map[string]string{"version-000000014-c": hole14}, nil, ""},
		{"a sync starts over if its source is after a gap, but not during emergency mode", map[string]string{"replay-a": "log-000000015-a,0,0", "version-000000014-a": hole14, "syncstatus-b": "1024", "actual-a/is-emergency": "1"}, nil,
			"stop-fetch; restart sync; say:inf-sync-start"},
		{"... and is stopped first if it runs", map[string]string{"replay-a": "log-000000015-a,0,0", "version-000000014-a": hole14, "syncstatus-b": "1024", "actual-a/is-emergency": "1"}, func(f *Facts) { f.Syncing = "a" },
			"stop-fetch; stop-sync; say:inf-sync-start"},
		{"no sync from a primary in emergency mode", map[string]string{"syncstatus-b": "0", "actual-a/is-emergency": "1"}, nil, "say:inf-sync-start"},
		{"no sync before its turn", map[string]string{"syncstatus-b": "0"}, func(f *Facts) { f.SyncQueued = true }, "say:inf-sync-start"},
		{"a sync that has lost its turn stops", map[string]string{"syncstatus-b": "0"}, func(f *Facts) { f.SyncQueued, f.Syncing = true, "a" }, "stop-sync; say:inf-sync-start"},
		{"after its own gap, and others continued from before it", map[string]string{"primary": "c", "actual-a/is-primary": "", "actual-c/is-primary": "1",
			"replay-c": "log-000000002-c,0,9", "version-000000002-c": version(2, "c", 9, v1), "replay-b": "log-000000015-b,0,0",
			"version-000000014-b": holeOf("b"), "version-000000015-b": version(15, "b", 0, holeOf("b"))},
			func(f *Facts) {
				f.Current, f.Ingested, f.Recovered, f.Fetch = log(15, "b"), 0, true, nil
				f.Logs = []LogFact{{Name: log(15, "b"), Size: 0}}
			}, "say:err-splitbrain-detected"},
		{"restarted in emergency mode: the log after the gap", map[string]string{"primary": "b", "actual-a/is-primary": "", "replay-b": "log-000000015-b,0,0",
			"version-000000014-b": holeOf("b")},
			func(f *Facts) {
				f.Mode, f.Current, f.Ingested, f.Fetch, f.Logs = ModeIdle, log(15, "b"), 0, nil, nil
				level(4)(&f.Space)
			}, "say:err-space-low; start logging log-000000015-b"},
	}
	for _, r := range rows {
		t.Run(r.name, r.run)
	}
}

// beforeGap returns the links after emergency mode of b, which is now in log 15; c is at an offset of log 1.
func beforeGap(at string) map[string]string {
	return primaryTree(map[string]string{"replay-c": "log-000000001-a," + at + ",0", "version-000000002-b": "", "replay-a": "log-000000015-b,100,0", "replay-b": "log-000000015-b,0,500",
		"version-000000014-b": holeOf("b"), "version-000000015-b": version(15, "b", 500, holeOf("b"))})
}

func afterGap(f *Facts) { f.Current, f.Logs[1].Name = log(15, "b"), log(15, "b") }

// primaryFacts makes b the primary, which writes its log 2.
func primaryFacts(f *Facts) {
	f.Mode, f.Recovered, f.Exported, f.Fetch = ModeLogging, true, true, nil
	f.Current, f.Ingested, f.LogSize = log(2, "b"), 500, 500
	f.Logs = []LogFact{{Name: log(1, "a"), Size: 100}, {Name: log(2, "b"), Size: 500}}
	f.Space.Allowed = true
}

func full(f *Facts) { f.LogState = LogFull }

const hole14 = "00000000000000000000000000000000,log-000000014-a,0:"

// holeOf returns hole14 with another host.
func holeOf(host string) string { return strings.Replace(hole14, "-a", "-"+host, 1) }

func inThirdLog(f *Facts) {
	level(2)(&f.Space)
	f.Current, f.Ingested, f.Fetch = log(3, "a"), 0, &FetchFact{Log: log(3, "a"), Peer: "a", Limit: -1}
	f.Logs = []LogFact{{Name: log(1, "a"), Size: 100}, {Name: log(2, "a"), Size: 10}, {Name: log(3, "a"), Size: 0}}
}

func level(l int) func(s *space.State) {
	return func(s *space.State) { s.Level, s.Emergency, s.Free = l, l == space.LevelEmergency, 1<<20 }
}

// primaryTree returns the links of all members while b is primary.
func primaryTree(more map[string]string) map[string]string {
	m := map[string]string{"primary": "b", "actual-a/is-primary": "", "maxnr": "2",
		"replay-a": "log-000000002-b,500,0", "replay-b": "log-000000002-b,0,500", "replay-c": "log-000000002-b,100,0",
		"version-000000002-b": version(2, "b", 500, version(1, "a", 100, "")),
	}
	maps.Copy(m, more)
	return m
}

func secondary(set func(s *space.State)) func(f *Facts) {
	return func(f *Facts) { set(&f.Space) }
}

// thirdLog returns the links while a writes its third log, which the secondary b replays.
func thirdLog(more ...string) map[string]string {
	two := version(2, "a", 10, version(1, "a", 100, ""))
	return with(map[string]string{"replay-b": "log-000000003-a,0,0", "version-000000002-a": two, "version-000000002-b": two,
		"version-000000003-a": version(3, "a", 0, two), "version-000000003-b": version(3, "a", 0, two)}, more...)
}

func with(m map[string]string, kv ...string) map[string]string {
	m = maps.Clone(m)
	for i := 0; i < len(kv); i += 2 {
		m[kv[i]] = kv[i+1]
	}
	return m
}

func withSpace(set func(s *space.State), more ...func(f *Facts)) func(f *Facts) {
	return func(f *Facts) {
		primaryFacts(f)
		set(&f.Space)
		for _, m := range more {
			m(f)
		}
	}
}

// The reported cause of emergency mode is also correct while only --emergency-hold continues it.
func TestEmergencyCause(t *testing.T) {
	for want, state := range map[string]space.State{
		"space for logs is used up": {Level: space.LevelEmergency, Emergency: true, Limit: 10},
		"its emergency limit":       {Emergency: true, Limit: 10},
		"--emergency-hold":          {Emergency: true, Held: true, Limit: 10},
	} {
		d := decision{Decision: &Decision{Facts: Facts{Space: state}}}
		if _, got := d.emergencyCause(true); !strings.Contains(got, want) {
			t.Errorf("%+v: %q, want %q", state, got, want)
		}
	}
}

// Programs tell the causes of these messages apart by their reasons.
func TestMessageReasons(t *testing.T) {
	limit := withSpace(func(s *space.State) { s.Emergency, s.Limit = true, 30 })
	incomplete := map[string]string{"syncstatus-b": "0"}
	for _, c := range []struct {
		tree  map[string]string
		facts func(f *Facts)
		key   string
		want  message.Code
	}{
		{primaryTree(nil), limit, ReasonEmergency, message.EmergencyLimit},
		{primaryTree(nil), withSpace(level(4)), ReasonEmergency, message.Other},
		{nil, func(f *Facts) { f.Space.Emergency = true }, ReasonFetch, message.EmergencyLimit},
		{nil, func(f *Facts) { f.Space.Emergency, f.Space.Level = true, space.LevelFetch }, ReasonFetch, message.NoSpace},
		{nil, func(f *Facts) { f.Logs, f.Alive = nil, nil }, ReasonFetch, message.NoSource},
		{nil, func(f *Facts) { f.Logs, f.FetchError = nil, "x" }, ReasonFetchStalled, message.Other},
		{nil, func(f *Facts) { f.Logs, f.FetchError, f.FetchTimedOut = nil, "x", true }, ReasonFetchStalled, message.TimedOut},
		{incomplete, func(f *Facts) { f.SyncQueued = true }, ReasonSyncStart, message.Queued},
		{incomplete, func(f *Facts) { f.Alive = nil }, ReasonSyncStart, message.Other},
	} {
		links, f := maps.Clone(base), caughtUpFacts()
		maps.Copy(links, c.tree)
		c.facts(&f)
		actions := decide(snapshot(t, links), "r0", f)
		if !slices.ContainsFunc(actions, func(a Action) bool {
			m, _ := a.(Say)
			return m.Key == c.key && m.Reason.Code == c.want
		}) {
			t.Errorf("no message %s with the reason %s: %v", c.key, c.want, actions)
		}
	}
}
