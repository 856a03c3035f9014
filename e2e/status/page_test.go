//go:build e2e

package status

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// redElements is a JavaScript expression for the names of visible elements with a red text, frame or background.
const redElements = `[...document.body.querySelectorAll("*")].filter(e => e.checkVisibility() && ["color", "borderTopColor", "backgroundColor"].some(name => {
	const [r, g, b] = getComputedStyle(e)[name].match(/[\d.]+/g).map(Number);
	return r > 150 && r - g > 80 && g - b < 60;
})).map(e => e.tagName + "." + e.getAttribute("class")).join(" ")`

// TestPage: the status page in a browser shows problems of a cluster when they begin and end, without a reload.
func TestPage(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	b := NewBrowser(t)
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...), rig.WithMars(256*rig.MiB, 0, 0))
	for _, n := range c.Nodes {
		n.Args = append(n.Args[:len(n.Args):len(n.Args)], "--http", n.Addr+rig.WebPort)
		n.Stop()
		n.Start()
	}
	a, bb, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	const size = 32 * rig.MiB
	a.WaitFor("serves the status page", func() bool { code, _, err := a.Web("/"); return err == nil && code == 200 })
	b.Size(1280, 900, "light")
	b.Open("http://" + a.Addr + rig.WebPort + "/")
	b.Shows("No problems", "no replicas")

	a.CreateResource(a.RandomDisk("disk", size))
	a.Adm("set-traffic-limit", "sync", "1000")
	bb.Adm("join-resource", "r0", bb.Disk("disk", size), "--no-wait")
	b.Shows("syncing", "hosta → hostb")
	b.Picture("syncing")
	a.Adm("set-traffic-limit", "sync", "0")
	d.JoinResource(d.Disk("disk", size))
	rig.WriteAt(t, a, 0, 'a')
	b.WaitFor("no full sync is shown", `!document.querySelector(".inbound .bar")`)
	b.Shows("No problems", "hosta → hostb, hostc")
	b.Picture("healthy")
	for _, scheme := range []string{"dark", "light"} {
		b.Size(1280, 900, scheme)
		if red := b.Eval(redElements); red != "" {
			t.Errorf("without a problem the %s page has red elements: %s", scheme, red)
		}
	}
	a.Adm("create-resource", "r1", a.Disk("r1", rig.MiB)) // its primary stays during the split brain of r0
	for _, n := range c.Nodes[1:] {
		n.Adm("join-resource", "r1", n.Disk("r1", rig.MiB))
		n.Adm("wait-resource", "r1", "is-consistent")
	}

	d.Kill()
	b.Shows("hostc has been unreachable", "on hostc: systemctl start marsd", "r0 degraded", "unreachable for")
	b.Picture("dead-node")
	b.Size(360, 800, "dark")
	b.Picture("dead-node-phone")
	b.WantAllVisible(360)
	b.Size(1280, 900, "light")
	d.Start()
	b.Shows("No problems")

	bb.PauseFetch()
	rig.WriteAt(t, a, rig.MiB, 'a')
	bb.Adm("primary", "r0", "--force")
	rig.WriteAt(t, bb, rig.MiB, 'b')
	bb.Adm("resume-fetch", "r0")
	b.Shows("split brain", "marsadm invalidate r0")
	b.WaitFor("a node shows the split brain", `document.querySelector("#nodes").textContent.includes("split brain")`)
	b.Picture("split-brain")
	if nodes := b.Eval(`[...document.querySelectorAll(".box h3")].map(h => h.textContent).sort().join(" ")`); nodes != "hosta hostb hostc" {
		t.Errorf("in a split brain the page draws %s, want each node once", nodes)
	}
	if b.Eval(redElements) == "" {
		t.Error("in a split brain nothing is red")
	}
	b.Size(360, 1400, "dark")
	b.Picture("split-brain-phone")
	b.Size(1280, 900, "light")
	a.Adm("invalidate", "r0")
	d.Adm("invalidate", "r0", "--yes")
	b.Shows("No problems", "hostb → hosta, hostc")

	a.Primary()
	a.Adm("set-emergency-limit", "r0", "100")
	rig.WriteAt(t, a, 2*rig.MiB, 'e')
	b.Shows("emergency mode", "marsadm set-emergency-limit r0 0")
	b.Picture("emergency")
	a.Adm("set-emergency-limit", "r0", "0")

	for i := range 60 {
		a.Adm("create-resource", fmt.Sprintf("vm%d", i), a.Disk(fmt.Sprint("vm", i), rig.MiB))
	}
	b.Shows("62 resources", "all data", "Show all 62")
	const visibleRows = `[...document.querySelectorAll("#resources tbody tr")].filter(r => r.checkVisibility()).length`
	const typeFilter = `{ const f = document.querySelector("#filter"); f.value = %q; f.dispatchEvent(new Event("input", {bubbles: true})) }`
	b.WaitFor("the list is folded", visibleRows+" == 12")
	b.Eval(fmt.Sprintf(typeFilter, "VM59"))
	b.WaitFor("the filter leaves one row", visibleRows+" == 1")
	b.Eval(fmt.Sprintf(typeFilter, ""))
	b.Eval(`document.querySelector("#resources .more").click()`)
	b.WaitFor("all rows are shown", visibleRows+" == 62")
	b.Size(1920, 1080, "dark")
	b.Picture("many-wall")
	b.Size(360, 800, "light")
	b.Picture("many-phone")
	b.WantAllVisible(360)
	b.Eval(`document.querySelector("a[href='?resource=vm7']").click()`)
	b.WaitFor("the page of vm7 is shown", `document.title.startsWith("vm7:")`)
	b.Shows("Replicas", "hosta primary")

	secret, err := os.ReadFile(a.Secret)
	if err != nil {
		t.Fatal(err)
	}
	if _, html, err := a.Web("/"); err != nil || strings.Contains(html, strings.TrimSpace(string(secret))) || strings.Contains(html, a.Secret) {
		t.Errorf("the page contains the cluster secret or its path (%v)", err)
	}
	for _, f := range b.Faults {
		t.Errorf("the browser reports: %s", f)
	}
	a.Stop()
	b.Shows("No answer from marsd on hosta since")
	b.Picture("no-answer")
}

