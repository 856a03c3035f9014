package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"mars/cluster/model/message"
	"mars/cluster/model/space"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// farBehind returns the links and the facts of a primary b in the fifth of its logs of 10 MiB. a has kept up, and the
// unreachable c is in the first one. The dirty bitmap covers c, and half of 100 MiB is free.
func farBehind() (map[string]string, Facts) {
	const logSize = 10 << 20
	links := with(base, "primary", "b", "actual-a/is-primary", "0", "actual-b/is-primary", "1",
		"replay-a", "log-000000005-b,0,0", "replay-b", "log-000000005-b,0,0", "replay-c", "log-000000001-b,0,0",
		"version-000000001-c", version(1, "b", 0, ""))
	for _, m := range []string{"a", "c"} {
		links["syncstatus-"+m] = "4096"
		for _, name := range []string{"attach", "connect", "sync", "allow-replay"} {
			links["todo-"+m+"/"+name] = "1"
		}
	}
	f := Facts{Node: "b", Mode: ModeLogging, Heard: true, Current: log(5, "b"), Alive: map[string]bool{"a": true},
		Space: space.State{Allowed: true, Free: 50 << 20}}
	link := ""
	for seq := 1; seq <= 5; seq++ {
		link = version(seq, "b", logSize, link)
		links[fmt.Sprintf("version-%09d-a", seq)] = link
		links[fmt.Sprintf("version-%09d-b", seq)] = link
		f.Logs = append(f.Logs, LogFact{Name: log(seq, "b"), Size: logSize})
	}
	f.Absence = &AbsenceFacts{RegionsFrom: 1, GranulesFrom: 1, Total: 100 << 20, Reserve: 4 << 20}
	return links, f
}

// withoutFetch adds the message by which c reports that it lacks the space to fetch.
func withoutFetch(links map[string]string) map[string]string {
	stopped := message.Message{Text: "c does not fetch", Reason: message.Reason{Code: message.NoSpace}}
	text, reason := message.Published{Message: stopped, Real: 1e9, Lamport: 1e9}.Values()
	return with(links, "actual-c/msg-"+message.KeyFetch, text, "actual-c/reason-"+message.KeyFetch, reason)
}

// withDamage adds the message by which c reports that each source has sent the log of that number damaged.
func withDamage(links map[string]string, seq int) map[string]string {
	stopped := message.Message{Text: "damaged", Reason: message.NoSource.With(message.Path, log(seq, "b").String())}
	text, reason := message.Published{Message: stopped, Real: 1e9, Lamport: 1e9}.Values()
	return with(links, "actual-c/msg-"+message.KeyRefetch, text, "actual-c/reason-"+message.KeyRefetch, reason)
}

