//go:build e2e

package advice

import (
	"slices"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// adviceForRefusal returns the advice for a refused log on n. The message is set by hand while marsd is frozen, because
// marsd clears a message that is not true.
func adviceForRefusal(n *rig.Node, condition string) string {
	n.T.Helper()
	n.Freeze()
	defer n.Thaw()
	n.SpoilLink("resource-r0/actual-"+n.Name+"/msg-err-log-refused", "1.000000000 1.000000000 the log does not continue the disk")
	list := operator.Problems(n)
	i := slices.IndexFunc(list, func(p operator.Advice) bool { return p.Condition == condition })
	if i < 0 {
		n.T.Fatalf("%s finds %+v, want %s", n.Name, list, condition)
	}
	return list[i].Next
}

// TestAdviceLogRefused runs the commands that why advises for a refused log on a secondary, on the primary, and on the
// last usable copy. Each ends with a device that has the data.
func TestAdviceLogRefused(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	rig.WriteAt(t, a, 0, 'A')
	rig.Settle(a, b)

	operator.Do(c, b, adviceForRefusal(b, "log-refused"))
	allHave(c, a, "A")

	operator.Do(c, a, adviceForRefusal(a, "log-refused-primary"))
	a.WaitView("is-primary", "0")
	a.Adm("invalidate", "r0")
	allHave(c, b, "A")

	invalidatePaused(a)
	b.Adm("wait-cluster")
	operator.Do(c, b, adviceForRefusal(b, "log-refused-last"))
	b.Adm("wait-resource", "r0", "is-device")
	a.Adm("resume-sync", "r0")
	allHave(c, b, "A")
}