// TestPageOfTwoSites: after the death of a node, its resource looks different from one that has only lost a copy. The curve
// shows the missed target, and a node without a copy shows the failover in full.
func TestPageOfTwoSites(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	b := NewBrowser(t)
	cl := rig.PoolCluster(t, []string{"site=berlin", "site=paris", "site=berlin"}, rig.FastArgs...)
	cl.ServeWeb()
	a, far, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	rig.Replicate(a, far, rig.MiB)
	a.Adm("set-check-limits", "r0", "lag=3:600,silent=3:4")
	far.Adm("create-resource", "r1", far.Disk("r1", rig.MiB))
	a.Adm("join-resource", "r1", a.Disk("r1", rig.MiB))
	a.Adm("wait-resource", "r1", "is-consistent")
	b.Size(1280, 1300, "light")
	b.Open("http://" + a.Addr + rig.WebPort + "/")
	b.Shows("No problems", "Site berlin hosta primary of 1 resource", "hostc no replicas", "Site paris hostb")
	b.Picture("sites")

	far.Kill()
	rig.WriteAt(t, a, 0, 'a')
	b.Shows("1 down, 1 degraded", "r1 down", "r0 degraded", "Data at risk, last hour r0: up to", "RPO target: 3.0 s", "missed")
	const signColour = `getComputedStyle(document.querySelector("#resources .sign.%s")).backgroundColor`
	if colour := b.Eval(fmt.Sprintf(signColour, "down")); colour == b.Eval(fmt.Sprintf(signColour, "degraded")) {
		t.Errorf("down and degraded have the same colour %s", colour)
	}
	b.WaitFor("the curve is above the target",
		`document.querySelector("#risks .line").getBoundingClientRect().top < document.querySelector("#risks .target").getBoundingClientRect().top - 2`)
	b.WantAllVisible(1280)
	b.Picture("sites-incident")

	a.Failover("", "r1", "--force")
	b.Open("http://" + c.Addr + rig.WebPort + "/")
	b.Shows("2 degraded", "forced failover from hostb to hosta", "Data at risk, last day r0: up to")
	for name, width := range map[string]int{"sites-failover": 1280, "sites-failover-phone": 360} {
		b.Size(width, 2400, "dark")
		b.WantAllVisible(width)
		b.Picture(name)
	}
	for _, f := range b.Faults {
		t.Errorf("the browser reports: %s", f)
	}
}