func TestAbsence(t *testing.T) {
	const (
		watches = "watch [c] crowding=[]"
		records = "record changes from log-000000001-b; "
		givesUp = "judge c given-up=true outdated=false; " + watches
		acquits = "judge c given-up=false outdated=false"
	)
	tree := func(pairs ...string) map[string]string { return with(map[string]string{}, pairs...) }
	record := func(f *Facts) *AbsenceFacts { return f.Absence }
	unrecorded := func(f *Facts) { record(f).GranulesFrom = 0 }
	short := func(f *Facts) { f.Space.Level = space.LevelWarn }
	usedUp := func(f *Facts) { f.Space.Level = space.LevelPurge }
	fifthLeft := func(f *Facts) { f.Space.Free = 20 << 20 }
	burst := func(f *Facts) { record(f).Fall = 20 << 20 }
	larger := func(f *Facts) { record(f).Total = 1 << 30 }
	deleted := func(f *Facts) { f.Logs = f.Logs[4:] }
	answers := func(f *Facts) {
		f.Alive["c"] = true
		record(f).Changed = map[string]int64{"c": 1 << 20}
	}
	const (
		outdates    = "judge c given-up=true outdated=true; "
		watchesBoth = "watch [a c] crowding=[]"
	)
	withoutA := func(f *Facts) { f.Alive["a"] = false }
	standby := func(f *Facts) {
		f.Failover = &FailoverFacts{Record: schema.RoleRecord{Standbys: []schema.Standby{{Node: "c"}}}}
	}
	givenUp := tree("defaults/overdue-c", `{"given_up":true,"log":1,"for_space":true}`)
	links, _ := farBehind()
	returned := with(givenUp, "replay-c", "log-000000005-b,0,0", "version-000000005-c", links["version-000000005-b"])
	tagOfA := schema.Buildtag.Of("a").Path
	asks := tree("../"+tagOfA, "x", "actual-a/trailing", `{"crowding":["c"]}`)
	_, level := schema.Capability.Of("a").To(schema.Capable{Level: 7, Tag: "x"})
	returns := tree("defaults/auto-resync", "1", "../actual-c/buildtag", "x", "../actual-c/capability", level)
	_, level08 := schema.Capability.Of("c").To(schema.Capable{Level: 8, Tag: "x"})
	unset := tree("../actual-c/buildtag", "x", "../actual-c/capability", level)
	backup := with(returns, "../todo-global/backup-c", "r0")
	_, window := schema.Retained.Of("r0", "c").To(schema.TimelineState{Keep: 3600})
	_, archive := schema.Archived.Of("r0", "c").To(schema.ArchiveState{Target: "/archive", Keep: 3600})
	room := func(mib, total int64) map[string]string {
		return with(returns, "../actual-c/log-room", fmt.Sprintf(`{"bytes":%d,"total":%d,"short":true}`, mib<<20, total<<20))
	}
	tooSmall := withoutFetch(room(8, 16))
	lostLog := version(2, "c", 100, links["version-000000001-b"])
	onLostBranch := tree("version-000000001-c", links["version-000000001-b"], "version-000000002-c", lostLog)
	for seq := 3; seq <= 9; seq++ {
		lostLog = version(seq, "c", 100, lostLog)
		onLostBranch[fmt.Sprintf("version-%09d-c", seq)] = lostLog
	}
	onLostBranch["replay-c"] = "log-000000009-c,100,0"
	oneAhead := with(tooSmall, "replay-a", "log-000000002-b,0,0", "replay-b", "log-000000002-b,0,0")

	for _, r := range []row{
		{"the record begins early", nil, unrecorded, records + watches},
		{"there is space", nil, fifthLeft, watches},
		{"space is short", nil, short, givesUp},
		{"a burst can still end in time", nil, all(fifthLeft, burst), watches},
		{"it is about to use the space up", nil, all(burst, func(f *Facts) { f.Space.Free = 12 << 20 }), givesUp},
		{"the member returns by itself", returns, fifthLeft, givesUp},
		{"... so a small part of the space is enough", returns, all(short, larger), givesUp},
		{"it does so by default", with(unset, "../actual-c/capability", level08), fifthLeft, givesUp},
		{"but not before version 0.8", unset, fifthLeft, watches},
		{"a protected copy does not", with(returns, "actual-c/protected", "1"), fifthLeft, watches},
		{"a delayed copy does not", with(returns, "todo-c/replay-delay", "3600"), fifthLeft, watches},
		{"a backup node does not", backup, all(short, larger), watches},
		{"... but causes no emergency mode", backup, all(usedUp, larger), givesUp},
		{"its past would get a gap", with(returns, "actual-c/timeline", window), all(short, larger), watches},
		{"its archive would get a gap", with(returns, "actual-c/archive", archive), all(short, larger), watches},
		{"the record comes first", nil, all(short, unrecorded), records + watches},
		{"it has failed", nil, all(short, unrecorded, func(f *Facts) { record(f).Failed = true }), records + givesUp},
		{"this disk is younger", nil, all(short, unrecorded, func(f *Facts) { record(f).RegionsFrom = 3 }), givesUp},
		{"other files take the space", nil, all(usedUp, func(f *Facts) { record(f).Total = 100 << 30 }), watches},
		{"a past takes the space", nil, all(short, larger), watches},
		{"it has given that back", nil, all(usedUp, larger), givesUp},
		{"near the emergency limit", nil, func(f *Facts) { f.Space.Limit = 47 }, givesUp},
		{"no emergency mode", nil, all(usedUp, func(f *Facts) { f.Space.Allowed = false }), watches},
		{"a standby", nil, all(usedUp, standby), watches},
		{"a FLUSH needs it", tree("sync-mode", "sync,2"), usedUp, watches},
		{"another member confirms", tree("sync-mode", "sync,1"), short, givesUp},
		{"paused", tree("todo-c/allow-replay", "0"), all(answers, short), givesUp},
		{"slow", nil, all(answers, short), watches},
		{"hopelessly slow", nil, all(answers, usedUp), givesUp},
		{"it has higher numbers on a lost branch", onLostBranch, all(answers, usedUp), givesUp},
		{"its log exceeds its own room", tooSmall, answers, givesUp},
		{"... and is the last finished one", oneAhead, answers, givesUp},
		{"... but it still fetches", room(8, 16), answers, watches},
		{"... but it would need a command", with(tooSmall, "defaults/auto-resync", "0"), answers, watches},
		{"... but it is a standby", tooSmall, all(answers, standby), watches},
		{"... because other files fill its space", withoutFetch(room(8, 1024)), answers, watches},
		{"... as each log would", withoutFetch(room(1, 2)), answers, watches},
		{"its room has other logs", withoutFetch(room(14, 16)), answers, watches},
		{"no member has its log intact", withDamage(tree(), 1), answers, outdates + watches},
		{"... but the bitmap comes first", withDamage(tree(), 1), all(answers, unrecorded), records + watches},
		{"... but an absent member may have it", withDamage(tree(), 1), all(answers, withoutA), watchesBoth},
		{"... for which no automatic resync waits", withDamage(returns, 1), all(answers, withoutA), outdates + watchesBoth},
		{"... but this disk lacks that log", withDamage(tree("replay-b", "log-000000001-b,0,0"), 1), answers, watches},
		{"the damage was in another log", withDamage(tree(), 2), answers, watches},
		{"its changes are measured", nil, func(f *Facts) { f.Alive["c"] = true }, "measure changes; " + watches},
		{"a secondary only asks", tree("primary", "a"), short, "watch [c] crowding=[c]"},
		{"also during its sync", tree("primary", "a", "syncstatus-b", "0"), short, "watch [c] crowding=[c]"},
		{"a secondary has asked", asks, all(), givesUp},
		{"the verdict stays", givenUp, all(), watches},
		{"the logs are deleted", givenUp, deleted, "judge c given-up=true outdated=true; " + watches},
		{"its new position arrives first", with(returned, "replay-c", "log-000000005-b,10485760,0", "todo-c/attach", "0"), all(answers, deleted), acquits},
		{"its sync runs", with(returned, "syncstatus-c", "0"), all(answers, deleted), acquits},
		{"it has returned", returned, all(answers, deleted), "end the record of changes; " + acquits},
	} {
		t.Run(r.name, func(t *testing.T) {
			links, f := farBehind()
			maps.Copy(links, r.tree)
			r.facts(&f)
			d := newDecision(snapshot(t, links), "r0", f)
			planAbsence(d.Decision)
			if got := strings.Join(lists.Map(d.Actions, Action.String), "; "); got != r.want {
				t.Errorf("\n got %s\nwant %s", got, r.want)
			}
		})
	}
}

