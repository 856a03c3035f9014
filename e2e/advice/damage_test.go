//go:build e2e

package advice

import (
	"slices"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/format/value"
	"mars/internal/testkit/testutil"
)

// TestAdviceBesideAbsentCopy: marsd waits for an absent member that may have a damaged record intact. The advised
// commands do without that member.
func TestAdviceBesideAbsentCopy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewAbsence(t, nil, rig.WithMars())
	a, b, c := x.A, x.B, x.C
	a.ResyncByHand()
	rig.Settle(a, b)
	b.PauseFetch()
	at, err := value.ParseReplay(b.Res("replay-" + b.Name))
	if err != nil {
		t.Fatal(err)
	}
	rig.WriteAt(t, a, 0, '1')
	a.WaitView("writeback-rest", "0")
	rig.Settle(a, c)
	c.Kill()
	operator.Tells(a, "replica-silent")
	damageFile(t, a.Path("mars/resource-r0/"+at.Log().String()), at.Min+1000)
	b.Adm("resume-fetch", "r0")
	operator.Tells(b, "replay-damaged-source")
	rig.WantSaid(b, 1, "on "+a.Name+": marsadm log-rotate r0", "invalidate", "r0")
	for _, condition := range []string{"replay-damaged-source", "replay-damaged"} {
		var advice operator.Advice
		b.WaitFor("finds "+condition, func() bool {
			return slices.ContainsFunc(operator.Problems(b), func(problem operator.Advice) bool {
				advice = problem
				return problem.Condition == condition
			})
		})
		operator.Do(x.Cluster, b, advice.Next)
	}
	rig.Settle(a, b)
}
