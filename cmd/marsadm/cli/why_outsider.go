package cli

import (
	"slices"

	"mars/cluster/model/pool"
	"mars/cluster/model/trust"
	"mars/cluster/status"
)

func isOutsider(e reason) bool { return e.Condition == status.CondOutsider.Name }

// outsiderText returns the output of `marsadm why` for a host without a copy. If that is this node, the state of a
// member follows its own reasons.
func outsiderText(c *status.Context, r *status.Report, own []reason, withLinks bool) string {
	if pool.PolicyOf(c.Tree, c.Resource()).Copies > 0 { // pools provide the copies, so no node has to join
		own[slices.IndexFunc(own, isOutsider)].Next = ""
	}
	text := whyText(r, own, withLinks)
	if r.Host != c.Node {
		return text
	}
	if c.Silent(c.Node) {
		return text + "\nmarsd does not run on " + c.Node + ", so repeat this command on a member\n"
	}
	for _, m := range c.MemberSummaries(r) { // the primary is first
		if !m.Silent && !trust.IsBackup(c.Tree, m.Host) {
			return text + "\n" + memberText(*c, m.Host, own, withLinks)
		}
	}
	return text
}

// memberText explains the resource on a member, without the reasons that were shown already.
func memberText(c status.Context, member string, shown []reason, withLinks bool) string {
	c.Host = member
	r := c.Report(member)
	text := stateLine(r)
	if r.Service != nil {
		text += printable(r.Service.String()) + "\n"
	}
	isShown := func(e reason) bool {
		return slices.ContainsFunc(shown, func(other reason) bool { return other.Text == e.Text })
	}
	return text + reasonsText(slices.DeleteFunc(reasons(&c, causes(&c, r)), isShown), withLinks)
}
