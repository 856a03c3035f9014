package web

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/vfs"
)

// pageWith returns the HTML of the page of r0 and r1, with a changed source.
func pageWith(t *testing.T, path string, change func(*PageSource)) string {
	t.Helper()
	s := testServer(t, func(c *Config) {
		c.Page = PageSource{Node: "a", Trend: func() (*trend.Trend, error) { return new(trend.Trend), nil },
			Summary: func(only ...string) (*status.Summary, error) {
				sum := clusterOf(resource("r0", member("a", isPrimary)), resource("r1", member("a", isPrimary)))
				if len(only) > 0 {
					sum.Resources = sum.Resources[:1]
				}
				return sum, nil
			}}
		change(&c.Page)
	})
	return s.get(path).Body.String()
}

// The page shows each incident once and in full, and nothing that only the administrator may see.
func TestPageEvents(t *testing.T) {
	log := eventlog.At(vfs.OS, t.TempDir(), "a")
	long := "Forced failover from <b> to a. " + strings.Repeat("Much was lost. ", 40) + "The end."
	noon := time.Date(2026, 5, 4, 12, 0, 0, 0, time.Local)
	r0, r1 := []string{"r0"}, []string{"r1"}
	for i, e := range []eventlog.Event{
		{Kind: eventlog.Problem, Resources: r0, Text: "b is unreachable."},
		{Kind: eventlog.Problem, Resources: r1, Text: "b is unreachable."},
		{Kind: eventlog.Failover, Resources: r0, Text: long},
		{Kind: eventlog.Command, Resources: r1, Text: "resize has run.", User: "private-user", Arguments: []string{"private-argument"},
			Local: &eventlog.Local{Error: "private-error"}},
		{Kind: eventlog.Command, Text: "cron has run.", Routine: true},
	} {
		e.Time = noon.Add(time.Duration(i) * time.Second)
		if err := log.Submit(e); err != nil {
			t.Fatal(err)
		}
	}
	shown := strings.Replace(long, "<b>", "&lt;b&gt;", 1)
	for path, want := range map[string]string{
		"/": "Events May 4, 12:00 a r1 : resize has run. May 4, 12:00 a r0 : " + shown +
			" May 4, 12:00 a r0, r1 : b is unreachable. All events",
		"/?resource=r0": "Events May 4, 12:00 a " + shown + " May 4, 12:00 a b is unreachable. All events",
	} {
		html := pageWith(t, path, func(src *PageSource) { src.Events = log.Follow().Next })
		if !strings.Contains(words(html), want) || strings.Contains(html, "private") {
			t.Errorf("%s shows %s\nwant %s", path, words(html), want)
		}
	}
}

func TestPageWithUnreadableEvents(t *testing.T) {
	unreadable := func() ([]eventlog.Event, error) { return nil, errors.New("input/output error") }
	text := words(pageWith(t, "/", func(src *PageSource) { src.Events, src.Measurements = unreadable, unreadable }))
	if !strings.Contains(text, "2 resources on 1 node") || !strings.Contains(text, "The event log cannot be read.") {
		t.Errorf("the page shows %s", text)
	}
}

// Neither the copies of a problem nor later events push a failover out of the list.
func TestFailoverStaysInEvents(t *testing.T) {
	now := time.Now()
	events := []eventlog.Event{{Kind: eventlog.Failover, Time: now.Add(-time.Hour), Text: "failover"}}
	for i := range 2 * lastEvents {
		at := now.Add(time.Duration(i-2*lastEvents) * time.Minute)
		events = append(events, eventlog.Event{Kind: eventlog.Problem, Condition: "silent", Node: fmt.Sprint(i), Time: at, Text: "problem"})
	}
	if shown := newEvents(withoutCopies(events), "", now); len(shown) != 2 {
		t.Errorf("one problem and one failover give %+v", shown)
	}
	if shown := newEvents(events, "", now); len(shown) != lastEvents+1 || shown[lastEvents].Text != "failover" {
		t.Errorf("many later events give %+v", shown)
	}
}
