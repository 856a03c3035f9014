package cli

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/testkit/treetext"
)

// Status qualifies the failover to another site if the voters could not decide without the site of the primary.
func TestFailoverNamesMajoritySite(t *testing.T) {
	for sites, want := range map[string]int{ // of the primary, the standby and the witness
		"east west east":  1,
		"east west west":  0,
		"east west north": 0,
		"east east east":  0,
	} {
		t.Run(sites, func(t *testing.T) {
			_, parts := treetext.ReadParts(t, "testdata/base/auto.txt")
			r := pairRig(t, "hosta", parts[0].Body)
			for i, site := range strings.Fields(sites) {
				r.put(fmt.Sprintf("actual-host%c/buildtag -> marsd-userspace[test]", 'a'+i))
				r.put(fmt.Sprintf(`actual-host%c/pool-p -> {"build":"marsd-userspace[test]","labels":{"site":%q}}`, 'a'+i, site))
			}
			r.wantPhrases(map[string]int{
				"would fail over to hostb":                       1,
				"the majority of the voters":                     want,
				"nothing fails over if all of site east is lost": want,
			}, "status")
		})
	}
}
