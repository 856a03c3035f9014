package macro

import (
	"maps"
	"strings"
	"testing"

	"mars/cluster/status"
)

func TestDetectSplit(t *testing.T) {
	for _, c := range []struct {
		name    string
		chain   []string
		found   bool
		unknown bool
		after   string
		amounts [2]int64
	}{
		{name: "no member"},
		{name: "one member", chain: []string{"a 1a100: 1a100"}},
		{name: "equal", chain: []string{"a 1a100: 1a100", "b 1a100: 1a100"}},
		{name: "behind in the same log", chain: []string{"a 1a100: 1a100", "b 1a50: 1a50"}},
		{name: "behind, the disk of the writer as well", chain: []string{"a 1a30: 1a100", "b 1a50: 1a60"}},
		{name: "behind by a rotation", chain: []string{"a 2a10: 2a10<1a100 1a100", "b 1a50: 1a60"}},
		{name: "behind by a rotation, at its end", chain: []string{"a 2a10: 2a10<1a100 1a100", "b 1a100: 1a100"}},
		{name: "behind by three rotations", chain: []string{"a 4a10: 4a10<3a30 3a30<2a20 2a20<1a100 1a100", "b 1a70: 1a70"}},
		{name: "handover, not followed yet", chain: []string{"a 1a100: 1a100", "b 2b0: 2b0<1a100 1a100"}},
		{name: "handover, followed", chain: []string{"a 2b0: 2b0<1a100 1a100", "b 2b9: 2b9<1a100 1a100"}},
		{name: "the version link has not arrived, but the previous one", chain: []string{"a 2a10: 1a100", "b 1a50: 1a50"}},
		{name: "zero digests of a new resource prove nothing", chain: []string{"a 1a0: 1a0#0", "b 1a0: 1a0#5"}},

		{
			name: "both wrote a second log", chain: []string{"a 2a40: 2a40<1a100 1a100", "b 2b20: 2b20<1a100 1a100"},
			found: true, after: "log-000000001-a,100", amounts: [2]int64{40, 20},
		},
		{
			name: "forced from behind: the old primary is after the fork", chain: []string{"a 1a150: 1a150", "b 2b20: 2b20<1a100 1a100"},
			found: true, after: "log-000000001-a,100", amounts: [2]int64{50, 20},
		},
		{
			name: "forced from behind, the old primary has not written back", chain: []string{"a 1a90: 1a150", "b 2b20: 2b20<1a100 1a100"},
			found: true, after: "log-000000001-a,100", amounts: [2]int64{50, 20},
		},
		{
			name: "a third member stops before the fork", chain: []string{"b 2b20: 2b20<1a100 1a100", "c 1a80: 1a150"},
		},
		{
			name:  "a third member is after the fork",
			chain: []string{"b 2b20: 2b20<1a100 1a100", "c 1a120: 1a150"}, found: true, after: "log-000000001-a,100", amounts: [2]int64{20, 20},
		},
		{
			name:  "both rotated several times",
			chain: []string{"a 4a5: 4a5<3a30 3a30<2a20 2a20<1a100 1a100", "b 3b7: 3b7<2b9 2b9<1a60 1a60"},
			found: true, after: "log-000000001-a,60", amounts: [2]int64{40 + 20 + 30 + 5, 9 + 7},
		},
		{
			name: "different histories before equal positions", chain: []string{"a 1a100: 1a100#4", "b 1a100: 1a100#5"},
			found: true, amounts: [2]int64{100, 100},
		},
		{
			name: "different histories of an earlier log", chain: []string{"a 2a10: 2a10<1a100#4 1a100#4", "b 1a100: 1a100#5"},
			found: true, amounts: [2]int64{110, 100},
		},
		{
			name: "links are missing", chain: []string{"a 3a10:", "b 1a50: 1a50"}, unknown: true,
		},
		{
			name: "a member that joined late has no earlier links, but others have them", chain: []string{"a 4a10: 4a10<3a30 3a30<2a20 2a20<1a100 1a100", "b 1a50: 1a50", "c 4a10: 4a10<3a30"},
		},
		{
			name:  "a member that was synced still has links of its former branch",
			chain: []string{"b 4b10: 4b10<3b30 3b30<2b20 2b20<1a100 1a100", "c 1a95: 1a95", "a 4b10: 4b10<3b30 3b30<2b20 2a40<1a90"},
		},
		{
			name:    "... and those of another history do not help",
			chain:   []string{"a 4a10: 4a10<3a30 3a30#7<2a20 2a20<1a100 1a100", "b 1a50: 1a50", "c 4a10: 4a10<3a30#8"},
			unknown: true,
		},
		{
			name: "links are missing, another pair has diverged", chain: []string{"a 3a10:", "b 2b40: 2b40<1a100 1a100", "c 2c20: 2c20<1a100 1a100"},
			found: true, after: "log-000000001-a,100", amounts: [2]int64{40, 20},
		},
		{
			name: "both wrote a second log, and earlier links are missing", chain: []string{"a 2a40: 2a40", "b 2b20: 2b20"}, found: true, amounts: [2]int64{40, 20},
		},
		{
			name: "joined after an unused log number: the copied link has no predecessor", chain: []string{"a 16a0: 16a0<2b8 2b8<1a5 1a5", "d 16a0: 16a0#5", "b 1a3: 1a3"},
		},
		{
			name: "both continued after a gap in the numbers", chain: []string{"a 5a10: 5a10<3a30 3a30", "b 4b10: 4b10<3a30 3a30"},
			found: true, after: "log-000000003-a,30", amounts: [2]int64{10, 10},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			tree := chain(t, c.chain...)
			s := status.DetectSplit(tree, "r")
			if s.Found != c.found || s.Unknown != c.unknown || s.After != c.after || s.Amount1 != c.amounts[0] || s.Amount2 != c.amounts[1] {
				t.Errorf("got %+v, want found %v, unknown %v, after %q, amounts %v", s, c.found, c.unknown, c.after, c.amounts)
			}
			if (s.Found || s.Unknown) == (s.Reason == "") {
				t.Errorf("the reason is %q; it must be set only for a split brain or an unknown history", s.Reason)
			}
		})
	}
}

