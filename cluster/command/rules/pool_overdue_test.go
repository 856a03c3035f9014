package rules

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/cluster/model/pool"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/logfile"
	"mars/symlinktree"
)

// replacedByC returns fivePools with a complete replacement on c, and with these links: pairs of a name in the resource
// and a value, with blanks between. The primary has the logs from oldest on.
func replacedByC(silent, links string, oldest int, free int64) *status.Context {
	c := fivePools()
	t := c.Tree.(memtree.Tree).With("placement",
		`{"replicas":[{"host":"a","id":"aaaaaaaa"},{"host":"b","id":"bbbbbbbb"},{"host":"c","id":"cccccccc","queued":true}]}`,
		"data-c", "/p/mars.r.cccccccc", "replay-c", "log-000000001-a,0,0", "syncstatus-c", "1048576", "actsize-c", "1048576",
		"pooled-c", `{"id":"cccccccc","used":true}`, "actual-c/is-attached", "1",
		"todo-c/attach", "1", "todo-c/connect", "1", "todo-c/sync", "1", "todo-c/allow-replay", "1").With(strings.Fields(links)...)
	for host := range strings.FieldsSeq(silent) {
		t[schema.Time.Of(host).Path] = "1900.000000000"
	}
	c.Tree = t
	c.Logs = func(string) []logfile.Info { return []logfile.Info{{Name: logfile.Name{Seq: oldest, Host: "a"}}} }
	c.FreeSpace = func() (int64, int64, error) { return free, 100, nil }
	return c
}

func TestPlanOverdue(t *testing.T) {
	const (
		givenUp           = `{"given_up":true,"log":1,"writer":"a"}`
		outdated          = `{"given_up":true,"log":1,"outdated":true,"writer":"a"}`
		stalled           = `{"stalled":"cccccccc,0"}`
		syncs, wasGivenUp = "syncstatus-c 0 ", "defaults/overdue-b " + givenUp + " "
		forSpace          = `{"given_up":true,"log":1,"for_space":true}`
		byHand            = `defaults/copies {"copies":2} placement {"replicas":[{"host":"c","id":"cccccccc","queued":true,"inherits":"b"}]} `
	)
	for name, tt := range map[string]struct {
		silent, links string
		oldest        int           // log of the primary; 0: the first
		free          int64         // percent; 0: all
		still         time.Duration // without progress
		b, c          string        // the verdicts afterwards
	}{
		"all copies are sound":        {still: time.Hour, free: 1},
		"a silent member is replaced": {silent: "b", b: givenUp},
		"... not long enough":         {silent: "b", links: `defaults/copies {"copies":2,"replace_after":200}`},
		"... without replace-after":   {silent: "b", links: wasGivenUp + `defaults/copies {"copies":2}`},
		"... in a minority":           {silent: "b d e"},
		"... and that stays so":       {silent: "b d e", links: wasGivenUp, b: givenUp},
		"the new copy is incomplete":  {silent: "b", links: syncs},
		"... and space is short":      {silent: "b", links: syncs, free: 19, b: givenUp},
		"... near an emergency limit": {silent: "b", links: syncs + "todo-a/emergency-limit 40", free: 50, b: givenUp},
		"... but a has a defect":      {silent: "b", links: syncs + unreadable("a"), free: 19},
		"... or gets a disk error":    {silent: "b", links: syncs + wasGivenUp + "actual-a/disk-error -5", free: 19},
		"it is replaced by hand":      {silent: "b", links: byHand, b: givenUp},
		"... by an incomplete copy":   {silent: "b", links: byHand + syncs},
		"... and returns":             {links: byHand + wasGivenUp},
		"it returns in time":          {links: wasGivenUp},
		"it returns too late":         {links: wasGivenUp, oldest: 2, b: outdated},
		"... and was invalidated":     {links: wasGivenUp + "replay-b log-000000002-a,0,0", oldest: 2},
		"it is given up for space":    {links: "defaults/overdue-b " + forSpace, oldest: 2, b: forSpace},
		"... and then replaced":       {silent: "b", links: "defaults/overdue-b " + forSpace, b: givenUp},
		"a replacement stands still":  {links: syncs, still: time.Minute, c: stalled},
		"... for a short time":        {links: syncs, still: 59 * time.Second},
		"... because it is paused":    {links: syncs + "todo-c/sync 0", still: time.Hour},
		"... because of the primary":  {links: syncs + "actual-a/has-emergency 1", still: time.Hour},
		"... and continues":           {links: "syncstatus-c 4096 defaults/overdue-c " + stalled},
		"... and is not needed":       {links: syncs + "defaults/overdue-c " + stalled, c: `{"stalled":"cccccccc,0","given_up":true,"log":1,"writer":"a"}`},
	} {
		c := replacedByC(tt.silent, tt.links, max(1, tt.oldest), cmp.Or(tt.free, 100))
		after := change.After(c.Tree, PlanOverdue(c, time.Hour, func(string, string) time.Duration { return tt.still })...)
		needs := map[string]bool{}
		for _, need := range history.Read(after, "r").Needs().List {
			needs[need.Member] = true
		}
		for host, want := range map[string]string{"a": "", "b": tt.b, "c": tt.c} {
			if got := schema.Overdue.Of("r", host).Text(after); got != want || needs[host] == strings.Contains(want, "given_up") {
				t.Errorf("%s: the verdict on %s is %q, want %q; it needs logs: %v", name, host, got, want, needs[host])
			}
		}
	}
}

