package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/format/wording"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
)

// member returns a member that is alive.
func member(host string, change ...func(*status.MemberSummary)) status.MemberSummary {
	m := status.MemberSummary{Host: host, NewsAge: new(float64), Rest: new(int64), Lag: new(float64),
		State: &status.ReplicaState{ReplicationState: "Replaying", DiskState: "UpToDate", Consistent: true}}
	for _, f := range change {
		f(&m)
	}
	return m
}

func isPrimary(m *status.MemberSummary) {
	m.Primary, m.Lag, m.Rest, m.State.ReplicationState = true, nil, nil, "Replicating"
}

func isSilent(m *status.MemberSummary) {
	age := 90.0
	m.Silent, m.NewsAge, m.State = true, &age, nil
}

func isSyncing(m *status.MemberSummary) {
	left := 65.0
	m.State.Sync = status.ProgressReport{Size: 100, Rest: 57, Rate: 1 << 20, Remaining: &left}
}

func resource(name string, members ...status.MemberSummary) status.ResourceSummary {
	return status.ResourceSummary{Resource: name, Level: "OK", SizeBytes: 1 << 30, Members: members}
}

func clusterOf(resources ...status.ResourceSummary) *status.Summary {
	sum := &status.Summary{Level: "OK", Resources: resources}
	seen := map[string]bool{}
	for _, r := range resources {
		for _, m := range r.Members {
			if seen[m.Host] {
				continue
			}
			seen[m.Host] = true
			n := status.NodeSummary{Host: m.Host, State: "alive"}
			if m.Silent {
				n.State, n.NewsAge = "silent", m.NewsAge
			}
			sum.Nodes = append(sum.Nodes, n)
		}
	}
	return sum
}

// pageOf returns a server whose page shows sum.
func pageOf(t *testing.T, sum *status.Summary) *Server {
	return pageBy(t, func() *status.Summary { return sum })
}

func pageBy(t *testing.T, now func() *status.Summary) *Server {
	return testServer(t, func(c *Config) {
		c.Page = PageSource{Node: "hosta", Trend: func() (*trend.Trend, error) { return new(trend.Trend), nil },
			Summary: func(resources ...string) (*status.Summary, error) {
				one := *now()
				if len(resources) > 0 {
					one.Resources = slices.DeleteFunc(slices.Clone(one.Resources), func(r status.ResourceSummary) bool { return r.Resource != resources[0] })
				}
				return &one, nil
			}}
	})
}

func (s *Server) get(path string) *httptest.ResponseRecorder {
	r := httptest.NewRequest("GET", path, nil)
	r.Host = "localhost"
	return s.ask(r)
}

var tags = regexp.MustCompile(`(?s)<[^>]*>`)

// words returns the text of HTML.
func words(html string) string {
	return strings.Join(strings.Fields(tags.ReplaceAllString(html, " ")), " ")
}

// Names from users and other nodes are shown as text, and never interpreted as HTML.
func TestPageNames(t *testing.T) {
	odd := "r\"><script>alert(1)</script>'&{{.}}\u202e\x1b[31m"
	sum := clusterOf(resource(odd, member(odd, isPrimary), member("b")))
	sum.Problems = []status.Problem{{Level: "WARNING", Host: odd, Resources: []string{odd}, Text: odd, Effect: odd, Command: "marsadm why " + odd, On: odd}}
	s := pageOf(t, sum)
	home := s.get("/").Body.String()
	link := regexp.MustCompile(`href="(\?resource=[^"]*)"`).FindStringSubmatch(home)
	if link == nil {
		t.Fatalf("no link to the resource:\n%s", home)
	}
	detail := s.get("/" + strings.ReplaceAll(link[1], "&amp;", "&"))
	if detail.Code != http.StatusOK {
		t.Errorf("the link %s answers %d", link[1], detail.Code)
	}
	for name, html := range map[string]string{"home": home, "resource": detail.Body.String(), "unknown": s.get("/?resource=%3Cscript%3Ealert(1)%3C/script%3E").Body.String()} {
		if !strings.Contains(html, "&lt;script&gt;alert(1)") {
			t.Errorf("%s: the name is not shown as text", name)
		}
		if strings.Contains(html, "<script>") || strings.ContainsAny(html, "\u202e\x1b") {
			t.Errorf("%s: a name is interpreted:\n%s", name, html)
		}
	}
}

