package e2e

import (
	"slices"
	"testing"
)

// adviceForRefusal returns the advice for a refused log on n. The message is set by hand while marsd is frozen, because
// marsd clears a message that is not true.
func (n *Node) adviceForRefusal(condition string) string {
	n.t.Helper()
	n.Freeze()
	defer n.Thaw()
	n.spoilLink("resource-r0/actual-"+n.Name+"/msg-err-log-refused", "1.000000000 1.000000000 the log does not continue the disk")
	list := n.problems()
	i := slices.IndexFunc(list, func(p advice) bool { return p.Condition == condition })
	if i < 0 {
		n.t.Fatalf("%s finds %+v, want %s", n.Name, list, condition)
	}
	return list[i].Next
}

// TestAdviceLogRefused runs the commands that why advises for a refused log on a secondary, on the primary, and on the
// last usable copy. Each ends with a device that has the data.
func TestAdviceLogRefused(t *testing.T) {
	c, a, b := advisedPair(t, 4*mib)
	writeAt(t, a, 0, 'A')
	Settle(a, b)

	c.do(b, b.adviceForRefusal("log-refused"))
	c.allHave(a, "A")

	c.do(a, a.adviceForRefusal("log-refused-primary"))
	a.WaitView("is-primary", "0")
	a.Adm("invalidate", "r0")
	c.allHave(b, "A")

	a.invalidatePaused()
	b.Adm("wait-cluster")
	c.do(b, b.adviceForRefusal("log-refused-last"))
	b.Adm("wait-resource", "r0", "is-device")
	a.Adm("resume-sync", "r0")
	c.allHave(b, "A")
}
