package rules

import (
	"fmt"
	"slices"

	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/cluster/status"
)

// CheckNoneRefused refuses to promote the host of c beside a member that runs an incompatible release. That member sends
// no heartbeats, but it is alive, and can be serving. A handover from another primary, old, is safe if that answers.
func CheckNoneRefused(c *status.Context, old string, silent []string) error {
	suspects := trust.FullMembers(c.Tree, c.Resource())
	if old != "" && old != c.Host && !slices.Contains(silent, old) {
		suspects = []string{old}
	}
	for _, m := range suspects {
		for _, witness := range []string{c.Host, c.Node} {
			why := message.OfNode(witness).Get(c.Tree, message.KeyConnection+m).Reason
			if why.Code != message.OtherRelease {
				continue
			}
			hint := fmt.Sprintf("upgrade marsd on %s; or stop marsd on %s, and repeat the command", why.Arg(message.Older), m)
			return refusal.New(hint, "%s runs version %s, which %s refuses: it is not down, and can still be serving",
				m, why.Arg(message.Version), witness)
		}
	}
	return nil
}
