package plan

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"mars/symlinktree"
)

// While c was cut off it became primary by force. The other members removed it from the resource and continued in log 1.
// They ignore the logs of c, unless c wrote them as the last common primary.
func TestDecideAfterMemberHasLeft(t *testing.T) {
	fork := version(1, "a", 60, "")
	two := version(2, "c", 50, v1)
	left := func(more ...string) map[string]string {
		return with(map[string]string{"data-c": symlinktree.Deleted, "version-000000001-c": fork, "version-000000002-c": version(2, "c", 50, fork),
			"version-000000003-c": version(3, "c", 7, version(2, "c", 50, fork))}, more...)
	}
	same := []string{"version-000000001-c", v1, "version-000000002-c", two, "version-000000003-c", version(3, "c", 7, two)}
	lastPrimary := append(same, "primary", "c", "actual-a/is-primary", "0")
	// A cleanup job has deleted the version links below 7: those of the fork, and of the first log of c after it.
	seven, sevenC := version(7, "b", 10, version(6, "b", 10, "")), version(7, "c", 10, version(6, "c", 10, ""))
	eight, eightC := version(8, "b", 50, seven), version(8, "c", 10, sevenC)
	trimmed := with(base, "data-c", symlinktree.Deleted, "primary", "b", "actual-a/is-primary", "0", "replay-a", "log-000000008-b,50,0", "replay-b", "log-000000008-b,0,50",
		"version-000000001-a", "", "version-000000001-b", "", "version-000000007-a", seven, "version-000000007-b", seven, "version-000000008-a", eight, "version-000000008-b", eight,
		"version-000000007-c", sevenC, "version-000000008-c", eightC, "version-000000009-c", version(9, "c", 7, eightC))
	inEight := func(f *Facts) {
		idle(f)
		f.Recovered, f.Current, f.Ingested, f.Logs = true, log(8, "b"), 50, []LogFact{{Name: log(8, "b"), Size: 50}}
	}
	unfetched := func(f *Facts) { f.Fetch = nil }
	inTwo := func(f *Facts) {
		f.Current, f.Ingested, f.Fetch = log(2, "c"), 50, nil
		f.Logs = []LogFact{{Name: log(2, "c"), Size: 50}}
	}
	for _, r := range []row{
		{"while c is a member this is a split brain", left("data-c", "/c"), unfetched, "say:err-splitbrain-detected"},
		{"the others continue", left(), unfetched, "fetch log-000000001-a from a"},
		{"... also if c left at the very end", left(same...), nil, ""},
		{"... and change to the next log", left("version-000000002-a", version(2, "a", 0, v1)), func(f *Facts) {
			f.Logs, f.Fetch = append(f.Logs, LogFact{Name: log(2, "a"), Size: 0}), nil
		},
			"fetch log-000000002-a from a; next log-000000002-a"},
		{"... also after a restart, when the fork is not known any more", trimmed, inEight, "start logging log-000000009-b"},
		{"... the last primary has left, and its oldest version link is the one after the last common log", with(trimmed, "version-000000007-c", seven, "version-000000008-c", eight,
			"version-000000009-c", version(9, "c", 7, eight), "version-000000010-c", version(10, "c", 7, version(9, "c", 7, eight))), inEight,
			"say:inf-primary; fetch log-000000009-c from c; replay true"},
		{"a gap in its history does not matter", left("version-000000014-c", strings.Replace(hole14, "-a", "-c", 1)), nil, ""},
		{"the old primary has restarted", left("primary", "b", "actual-a/is-primary", "0", "version-000000001-a", v1), idle, "start logging log-000000002-b"},
		{"the last primary has left: its log is followed", left(lastPrimary...), unfetched, "say:inf-primary; fetch log-000000002-c from c"},
		{"... by a replica in that log as well", left(append(lastPrimary, "replay-b", "log-000000002-c,50,0", "version-000000002-b", two)...), inTwo, "say:inf-primary; fetch log-000000003-c from c"},
		{"... by the designated primary as well", left(append(lastPrimary, "primary", "b")...), unfetched, "say:inf-primary; fetch log-000000002-c from c"},
		{"a member is on its branch: a split brain", left("replay-a", "log-000000002-c,9,0", "version-000000002-a", version(2, "c", 9, fork)), unfetched, "say:err-splitbrain-detected"},
		{"the primary begins a log, which ends the ambiguity", left("primary", "b", "replay-b", "log-000000002-b,50,0", "version-000000002-b", version(2, "b", 50, v1), "actual-b/is-primary", "1",
			"actual-a/is-primary", "0", "version-000000001-c", v1, "version-000000002-c", "", "version-000000003-c", version(3, "c", 7, version(2, "b", 50, v1))), leading, "rotate log-000000003-b"},

		{"the designated primary has copies of its logs: they count", left(append(same, "primary", "b", "version-000000001-a", version(1, "a", 120, ""))...), func(f *Facts) {
			f.Fetch, f.Alive = nil, map[string]bool{}
			f.Logs = append(f.Logs, LogFact{Name: log(2, "c"), Size: 50}, LogFact{Name: log(3, "c"), Size: 7})
		}, "next log-000000002-c"},
		{"the designated primary has left: the actual one is designated", left("primary", "c", "actual-a/is-primary", "0"), leading, "redesignate"},
		{"... not if another node is designated", left("primary", "a", "actual-a/is-primary", "0"), leading, "demote"},
		{"... nor if another member is primary as well", left("primary", "c", "actual-a/is-primary", "1"), leading, "say:inf-primary; demote"},
		{"... nor if it is not known to have left", left("primary", "c", "actual-a/is-primary", "0", "data-c", ""), leading, "demote"},
	} {
		t.Run(r.name, r.run)
	}
}

// TestLeftovers: a node deletes its own status links when it was removed from the resource, no others, and not before.
func TestLeftovers(t *testing.T) {
	const gone = symlinktree.Deleted
	status := map[string]string{"actual-b/is-attached": "1", "actual-b/open-count": "2", "actual-b/if-on": gone, "syncsource-b": "a,log-000000001-a,9"}
	for _, k := range []struct {
		name   string
		change map[string]string // added to base; "" removes a link
		want   string
	}{
		{"member", nil, ""},
		{"the membership is unknown", map[string]string{"data-b": ""}, ""},
		{"removed", map[string]string{"data-b": gone}, "actual-b/is-attached actual-b/open-count replay-b syncsource-b syncstatus-b"},
		{"removed, position deleted", map[string]string{"data-b": gone, "replay-b": gone}, "actual-b/is-attached actual-b/open-count syncsource-b syncstatus-b"},
		{"guest", map[string]string{"data-b": gone, "device-b": "r0"}, ""},
		{"no member is left", map[string]string{"data-a": gone, "data-b": gone, "data-c": gone},
			"actual-b/is-attached actual-b/open-count replay-b syncsource-b syncstatus-b version-000000001-b"},
	} {
		links := map[string]string{}
		for _, m := range []map[string]string{base, status, k.change} {
			maps.Copy(links, m)
		}
		var got []string
		for _, path := range LeftoverLogs(snapshot(t, links), "r0", "b") {
			got = append(got, strings.TrimPrefix(path, "resource-r0/"))
		}
		slices.Sort(got)
		if s := strings.Join(got, " "); s != k.want {
			t.Errorf("%s: %q, want %q", k.name, s, k.want)
		}
	}
}
