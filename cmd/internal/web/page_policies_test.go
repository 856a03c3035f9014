package web

import (
	"strings"
	"testing"

	"mars/cluster/status"
)

func TestPoliciesOnPage(t *testing.T) {
	const title = "Settings that are not satisfied yet"
	sum := clusterOf(resource("r0", member("a", isPrimary), member("b")))
	if page := words(pageOf(t, sum).get("/").Body.String()); strings.Contains(page, title) {
		t.Errorf("the page has an empty table: %s", page)
	}
	sum.UnmetWishes = []status.WishReport{
		{Key: "voters", State: "not met", Cause: "no vote from c"},
		{Resource: "r0", Key: "archive", State: "on its way", Cause: "b stores its first image"},
	}
	page := words(pageOf(t, sum).get("/").Body.String())
	for _, want := range []string{title, "the cluster voters not satisfied no vote from c", "r0 archive pending b stores its first image"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q: %s", want, page)
		}
	}
}
