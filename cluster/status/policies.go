package status

import (
	"mars/cluster/model/exclusion"
	"mars/cluster/model/trust"
)

// targetFindings returns the conditions of the named targets, which concern the archives of many resources.
func (c *Context) targetFindings() []Finding {
	x := &finder{Context: c, Res: c.Resource(), Host: c.Host}
	findTargets(x)
	return x.Findings
}

// unmetPolicies judges the keys of the resource, after its conditions were found. A node without current links judges
// none.
func (x *finder) unmetPolicies(targets []Finding) []WishReport {
	if x.Silent(x.Node) || x.TreeFault(x.Node) != "" || trust.KeepsDeleted(x.Tree, x.Res, x.Node) {
		return nil
	}
	judge := judge{finder: x, Copies: x.r.Copies, Failover: x.r.AutoFailover, Service: x.r.Service, Targets: targets}
	for _, op := range x.r.Operations {
		if op.Kind == string(exclusion.Resize) || op.Kind == string(exclusion.AddVolume) {
			judge.Growth = op.Text
		}
	}
	return judge.Unmet()
}
