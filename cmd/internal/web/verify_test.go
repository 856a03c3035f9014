package web

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
)

// someVerify returns a running verify of one copy that was equal and one that differs.
func someVerify() *schema.VerifyReport {
	age, week, rest := 30.0, 7*24*3600.0, int64(1<<20)
	return &schema.VerifyReport{Phase: "compare", Progress: "comparing: hosta 25 %, hostb done", Interval: &week, Copies: []schema.VerifiedCopy{
		{Host: "hosta", Outcome: schema.CopyEqual, Text: "equal", EqualAge: &age, Rest: &rest},
		{Host: "hostb", Outcome: schema.CopyDifferent, Text: "differs <b>", Defect: &schema.VerifiedDefect{Kind: schema.DefectOdd, Bytes: 65536}},
	}}
}

// The page of a resource tells when each copy was proven equal.
func TestPageVerify(t *testing.T) {
	r := resource("r0", member("hosta", isPrimary), member("hostb"))
	if got := pageOf(t, clusterOf(r)).get("/?resource=r0").Body.String(); strings.Contains(got, "Scrub") {
		t.Error("a resource that was never scrubbed has a section Scrub")
	}
	r.Verify = someVerify()
	html := pageOf(t, clusterOf(r)).get("/?resource=r0").Body.String()
	for _, want := range []string{"comparing: hosta 25 %", "verified 30 s ago", "differs &lt;b&gt;", "never verified", `<i class="sign critical"></i><b>hostb`} {
		if !strings.Contains(html, want) {
			t.Errorf("the page lacks %q: %s", want, words(html))
		}
	}
}
