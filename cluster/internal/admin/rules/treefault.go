package rules

import (
	"fmt"
	"strings"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// CheckWritable refuses if one of the hosts cannot write its tree: it can neither store an order nor publish a result.
func CheckWritable(c *status.Context, hosts ...string) error {
	for _, h := range hosts {
		cause := c.TreeFault(h)
		if cause == "" {
			continue
		}
		repair, command := c.TreeRepair(h)
		hint := fmt.Sprintf("%s (on %s: %s)", strings.ToLower(repair), h, command)
		if h != c.Node && c.Res != "" && schema.IsPrimary.Of(c.Resource(), h).Get(c.Tree) {
			hint += fmt.Sprintf(". If that takes too long, stop the applications and marsd on %s, then: marsadm failover %s", h, c.Res)
		}
		return refusal.New(hint, "%s cannot write its tree: %s", h, cause)
	}
	return nil
}