// TestBehindHole: a replica before a gap is not part of a split brain, unless it has diverged. In the shorthand,
// #0 marks the version link of a gap.
func TestBehindHole(t *testing.T) {
	const holed = "a 12a5: 12a5<11a0#0 11a0#0 1a100"
	for _, c := range []struct {
		name    string
		chain   []string
		split   bool
		unknown bool
		behind  map[string]string
	}{
		{name: "at the end of the log before the gap", chain: []string{holed, "b 1a100: 1a100"}, behind: map[string]string{"b": "a"}},
		{name: "in the log before the gap", chain: []string{holed, "b 1a50: 1a50"}, behind: map[string]string{"b": "a"}},
		{name: "during emergency mode: the next log has no link yet", chain: []string{"a 12a0: 11a0#0 1a100", "b 1a100: 1a100"}, behind: map[string]string{"b": "a"}},
		{name: "the links before the gap were deleted", chain: []string{"a 12a5: 12a5<11a0#0 11a0#0", "b 1a50: 1a50"}, behind: map[string]string{"b": "a"}},
		{name: "two gaps", chain: []string{"a 23a5: 23a5<22a0#0 22a0#0 12a9<11a0#0 11a0#0 1a100", "b 1a100: 1a100"}, behind: map[string]string{"b": "a"}},
		{name: "synced again", chain: []string{holed, "b 12a3: 12a5<11a0#0 11a0#0"}, behind: map[string]string{"b": "", "a": ""}},
		{name: "synced again, a third member was not", chain: []string{holed, "b 12a3: 12a5<11a0#0 11a0#0", "c 1a100: 1a100"}, behind: map[string]string{"b": "", "c": "a"}},
		{name: "joined afterwards, a third member is before the gap", chain: []string{holed, "b 12a3: 12a5<11a0#0", "c 1a100: 1a100"}, behind: map[string]string{"b": "", "c": "a"}},
		{name: "links of an abandoned branch do not matter", chain: []string{holed, "b 12a3: 12a5<11a0#0 11a0#0 2b9<1a90", "c 1a100: 1a100"}, behind: map[string]string{"c": "a"}},
		{name: "forced primary before the gap", chain: []string{holed, "b 2b7: 2b7<1a100 1a100"}, split: true, behind: map[string]string{"b": ""}},
		{name: "after the fork in the last log before the gap", chain: []string{"a 12a5: 12a5<11a0#0 11a0#0 2a60<1a100 1a100", "b 2b7: 2b7<1a90 1a90"}, split: true},
		{name: "the writer of the gap was synced from another member since", chain: []string{"a 4a11: 4a11<3a5 3a5<1a9 1a9", "d 4a11: 4a11<3a5 3a5", "e 36d5: 36d5<35d0#0"}, unknown: true, behind: map[string]string{"a": "", "e": ""}},
		{name: "no gap", chain: []string{"a 2a10: 2a10<1a100 1a100", "b 1a50: 1a50"}, behind: map[string]string{"b": "", "a": ""}},
		{name: "a missing link is not a gap", chain: []string{"a 3a10:", "b 1a50: 1a50"}, unknown: true, behind: map[string]string{"b": ""}},
	} {
		t.Run(c.name, func(t *testing.T) {
			tree := chain(t, c.chain...)
			if s := status.DetectSplit(tree, "r"); s.Found != c.split || s.Unknown != c.unknown {
				t.Errorf("got %+v, want found %v, unknown %v", s, c.split, c.unknown)
			}
			for host, want := range c.behind {
				if got := status.BehindHole(tree, "r", host); got != want {
					t.Errorf("%s is behind a gap of %q, want %q", host, got, want)
				}
			}
		})
	}
}