func TestStalledReplacementMakesWay(t *testing.T) {
	c := replacedByC("b", `syncstatus-c 0 defaults/overdue-c {"stalled":"cccccccc,0"}`, 1, 100)
	other := c.Tree.(memtree.Tree)
	other[schema.Size.Of("s").Path], other[schema.Overdue.Of("s", "d").Path] = "1048576", `{"stalled":"x"}`
	_, added, err := PlanReplacement(c, time.Hour, MaxReplacements, pool.NewID)
	if got := strings.Join(HostsOf(added), " "); got != "e" || Replacements(c) != nil {
		t.Errorf("orders %q (%v) beside %v, want only e", got, err, Replacements(c))
	}
}

func TestNeedsResync(t *testing.T) {
	const (
		outdated = `defaults/overdue-c {"given_up":true,"log":1,"outdated":true,"for_space":true} `
		byHand   = `defaults/copies {"copies":2} `
	)
	for links, want := range map[string]bool{
		"":                false,
		outdated:          true,
		outdated + byHand: true,
		outdated + byHand + "defaults/auto-resync 0": false,
		outdated + "defaults/auto-resync 0":          true, // with --replace-after
		outdated + "actual-c/is-syncing 1":           false,
		outdated + "actual-a/has-emergency 1":        false,
	} {
		c := replacedByC("", links, 1, 100)
		c.Node = "c"
		if got := NeedsResync(c); got != want {
			t.Errorf("with %q: %v, want %v", links, got, want)
		}
	}
}

func TestCheckResync(t *testing.T) {
	const behind = "replay-a log-000000001-a,8192,0 "
	odd := schema.VerifyVerdict{Order: 1, Outcome: schema.CopyDifferent,
		Defect: schema.Defect{Kind: schema.DefectOdd, Bytes: 4096, Count: 1, Spans: schema.Spans{{Len: 4096}}}}.String()
	for links, want := range map[string]string{
		"":                                "",
		"replay-c log-000000001-a,9000,0": "writes that a lacks",
		"replay-c log-000000001-c,100,0":  "writes that a lacks",
		"todo-c/allow-replay 0":           "paused",
		"actual-c/is-attached 0":          "not usable",
		"actsize-c 4096":                  "too small",
		"actual-c/protected 1":            "protects",
		"actual-a/disk-error -5":          "not healthy",
		unreadable("a"):                   "not healthy",
		`defaults/overdue-b {"given_up":true,"log":1} verified-a ` + odd: "last correct copy",
		"actual-a/has-emergency 1":                                       "emergency",
		"data-b " + symlinktree.Deleted + " verified-a " + odd:           "last correct copy",
	} {
		c := replacedByC("", behind+links, 1, 100)
		c.Node = "c"
		if err := CheckResync(c); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("with %q: %v, want %q", links, err, want)
		}
	}
}

// unreadable returns the link by which verify reports a range that host cannot read.
func unreadable(host string) string {
	defect := schema.Defect{Kind: schema.DefectUnreadable, Bytes: 4096, Unreadable: 4096, Count: 1, Spans: schema.Spans{{Len: 4096}}}
	return "verified-" + host + " " + schema.VerifyVerdict{Order: 1, Outcome: schema.CopyDifferent, Defect: defect}.String()
}

func TestResyncBasis(t *testing.T) {
	var first string
	for _, tt := range []struct {
		silent, links string
		other, same   bool
	}{
		{other: true, same: true},
		{links: "actual-c/is-attached 0", other: true, same: true},
		{links: "replay-a log-000000001-a,8192,0 replay-c log-000000001-a,8192,0", other: true},
		{links: unreadable("b")},
		{silent: "b"},
	} {
		c := replacedByC(tt.silent, tt.links, 1, 100)
		c.Node = "c"
		basis := ResyncBasis(c)
		if first = cmp.Or(first, basis); HasOtherSecondary(c) != tt.other || (basis == first) != tt.same {
			t.Errorf("%+v: the basis is %q, and was %q", tt, basis, first)
		}
	}
}

// TestAwaitsPreResyncSnapshot: beside healthy b, only a resync without --replace-after waits. Each one that has a
// state to keep is tried again.
func TestAwaitsPreResyncSnapshot(t *testing.T) {
	const autoResync = `defaults/copies {"copies":2} defaults/auto-resync 1 `
	for links, want := range map[string]struct{ waits, retries bool }{
		"":                       {retries: true},
		"defaults/auto-resync 1": {retries: true},
		autoResync:               {waits: true, retries: true},
		autoResync + "replay-c log-000000001-a,0,512": {},
	} {
		c := replacedByC("", links, 1, 100)
		c.Node = "c"
		if got := AwaitsPreResyncSnapshot(c); got != want.waits {
			t.Errorf("with %q it waits: %v, want %v", links, got, want.waits)
		}
		if got := RetriesResync(c, ResyncBasis(c), time.Hour); got != want.retries {
			t.Errorf("with %q it tries again after an hour: %v, want %v", links, got, want.retries)
		}
		if RetriesResync(c, ResyncBasis(c), time.Minute) || !RetriesResync(c, "another basis", 0) {
			t.Errorf("with %q: want an early attempt exactly if the basis has changed", links)
		}
	}
}

func TestAllReplicasHasOwnDisks(t *testing.T) {
	c := replacedByC("", "data-d /dev/own", 1, 100)
	if got := strings.Join(HostsOf(pool.AllReplicas(c.Tree, "r")), " "); got != "a b c d" {
		t.Errorf("a clone waits for %q, want a b c d", got)
	}
}