func TestPageGuards(t *testing.T) {
	s := pageOf(t, clusterOf(resource("r0", member("a", isPrimary))))
	for _, path := range []string{"/", "/live", "/page.css", "/page.js", "/icon.svg", "/?resource=r0"} {
		r := httptest.NewRequest("GET", path, nil)
		r.Host = "example.com"
		if w := s.ask(r); w.Code != http.StatusMisdirectedRequest {
			t.Errorf("%s for a foreign host: %d, want 421", path, w.Code)
		}
	}
	for path, code := range map[string]int{"/": 200, "/page.css": 200, "/page.js": 200, "/icon.svg": 200, "/?resource=r0": 200, "/?resource=r1": 404, "/page.html": 404, "/page/page.html": 404} {
		if w := s.get(path); w.Code != code {
			t.Errorf("%s: %d, want %d", path, w.Code, code)
		}
	}
	w := s.get("/")
	if p := w.Header().Get("Content-Security-Policy"); !strings.HasPrefix(p, "default-src 'none';") || strings.Contains(p, "unsafe") {
		t.Errorf("policy %q", p)
	}
	if found := regexp.MustCompile(`https?://| style=| on[a-z]+=`).FindString(w.Body.String()); found != "" {
		t.Errorf("the page has %q, which its policy forbids", found)
	}
}

func TestPageWhileStarting(t *testing.T) {
	s := testServer(t, func(c *Config) {
		c.Page.Summary = func(...string) (*status.Summary, error) { return nil, errors.New("marsd is starting") }
	})
	if w := s.get("/"); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "marsd is starting") || !strings.Contains(w.Body.String(), `http-equiv="refresh"`) {
		t.Errorf("while marsd starts: %d %s", w.Code, w.Body)
	}
}

// The page shows problems and their actions first, and then the resources with problems before the others.
func TestPageProblems(t *testing.T) {
	var list []status.ResourceSummary
	for i := range 60 {
		list = append(list, resource(fmt.Sprintf("vm%02d", i), member("a", isPrimary), member("b")))
	}
	list[41].Level = "CRITICAL"
	sum := clusterOf(list...)
	since := 75.0
	sum.Level, sum.Problems = "CRITICAL", []status.Problem{{Level: "CRITICAL", Host: "b", Resources: []string{"vm41", "vm42", "vm43", "vm44", "vm45"}, Text: "replay stopped", Effect: "b gets no new data",
		Command: "marsadm invalidate vm41,vm42,vm43,vm44,vm45", On: "b", Since: &since}}
	sum.Problems = append(sum.Problems, sum.Problems[0])
	sum.Problems[1].On = "c" // the same problem, for a second node that has to act
	html := pageOf(t, sum).get("/").Body.String()
	text := words(html)
	if want := "1 problem 60 resources on 2 nodes"; !strings.Contains(text, want) {
		t.Errorf("no %q in %s", want, text[:200])
	}
	if want := "vm41, vm42, vm43 and 2 more : replay stopped for 75 s effect b gets no new data action on b, c : marsadm invalidate vm41,vm42,vm43,vm44,vm45 affects 5 resources vm41 vm42 vm43 vm44 vm45 Resources"; !strings.Contains(text, want) {
		t.Errorf("no %q in %s", want, text[:400])
	}
	if _, list, found := strings.Cut(html, `<tr id="row-0" data-words="critical problem risk">`); !found || !strings.HasPrefix(words(list), "vm41 ") {
		t.Errorf("the first resource is %.80s, want vm41", words(list))
	}
}