// TestBehindHoleWords: the views show a replica before a gap as consistent, but out of date.
func TestBehindHoleWords(t *testing.T) {
	tree := chain(t, "a 12a5: 12a5<11a0#0 11a0#0 1a100", "b 1a100: 1a100")
	maps.Copy(tree, parseTree(t, `resource-r/primary -> a
		resource-r/size -> 4096
		resource-r/syncstatus-b -> 4096
		resource-r/todo-b/attach -> 1
		resource-r/todo-b/connect -> 1
		resource-r/todo-b/allow-replay -> 1
		resource-r/actual-b/is-attached -> 1
		resource-r/actual-b/is-replaying -> 1
		actual-a/time -> 10000.000000000
		actual-b/time -> 10000.000000000`))
	c := testContext(tree, "b")
	look := func() string {
		var out []string
		for _, m := range []string{"diskstate", "replstate", "is-consistent", "is-split-brain", "is-behind-hole", "fetch-reached", "work-reached", "replay-reached", "flags", "diskstate-1and1"} {
			v, err := c.Eval(m)
			if err != nil {
				t.Fatal(err)
			}
			out = append(out, v)
		}
		return strings.Join(out, " ")
	}
	if got, want := look(), "OutDated[H] BehindHole 1 0 1 0 0 1 dCASfR Outdated[H]"; got != want {
		t.Errorf("before the gap: %q, want %q", got, want)
	}
	if r := c.Report("b"); r.BehindHole == nil || *r.BehindHole != "a" || !r.Consistent || r.Split != nil {
		t.Errorf("the report must have the gap and no split brain: %+v", r)
	}
	tree["resource-r/replay-b"] = parseTree(t, "x -> log-000000012-a,5,0")["x"]
	maps.Copy(tree, chain(t, "b: 12a5<11a0#0 11a0#0"))
	if got, want := look(), "UpToDate Replaying 1 0 0 1 1 1 dCASFR Uptodate"; got != want {
		t.Errorf("after a new sync: %q, want %q", got, want)
	}
}

// FuzzDetectSplit: the search for a split brain ends, whatever the links are.
func FuzzDetectSplit(f *testing.F) {
	f.Add("log-000000002-a,5,0", "log-000000001-a,5,0", "11111111111111111111111111111111,log-000000002-a,5:11111111111111111111111111111111,log-000000001-a,5", "x")
	f.Add("log-000000002-a,5,0", "log-000000002-b,5,0", "11111111111111111111111111111111,log-000000002-a,5:11111111111111111111111111111111,log-000000002-a,5", "")
	f.Add("log-000000009-a,5,0", "log-000000002-b,5,0", "11111111111111111111111111111111,log-000000009-a,5:11111111111111111111111111111111,log-000000009-b,5", "y")
	f.Fuzz(func(t *testing.T, ra, rb, v1, v2 string) {
		build := func(a, b string) memTree {
			m := memTree{}
			for p, v := range map[string]string{
				"replay-" + a: ra, "replay-" + b: rb, "version-000000002-" + a: v1, "version-000000009-" + a: v1, "version-000000001-" + a: v2,
				"version-000000002-" + b: v2, "version-000000008-" + b: v1,
			} {
				if v != "" && !strings.ContainsRune(v, 0) {
					e := m["resource-r/"+p]
					e.Path, e.Value, e.Stamp = "resource-r/"+p, v, 1
					m["resource-r/"+p] = e
				}
			}
			return m
		}
		// The results may differ, because the names decide which log is an own one.
		status.DetectSplit(build("a", "b"), "r")
		status.DetectSplit(build("b", "a"), "r")
	})
}

// TestCommonPast: the common position is known only for histories that have diverged.
func TestCommonPast(t *testing.T) {
	for _, c := range []struct {
		name  string
		chain []string
		want  string
	}{
		{"equal", []string{"a 1a100: 1a100", "b 1a100: 1a100"}, ""},
		{"behind", []string{"a 2a10: 2a10<1a100 1a100", "b 1a50: 1a60"}, ""},
		{"split", []string{"a 2a40: 2a40<1a100 1a100", "b 2b20: 2b20<1a100 1a100"}, "log-000000001-a,100"},
		{"other histories", []string{"a 1a100: 1a100#4", "b 1a100: 1a100#5"}, ""},
		{"the other member has no links", []string{"b 1a100: 1a100"}, ""},
	} {
		if got := status.CommonPast(chain(t, c.chain...), "r", "b", "a"); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