// TestPurgeAwaitsRecords: the logs of the given-up c stay until a and b have read them, unless space runs out.
func TestPurgeAwaitsRecords(t *testing.T) {
	const (
		everywhere = "purge 4 logs up to log-000000004-b everywhere=true"
		here       = "purge 4 logs up to log-000000004-b everywhere=false"
	)
	links, _ := farBehind()
	reads := with(withRoom(links, "a", 64, true),
		"actual-a/is-attached", "1", "defaults/overdue-c", `{"given_up":true,"log":1,"for_space":true}`)
	hasRead := with(reads, "actual-a/trailing", `{"recorded":["c"]}`)
	unrecorded := func(f *Facts) { f.Absence.GranulesFrom = 0 }
	failed := func(f *Facts) { f.Absence.Failed = true }
	burst := func(f *Facts) { f.Absence.Fall = 60 << 20 }
	usedUp := func(f *Facts) { f.Space.Level = space.LevelPurge }
	for _, r := range []row{
		{"the primary waits for a secondary", reads, all(), ""},
		{"... until that has read the logs", hasRead, all(), everywhere},
		{"... or is silent", reads, func(f *Facts) { f.Alive = nil }, everywhere},
		{"... or has closed its disk", with(reads, "actual-a/is-attached", "0"), all(), everywhere},
		{"... or is full", with(reads, "../"+schema.SpaceLevel.Of("a").Path, "2"), all(), everywhere},
		{"its own space is used up", reads, usedUp, everywhere},
		{"a burst would use it up", reads, burst, everywhere},
		{"a new primary waits for its own record", hasRead, unrecorded, ""},
		{"so does a secondary", reads, all(onSecondary, unrecorded), ""},
		{"... until that has the logs", reads, onSecondary, here},
		{"... or has failed", reads, all(onSecondary, unrecorded, failed), here},
		{"... or its space is used up", reads, all(onSecondary, unrecorded, usedUp), here},
	} {
		t.Run(r.name, func(t *testing.T) {
			_, f := farBehind()
			f.Space.Level = space.LevelWarn
			r.facts(&f)
			d := newDecision(snapshot(t, r.tree), "r0", f)
			d.purge()
			if got := strings.Join(lists.Map(d.Actions, Action.String), "; "); got != r.want {
				t.Errorf("\n got %s\nwant %s", got, r.want)
			}
		})
	}
}

// onSecondary turns the facts of farBehind into those of a.
func onSecondary(f *Facts) {
	f.Node = "a"
	f.Mode = ModeReplaying
	f.Alive = map[string]bool{"b": true}
}

func TestSecondaryReportsRecord(t *testing.T) {
	for firstRead, want := range map[int][]string{0: nil, 1: {"c"}, 2: nil} {
		links, f := farBehind()
		onSecondary(&f)
		f.Absence.GranulesFrom = firstRead
		d := newDecision(snapshot(t, links), "r0", f)
		planAbsence(d.Decision)
		watch, _ := d.Actions[len(d.Actions)-1].(WatchAbsence)
		if got := watch.Report.Recorded; !slices.Equal(got, want) {
			t.Errorf("with a record from log %d on it reports %v, want %v", firstRead, got, want)
		}
	}
}