// TestPageInManyTabs: browsers open at most six connections to a host. More tabs than that load, and follow the cluster.
func TestPageInManyTabs(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	b := NewBrowser(t)
	c := rig.NewCluster(t, 1)
	c.ServeWeb()
	a := c.Nodes[0]
	a.WaitFor("serves the status page", func() bool { code, _, err := a.Web("/"); return err == nil && code == 200 })
	var tabs []string
	for range 8 {
		tabs = append(tabs, b.NewTab())
		b.Open("http://" + a.Addr + rig.WebPort + "/")
	}
	a.CreateResource(a.Disk("disk", rig.MiB))
	for _, b.session = range tabs {
		b.Shows("1 resource on 1 node")
	}
}

// TestPageWithoutScripts: without JavaScript the page reloads itself and shows the new state.
func TestPageWithoutScripts(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	b := NewBrowser(t)
	b.NoScripts()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, d := c.Nodes[0], c.Nodes[1]
	a.Args = append(a.Args[:len(a.Args):len(a.Args)], "--http", a.Addr+rig.WebPort)
	a.Stop()
	a.Start()
	a.WaitFor("serves the status page", func() bool { code, _, err := a.Web("/"); return err == nil && code == 200 })
	b.Open("http://" + a.Addr + rig.WebPort + "/")
	b.Shows("None yet. marsadm create-resource RES DISK")
	rig.Replicate(a, d, rig.MiB)
	b.Shows("No problems", "hosta → hostb", "hostb secondary up to date")
	d.Kill()
	b.Shows("hostb secondary unreachable for", "on hostb: systemctl start marsd")
	if live := b.Eval(`document.querySelector("#stale").hidden`); live != true {
		t.Error("without JavaScript the page shows that marsd does not answer")
	}
}

// TestPageBehindProxy: a proxy answers 502 while marsd restarts. The page says that it is out of date, also in its title,
// and connects again.
func TestPageBehindProxy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	b := NewBrowser(t)
	a := rig.NewCluster(t, 1).Nodes[0]
	a.Args = append(a.Args[:len(a.Args):len(a.Args)], "--http", a.Addr+rig.WebPort)
	a.Stop()
	a.Start()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: a.Addr + rig.WebPort})
	forward.ErrorLog = log.New(io.Discard, "", 0)
	var unbuffered atomic.Bool
	forward.ModifyResponse = func(r *http.Response) error {
		if r.Header.Get("X-Accel-Buffering") == "no" {
			unbuffered.Store(true)
		}
		return nil
	}
	proxy := httptest.NewServer(forward)
	t.Cleanup(func() { proxy.CloseClientConnections(); proxy.Close() })
	b.Open(proxy.URL)
	a.WaitFor("the events forbid buffering", unbuffered.Load)

	a.Stop()
	b.WaitFor("the page is marked", `!document.querySelector("#stale").hidden && document.title.startsWith("No answer")`)
	a.Start()
	a.CreateResource(a.Disk("disk", rig.MiB))
	b.Shows("r0")
	b.WaitFor("the mark is gone", `document.querySelector("#stale").hidden && !document.title.startsWith("No answer")`)
}
