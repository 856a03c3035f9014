//go:build e2e

package status

import (
	"fmt"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// phoneWidth is the width of a phone, in pixels.
const phoneWidth = 390

// TestPageWithLongNames uses the page of a node without a copy on a phone, in a cluster of 30 resources with long names.
func TestPageWithLongNames(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	browser := NewBrowser(t)
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	primary, keeper, outsider := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	for _, n := range []*rig.Node{keeper, outsider} {
		n.Args = append(n.Args[:len(n.Args):len(n.Args)], "--http", n.Addr+rig.WebPort)
		n.Stop()
		n.Start()
		n.WaitFor("serves the status page", func() bool { code, _, err := n.Web("/"); return err == nil && code == 200 })
	}
	longName := func(i int) string { return fmt.Sprintf("customer-portal-production-database-eu-west-shard-%04d", i) }
	for i := range 30 {
		primary.Adm("create-resource", longName(i), primary.Disk(fmt.Sprint("disk", i), rig.MiB))
	}
	primary.CreateResource(primary.RandomDisk("disk", 4*rig.MiB))
	keeper.JoinResource(keeper.Disk("disk", 4*rig.MiB))
	keeper.Adm("set-retention", "r0", "1h")
	rig.WriteAt(t, primary, 0, 'a')
	primary.Adm("mark", "r0", "before-upgrade")

	browser.Size(phoneWidth, 800, "light")
	page := "http://" + outsider.Addr + rig.WebPort + "/"
	browser.Open(page)
	browser.Shows("31 resources")
	browser.Picture("long-names-phone")
	browser.WantAllVisible(phoneWidth)
	filter := func(text string) {
		browser.Eval(fmt.Sprintf(`{ const f = document.getElementById("filter"); f.value = %q; f.dispatchEvent(new Event("input", {bubbles: true})) }`, text))
	}
	filter("risk")
	browser.WaitFor("finds the resources with one copy", `document.querySelectorAll("#resources tbody tr:not([hidden])").length >= 30`)
	filter("nothing-like-this")
	browser.Shows("No resource matches")

	browser.Open(page + "?resource=r0")
	browser.Shows("Restore point before-upgrade", "on hosta: marsadm rewind r0")
	browser.WantAllVisible(phoneWidth)
	offered, _ := browser.Eval(`[...document.querySelectorAll("#past li")].find(li => li.innerText.includes("Restore point")).innerText`).(string)
	_, command, isOnKeeper := strings.Cut(offered, "on hostb: marsadm ")
	if !isOnKeeper {
		t.Fatalf("the page offers %q", offered)
	}
	keeper.Adm(strings.Fields(command)...)
	browser.Shows("marsadm rewind r0 --to at-before-upgrade")

	browser.Open("http://" + keeper.Addr + rig.WebPort + "/?resource=r0")
	browser.WaitFor("has the chart of its recovery window", `document.querySelectorAll("#past label").length > 0`)
	browser.Eval(`[...document.querySelectorAll("#past label")].at(-1).click()`)
	browser.WaitFor("shows the chosen command below the chart, whose columns are wide enough for a finger", `{
		const column = document.querySelector("#past .column:has(:checked)");
		const label = column.querySelector("label").getBoundingClientRect(), text = column.querySelector("p").getBoundingClientRect();
		label.width >= 24 && text.height > 0 && text.top >= label.bottom
	}`)
	browser.Eval(`document.getElementById("past").scrollIntoView()`)
	browser.Picture("recovery-points-phone")
	browser.WantAllVisible(phoneWidth)

	browser.Open(page + "?resource=" + longName(0))
	browser.Shows("Is the data safe?")
	browser.WantAllVisible(phoneWidth)
	primary.Adm("secondary", longName(0))
	primary.Adm("down", longName(0))
	primary.Adm("leave-resource", longName(0), "--yes")
	primary.Adm("delete-resource", longName(0), "--yes")
	browser.Shows("does not exist any more")

	outsider.Kill()
	browser.Eval(`window.scrollTo(0, document.body.scrollHeight)`)
	browser.WaitFor("keeps the warning about a stale page in sight", `{
		const banner = document.getElementById("stale");
		!banner.hidden && banner.getBoundingClientRect().top >= 0
	}`)
}
