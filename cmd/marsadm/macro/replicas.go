package macro

import (
	"fmt"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// replicaLines returns a line for each other member that gets no data, with the reason, and for each delayed replica.
func (c *Context) replicaLines(host string) string {
	if c.TreeFault(c.Node) != "" {
		return "" // it stores no changes of the others
	}
	var b strings.Builder
	for _, m := range status.Members(c.Tree, c.Res) {
		if delay := schema.ReplayDelay.Of(c.Resource(), m).Get(c.Tree); delay > 0 && m != c.Designated() {
			fmt.Fprintf(&b, "     Replica %s: stays %s behind on purpose (set-replay-delay)\n", m, wording.SpanText(float64(delay)))
		}
	}
	for _, r := range c.Replicas(host) {
		switch {
		case c.TreeFault(r.Host) != "":
			fmt.Fprintf(&b, "     Node %s: cannot write its tree: %s\n", r.Host, c.TreeFault(r.Host))
		case r.Unconfirmed:
			fmt.Fprintf(&b, "     Replica %s: its disk is not confirmed as a replica\n", r.Host)
		case r.OtherSecret:
			fmt.Fprintf(&b, "     Replica %s: its cluster secret differs from that of %s\n", r.Host, c.Node)
		case !r.Silent(c.Window.Seconds()) || r.Host == c.Designated(): // the status line shows an unreachable primary
		case r.Stopped:
			fmt.Fprintf(&b, "     Replica %s: marsd is stopped there\n", r.Host)
		case r.NewsAge == nil:
			fmt.Fprintf(&b, "     Replica %s: no contact yet\n", r.Host)
		default:
			fmt.Fprintf(&b, "     Replica %s: silent for %s\n", r.Host, wording.HumanSeconds(*r.NewsAge))
		}
	}
	return b.String()
}
