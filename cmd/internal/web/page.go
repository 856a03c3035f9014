package web

import (
	"bytes"
	"context"
	"embed"
	"html/template"
	"net/http"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/storage/eventlog"
	"mars/internal/storage/timeline"
)

// PageSource supplies the data of the status page, so that the page can be tested without a running node.
type PageSource struct {
	Node string // the node on which marsd runs
	// Summary reports on the given resources, or on all if none are given.
	Summary func(resources ...string) (*status.Summary, error)
	// Trend returns the recorded history. It is called at most once a second.
	Trend func() (*trend.Trend, error)
	// Timeline returns the recovery window of a resource on this node. It can be nil.
	Timeline func(resource string) (timeline.Timeline, error)
	// RestorePoints returns the named restore points of a resource, together with those of its Timeline. It can be nil.
	RestorePoints func(resource string, own timeline.Timeline) []timeline.RestorePoint
	// Events and Measurements return what is new in the event log since their last call. They are called at most once a
	// second, and can be nil.
	Events, Measurements func() ([]eventlog.Event, error)
	// Risk has the data at risk of the last hour, by the clock of package linux. It can be nil.
	Risk *trend.RecentRPO
}

//go:embed page
var pageFiles embed.FS

var pageTemplates = template.Must(template.ParseFS(pageFiles, "page/*.html"))

// pagePolicy lets the page load its own files and nothing else.
const pagePolicy = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// page serves the status page, which shows the state of the cluster in a browser.
type page struct {
	src     PageSource
	cluster shared[*view] // the view of the whole cluster
	trend   shared[*trend.Trend]
	events  shared[[]eventlog.Event]
	history shared[*trend.RPOHistory]
	recent  recentViews

	charts struct { // of the whole cluster; only cluster.make uses them
		until time.Time
		list  []chart
		risks []riskChart
	}
}

func newPage(src PageSource) *page {
	p := &page{src: src}
	p.trend = shared[*trend.Trend]{make: src.Trend}
	p.events.make = (&eventTail{next: src.Events}).read
	p.history.make = (&riskTail{next: src.Measurements}).read
	p.cluster.make = func() (*view, error) { return p.makeView(context.Background(), "") }
	return p
}

func (p *page) routes(mux *http.ServeMux) {
	mux.HandleFunc("/{$}", p.serve)
	mux.HandleFunc("/live", p.serveLive)
	for name, kind := range map[string]string{"page.css": "text/css", "page.js": "text/javascript", "icon.svg": "image/svg+xml"} {
		content, err := pageFiles.ReadFile("page/" + name)
		if err != nil {
			panic(err) // the file is part of the program
		}
		mux.HandleFunc("/"+name, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", kind+"; charset=utf-8")
			_, _ = w.Write(content) // the client may have gone
		})
	}
}

// view returns the view of a resource, or of the cluster if resource is empty. All clients share the latter.
func (p *page) view(ctx context.Context, resource string) (*view, error) {
	if resource == "" {
		return p.cluster.get(ctx)
	}
	return p.makeView(ctx, resource)
}

// makeView makes the view of a resource, or of the cluster if resource is empty.
func (p *page) makeView(ctx context.Context, resource string) (*view, error) {
	var only []string
	if resource != "" {
		only = []string{resource}
	}
	sum, err := p.src.Summary(only...)
	if err != nil {
		return nil, err
	}
	t, err := p.trend.get(ctx)
	if err != nil {
		t = new(trend.Trend) // the state is shown without its history
	}
	now := time.Now()
	v := newView(p.src.Node, resource, sum, t, now)
	p.addEvents(ctx, v, resource, now)
	until := now.Truncate(trend.Step)
	if resource != "" {
		v.Charts = newCharts(t, only, until)
		v.Risks = p.riskCharts(ctx, sum, now)
		if v.known() {
			v.Past = newPITR(p.recoverySource(sum.Resources[0], now))
		}
		return v, nil
	}
	if c := &p.charts; !c.until.Equal(until) {
		for _, r := range sum.Resources {
			only = append(only, r.Resource)
		}
		c.until, c.list = until, newCharts(t, only, until)
		c.risks = p.riskCharts(ctx, sum, now)
	}
	v.Charts, v.Risks = p.charts.list, p.charts.risks
	p.recent.add(v)
	return v, nil
}

func (p *page) recoverySource(r status.ResourceSummary, now time.Time) recoverySource {
	src := recoverySource{ResourceSummary: r, node: p.src.Node, now: now}
	if p.src.Timeline != nil {
		src.own, _ = p.src.Timeline(r.Resource) // marsd reports damage as a problem
	}
	if p.src.RestorePoints != nil {
		src.marks = p.src.RestorePoints(r.Resource, src.own)
	}
	return src
}

// serve answers with the page of the cluster, or of the resource in ?resource=NAME.
func (p *page) serve(w http.ResponseWriter, r *http.Request) {
	resource := r.URL.Query().Get("resource")
	v, err := p.view(r.Context(), resource)
	code, name := http.StatusOK, "page"
	var data any = v
	switch {
	case err != nil:
		code = http.StatusServiceUnavailable
		name = "later"
		data = err.Error()
	case resource != "" && !v.known():
		code = http.StatusNotFound
		name = "unknown"
		data = status.Printable(resource)
	}
	var b bytes.Buffer
	if err := pageTemplates.ExecuteTemplate(&b, name, data); err != nil {
		answer(w, http.StatusInternalServerError, err.Error())
		return
	}
	w.Header().Set("Content-Security-Policy", pagePolicy)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = w.Write(b.Bytes()) // the client may have gone
}

// part is a piece of the page that can be updated on its own. id is the id of its HTML element.
type part struct{ id, html string }

// partNames are the templates of the parts, apart from the rows of resources.
var partNames = []string{"title", "head", "problems", "nodes", "risks", "charts", "events", "replicas", "verdict", "upper", "lower", "past"}

// render returns the parts of the page in their order. Each row in the list of resources is a part of its own: most
// rows do not change.
func (v *view) render() ([]part, error) {
	var b strings.Builder
	var out []part
	add := func(id, name string, data any) error {
		b.Reset()
		err := pageTemplates.ExecuteTemplate(&b, name, data)
		out = append(out, part{id, b.String()})
		return err
	}
	for _, name := range partNames {
		if err := add(name, name, v); err != nil {
			return nil, err
		}
	}
	for _, row := range v.Resources.Rows {
		if err := add(row.ID, "row", row); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// changes returns the parts that differ from old, the parts that a client has. If the list of resources has become
// longer or shorter, it returns everything.
func (v *view) changes(old []part) (map[string]string, error) {
	now, err := v.parts()
	if err != nil {
		return nil, err
	}
	changed := make(map[string]string)
	if len(old) == len(now) {
		for i, p := range now {
			if p != old[i] {
				changed[p.id] = p.html
			}
		}
		return changed, nil
	}
	var b strings.Builder
	if err := pageTemplates.ExecuteTemplate(&b, "resources", v); err != nil {
		return nil, err
	}
	changed["resources"] = b.String()
	for _, p := range now {
		if !strings.HasPrefix(p.id, rowID) {
			changed[p.id] = p.html
		}
	}
	return changed, nil
}