// A client gets the whole page, then only the parts that have changed. Each answer ends, so that it keeps no connection of the browser.
func TestLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sum atomic.Pointer[status.Summary]
		r0 := resource("r0", member("a", isPrimary), member("b"))
		sum.Store(clusterOf(r0, resource("r1", member("a", isPrimary), member("b"))))
		s := pageBy(t, sum.Load)
		last := ""
		ids := func() string {
			r := httptest.NewRequest("GET", "/live", nil)
			r.Host = "localhost"
			r.Header.Set("Last-Event-ID", last)
			body := s.ask(r).Body.String()
			event := regexp.MustCompile(`^retry: 1000\nid: (.+)\ndata: (.+)\n\n$`).FindStringSubmatch(body)
			var parts map[string]string
			if event == nil || json.Unmarshal([]byte(event[2]), &parts) != nil {
				t.Fatalf("the answer is not one event: %q", body)
			}
			last = event[1]
			time.Sleep(maxAge)
			return strings.Join(slices.Sorted(maps.Keys(parts)), " ")
		}
		if got := ids(); got != "charts events head lower nodes past problems replicas resources risks title upper verdict" {
			t.Errorf("the first message has %s", got)
		}
		if got := ids(); got != "head" { // the time
			t.Errorf("without a change the message has %s, want head alone", got)
		}
		r1 := resource("r1", member("a", isPrimary), member("b"))
		r1.Members[0].State.WriteRate = 1 << 20
		sum.Store(clusterOf(r0, r1))
		if got := ids(); got != "head row-1" {
			t.Errorf("after a change of r1 the message has %s, want head and row-1", got)
		}
		sum.Store(clusterOf(r0, r1, resource("r2", member("a", isPrimary))))
		if got := ids(); !strings.Contains(got, "resources") || strings.Contains(got, "row") {
			t.Errorf("with a new resource the message has %s, want all resources", got)
		}
		for range 20 { // other clients
			s.get("/")
			time.Sleep(maxAge)
		}
		if got := ids(); !strings.Contains(got, "nodes") {
			t.Errorf("after a long pause the message has %s, want the whole page", got)
		}
	})
}

// The list of resources has their sizes, and the rates of those that are written.
func TestPageLabels(t *testing.T) {
	written := member("a", isPrimary, func(m *status.MemberSummary) { m.State.WriteRate = 1 << 20 })
	text := words(pageOf(t, clusterOf(resource("r0", member("a", isPrimary)), resource("r1", written))).get("/").Body.String())
	if want := "Size r0 1.0 GiB r1 1.0 GiB writes 1.0 MiB/s"; !strings.Contains(text, want) {
		t.Errorf("no %q in %s", want, text)
	}
}

func TestChart(t *testing.T) {
	c := newChart("Lag", []float64{0, 4, -1, 2, 2}, time.Time{}, time.Time{}, 1, wording.SpanText)
	if c.Most != "up to 4.0 s" || c.Width != 4 || c.Line != "M0 40.0L1 2.0M3 21.0L4 21.0" || c.Area != "M0 40.0L1 2.0V40 H0 ZM3 21.0L4 21.0V40 H3 Z" {
		t.Errorf("the chart is %+v", c)
	}
	if list := newCharts(new(trend.Trend), []string{"r0"}, time.Now()); list != nil {
		t.Errorf("without a history there are charts: %+v", list)
	}
}

