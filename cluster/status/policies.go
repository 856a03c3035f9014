package status

import (
	"mars/cluster/internal/finding"
	"mars/cluster/internal/model/exclusion"
	"mars/cluster/internal/model/trust"
)

// WishReport is a key of cluster.yaml that is not satisfied, with the cause.
type WishReport = finding.WishReport

// targetFindings returns the conditions of the named targets, which concern the archives of many resources.
func (c *Context) targetFindings() []finding.Finding {
	x := &finding.Finder{View: c.view(), Host: c.Host}
	finding.FindTargets(x)
	return x.Findings
}

// unmetPolicies judges the keys of the resource, after its conditions were found. A node without current links judges
// none.
func (x *finder) unmetPolicies(targets []finding.Finding) []WishReport {
	if x.Silent(x.Node) || x.c.TreeFault(x.Node) != "" || trust.KeepsDeleted(x.Tree, x.Res, x.Node) {
		return nil
	}
	judge := finding.Judge{Finder: x.Finder, Copies: x.r.Copies, Failover: x.r.AutoFailover, Service: x.r.Service, Targets: targets}
	for _, op := range x.r.Operations {
		if op.Kind == string(exclusion.Resize) || op.Kind == string(exclusion.AddVolume) {
			judge.Growth = op.Text
		}
	}
	return judge.Unmet()
}
