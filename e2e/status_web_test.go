package e2e

import (
	"encoding/json"
	"html"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/alerttest"
)

// webPort is the port of marsd --http in these tests.
const webPort = ":7780"

// Web requests a path from the HTTP server of marsd.
func (n *Node) Web(path string) (code int, body string, err error) {
	c := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	res, err := c.Get("http://" + n.Addr + webPort + path)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	return res.StatusCode, string(b), err
}

// TestWebOutlivesReload: the HTTP server answers continuously while a new marsd replaces the old one.
func TestWebOutlivesReload(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, 1)
	a := c.Nodes[0]
	a.Args = append(a.Args, "--http", a.Addr+webPort)
	a.CreateResource(a.Disk("disk", mib))
	reload := func() {
		t.Helper()
		cmd := a.Marsd()
		cmd.Args = append(cmd.Args[:1:1], append([]string{"reload"}, cmd.Args[1:]...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("reload: %v: %s\n%s", err, out, a.LogFile().Tail(20))
		}
	}
	reload() // opens the port
	ready := func() bool {
		code, _, err := a.Web("/readyz")
		if err != nil {
			t.Fatalf("%v\n%s", err, a.LogFile().Tail(20))
		}
		return code == 200
	}
	a.WaitFor("is ready", ready)
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			if code, body, err := a.Web("/healthz"); err != nil || code != 200 {
				t.Errorf("/healthz during the reload: status %d, want 200: %q, %v", code, body, err)
			}
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond):
			}
		}
	}()
	reload()
	close(stop)
	<-ended
	a.WaitFor("is ready", ready)
	if code, body, err := a.Web("/"); err != nil || code != 200 || !strings.Contains(body, "hosta") {
		t.Errorf("the page after the reload: status %d, %q, %v", code, body, err)
	}
	a.WaitFor("has the metrics of r0", func() bool {
		code, body, err := a.Web("/metrics")
		return err == nil && code == 200 && strings.Contains(body, `mars_resource_primary{resource="r0"} 1`) && strings.Contains(body, `mars_device_written_bytes_total{resource="r0"} `)
	})
}

// scrape returns the metrics of a node, without those that depend on the free space of this machine.
func (n *Node) scrape() string {
	code, text, err := n.Web("/metrics")
	if err != nil || code != 200 {
		return ""
	}
	var b strings.Builder
	for line := range strings.Lines(text) {
		if n.hasOwnSpace() || !strings.Contains(line, `condition="space-`) {
			b.WriteString(line)
		}
	}
	return b.String()
}

// problemMetric matches conditions that are problems.
var problemMetric = regexp.MustCompile(`(?m)^mars_condition\{condition="([^"]*)",resource="([^"]*)"\} ([1-3])$`)

// alertsOf returns the metrics with the alerts that their conditions must raise.
func (n *Node) alertsOf(name, scrape string) alerttest.Case {
	c := alerttest.Case{Name: name + " on " + n.Name, Scrape: scrape}
	for _, m := range problemMetric.FindAllStringSubmatch(scrape, -1) {
		if a, ok := alerttest.For(n.Name, m[2], m[1], int(m[3][0]-'0')); ok {
			c.Want = append(c.Want, a)
		}
	}
	return c
}

// alike removes differences between two outputs or screens from a text: tags, numbers and line breaks.
func alike(text string) string {
	text = html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(text, ""))
	return strings.Join(strings.Fields(regexp.MustCompile(`[0-9][0-9:.]*`).ReplaceAllString(text, "N")), " ")
}

// pageProblems returns the section with the current problems on the page.
func (n *Node) pageProblems() string {
	_, page, _ := n.Web("/")
	_, part, _ := strings.Cut(page, `<section id="problems">`)
	part, _, _ = strings.Cut(part, "</section>")
	return alike(part)
}

// statusProblem is a problem in `marsadm status --json`.
type statusProblem struct{ Condition, Text string }

func (n *Node) statusProblems() []statusProblem {
	n.t.Helper()
	var doc struct{ Problems []statusProblem }
	out, errs, _ := n.Try("status", "--json")
	if err := json.Unmarshal([]byte(out), &doc); err != nil {
		n.t.Fatalf("status on %s: %v, %s%s", n.Name, err, out, errs)
	}
	return slices.DeleteFunc(doc.Problems, func(p statusProblem) bool { return !n.hasOwnSpace() && strings.HasPrefix(p.Condition, "space-") })
}

// showsProblem waits until the metrics, marsadm status, its JSON and the page show one of the conditions. It returns
// the metrics and the text on the page.
func (n *Node) showsProblem(conditions ...string) (scrape, text string) {
	n.t.Helper()
	missing := ""
	defer func() {
		if n.t.Failed() {
			n.t.Logf("%s must appear in %s", conditions, missing)
		}
	}()
	n.WaitFor("all screens show "+strings.Join(conditions, " or "), func() bool {
		scrape = n.scrape()
		if !slices.ContainsFunc(problemMetric.FindAllStringSubmatch(scrape, -1), func(m []string) bool { return slices.Contains(conditions, m[1]) }) {
			missing = "metrics"
			return false
		}
		list := n.statusProblems()
		i := slices.IndexFunc(list, func(p statusProblem) bool { return slices.Contains(conditions, p.Condition) })
		if i < 0 {
			missing = "status --json"
			return false
		}
		text = alike(list[i].Text)
		if out, _, _ := n.Try("status"); !strings.Contains(alike(out), text) {
			missing = "status: " + text + "\n" + alike(out)
			return false
		}
		page := n.pageProblems()
		missing = "page: " + text + "\n" + page
		return strings.Contains(page, text)
	})
	return scrape, text
}

// showsNoProblem waits until metrics, status and page show no problem. text must have disappeared from the page.
func (n *Node) showsNoProblem(text string) (scrape string) {
	n.t.Helper()
	n.WaitFor("no screen shows a problem", func() bool {
		scrape = n.scrape()
		return scrape != "" && !problemMetric.MatchString(scrape) && len(n.statusProblems()) == 0 && (text == "" || !strings.Contains(n.pageProblems(), text))
	})
	return scrape
}