// The write curve is the sum of all resources. A replica that is syncing does not count for the lag.
func TestCurves(t *testing.T) {
	root, start := t.TempDir(), time.Unix(1_700_000_000, 0)
	w, _, err := trend.Open(vfs.OS, root, "a")
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	for i := range 3 {
		err := w.Append(start.Add(time.Duration(i)*trend.Step), map[trend.Series]trend.Sample{
			{Resource: "r0", Host: "a"}: {Known: true, Write: 100},
			{Resource: "r1", Host: "a"}: {Known: true, Write: 20},
			{Resource: "r0", Host: "b"}: {Known: true, Lag: float64(i)},
			{Resource: "r0", Host: "c"}: {Known: true, Lag: 500, SyncLeft: 1},
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
	}
	history, err := trend.Read(vfs.OS, root, "a")
	if err != nil {
		t.Fatal(err)
	}
	writes, lag := curves(history, []string{"r0", "r1"}, start.Add(3*trend.Step), trend.Step)
	if got := fmt.Sprint(writes[chartSteps-4:], lag[chartSteps-4:]); got != "[-1 120 120 120] [-1 0 1 2]" {
		t.Errorf("writes and lag %s", got)
	}
}

// All requests within a second share one summary. A history that cannot be read does not prevent it.
func TestPageIsShared(t *testing.T) {
	made := 0
	s := testServer(t, func(c *Config) {
		c.Page = PageSource{Trend: func() (*trend.Trend, error) { return nil, errors.New("unreadable") },
			Summary: func(...string) (*status.Summary, error) {
				made++
				return clusterOf(resource("r0", member("a", isPrimary))), nil
			}}
	})
	p := newPage(s.cfg.Page)
	for range 5 {
		if v, err := p.view(t.Context(), ""); err != nil || !v.known() {
			t.Fatal(err)
		}
	}
	if made != 1 {
		t.Errorf("five requests have made %d summaries, want 1", made)
	}
}

// A replica that stays behind on purpose says so.
func TestPageNamesDelay(t *testing.T) {
	rest, lag := int64(4096), 590.0
	state := &status.ReplicaState{ReplicationState: "Replaying", DiskState: "OutDated", ReplayDelay: 600}
	if got := stateText(status.MemberSummary{State: state, Rest: &rest, Lag: &lag}); !strings.HasSuffix(got, "behind, delayed by 10 min") {
		t.Errorf("the state is %q, want its lag and its delay", got)
	}
}

// The pages of the cluster and of a resource show its last failover test and its snapshots.
func TestPageDrill(t *testing.T) {
	r := resource("r0", member("hosta", isPrimary), member("hostb"))
	r.Rehearsals = []status.RehearsalReport{{Host: "hostb", Passed: true, Age: 100000, Duration: 14}}
	taken := time.Date(2026, 5, 4, 15, 0, 0, 0, time.Local)
	r.Snapshots = []status.SnapshotReport{{Resource: "r0", Name: "old", Host: "hostb", State: "ended", Problem: "no space", Exact: taken},
		{Resource: "r0", Name: "new", Host: "hostb", State: "ready", UsedBytes: 4096, Exact: taken.Add(time.Hour)}}
	for _, path := range []string{"/", "/?resource=r0"} {
		wantWords(t, clusterOf(r), path, "Last test r0 yesterday on hostb, passed, 14 s",
			"r0 new hostb 2026-05-04 16:00 4.0 KiB ready to roll back, on the primary: marsadm rewind r0 --to new "+
				"r0 old hostb 2026-05-04 15:00 0 B ended no space marsadm snapshot-delete r0 old")
	}
}

func TestPageAttachments(t *testing.T) {
	r := resource("r0", member("hosta", isPrimary))
	r.Openings = []status.OpeningReport{{Host: "hostc", Writes: true, Forwarded: true, OpenCount: 1}}
	const want = "Devices Resource State r0 open on hostc, writes, requests cross the network"
	if got := words(pageOf(t, clusterOf(r)).get("/").Body.String()); !strings.Contains(got, want) {
		t.Errorf("the page lacks %q: %s", want, got)
	}
}

func TestPageAutoFailover(t *testing.T) {
	r := resource("r0", member("hosta", isPrimary))
	r.AutoFailover = &status.AutoFailoverReport{Ready: true, Standbys: []string{"hostb"}, After: 5,
		Takeovers: []status.TakeoverReport{{From: "hostb", To: "hosta", Cause: "log"}}}
	sum := clusterOf(r)
	sum.Voters = &status.VotersReport{Nodes: []string{"hosta", "hostc"}, Missing: []string{"hostc"}, Quorum: true}
	got := words(pageOf(t, sum).get("/").Body.String())
	for _, want := range []string{"would fail over to hostb after 5 s", "because hostb had a log failure", "hosta votes", "hostc missing"} {
		if !strings.Contains(got, want) {
			t.Errorf("the page lacks %q: %s", want, got)
		}
	}
}

// The recovery window shows gaps and restore points, and offers only points in time that can be opened.
func TestPITROnPage(t *testing.T) {
	begin := time.Date(2026, 12, 24, 10, 0, 0, 0, time.UTC)
	point := func(minute int, gap timeline.Hole) timeline.Point {
		at := begin.Add(time.Duration(minute) * time.Minute)
		return timeline.Point{Time: at, Hole: gap, Log: []timeline.Segment{{End: 60 << 20, Last: at.Add(30 * time.Second)}}}
	}
	line := timeline.Timeline{Points: []timeline.Point{point(0, timeline.HoleFullSync), point(30, "")},
		RestorePoints: []timeline.RestorePoint{{Name: "<m>", Place: timeline.Place{Time: begin.Add(40 * time.Minute)}}}}
	src := recoverySource{Resource: "r0", node: "a", own: line, marks: line.RestorePoints, now: begin.Add(time.Hour)}
	wantInPast(t, src, map[string]int{
		`class="gap"`: 5, `class="marked"`: 1, "after 2026-12-24 10:00:30 &#43;0000: full sync": 1, "--at &#39;&lt;m&gt;&#39;": 1,
		"on <b>a</b>: <code>marsadm snapshot r0 at-1224-104500 --writable --at &#39;2026-12-24 10:45:00 &#43;0000&#39;": 1,
		"--at &#39;2026-12-24 10:15": 0,
	})
}

// A node without a recovery window names the member that has one, and the primary for a rollback.
func TestPITROfOtherNode(t *testing.T) {
	now := time.Date(2026, 12, 24, 11, 0, 0, 0, time.UTC)
	src := recoverySource{Resource: "r0", node: "c", now: now, marks: []timeline.RestorePoint{{Name: "m", Time: now}}}
	if newPITR(src) != nil {
		t.Error("the page offers recovery points that no member has")
	}
	src.Members = []status.MemberSummary{{Host: "a", Primary: true}, {Host: "b"}}
	src.Timelines = []status.TimelineReport{{Host: "b", ExactAge: new(3600.0)}}
	wantInPast(t, src, map[string]int{
		"b has each point in time since 2026-12-24 10:00:00":               1,
		"on <b>b</b>: <code>marsadm snapshot r0 at-1224-103000 --writable": 1,
		"on <b>b</b>: <code>marsadm snapshot r0 at-m --writable --at m":    1,
		"on <b>a</b>: <code>marsadm rewind r0 --to TIME":                   1,
		"<figure>": 0,
	})
}

// wantInPast checks how often the recovery points of a page have some texts.
func wantInPast(t *testing.T, src recoverySource, counts map[string]int) {
	t.Helper()
	var b strings.Builder
	if err := pageTemplates.ExecuteTemplate(&b, "past", &view{Past: newPITR(src)}); err != nil {
		t.Fatal(err)
	}
	for text, want := range counts {
		if got := strings.Count(b.String(), text); got != want {
			t.Errorf("%q stands %d times, want %d:\n%s", text, got, want, &b)
		}
	}
}

func TestOpenPageOfDeletedResource(t *testing.T) {
	v := newView("a", "gone", &status.Summary{Level: status.Info.String(), Nodes: []status.NodeSummary{{Host: "a", State: "alive"}}}, new(trend.Trend), time.Now())
	if v.Badge == fine || !strings.Contains(v.Headline, "does not exist") {
		t.Errorf("the headline is %q, with the badge %s", v.Headline, v.Badge)
	}
}

// The table calls those resources down that the problem above it does, and has them first.
func TestTableAgreesWithIncident(t *testing.T) {
	sum := &status.Summary{Incidents: []status.Incident{{Down: []string{"db"}}}, Resources: []status.ResourceSummary{
		{Resource: "www", Level: status.Critical.String()},
		{Resource: "db", Level: status.Warning.String(), Members: []status.MemberSummary{{Host: "c", Silent: true}}},
	}}
	first := resourceTable(sum, nil).Rows[0]
	if first.Name != "db" || first.Tag != "down" || strings.Contains(first.Cells[0].Note, "→") || !strings.HasPrefix(verdict(sum), "1 down") {
		t.Errorf("the first row is %+v, below the caption %q", first, verdict(sum))
	}
}
