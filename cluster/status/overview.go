package status

import "mars/cluster/model/failover"

// Overview is the state of a node and of its resources at one point in time.
type Overview struct {
	Node      *NodeReport
	Findings  []Finding // conditions of marsd, and those that concern all resources
	Resources []ResourceOverview
	Unserved  []Finding      // the caller can add the result of Context.Unserved
	Peers     []PeerOverview // the other nodes of the cluster; none while their changes cannot be stored
}

// PeerOverview is the state of marsd on another node.
type PeerOverview struct {
	Host    string
	Alive   bool     // it runs and is not Silent
	NewsAge *float64 // seconds since its last heartbeat; nil if there was never one
	Drained bool
}

// ResourceOverview is a resource with its findings.
type ResourceOverview struct {
	*Report
	Findings []Finding // the one to repair first at the beginning; never empty
}

// Overview reports on resources as the host of the context has them. Problems of marsd are reported once, for the host.
func (c *Context) Overview(resources []string) *Overview {
	node := c.about("", c.Host)
	o := &Overview{Node: node.NodeReport(), Resources: make([]ResourceOverview, 0, len(resources))}
	if f := node.DaemonFinding(); f != nil {
		o.Findings = append(o.Findings, *f)
	}
	o.Findings = append(o.Findings, node.NodeFindings(o.Node)...)
	for _, h := range o.Node.Hosts {
		if k := c.Contact(h); h != c.Host && c.TreeFault(c.Node) == "" {
			o.Peers = append(o.Peers, PeerOverview{h, !c.Silent(h), k.seconds(), failover.Drained(c.Tree, h)})
		}
	}
	for _, res := range resources {
		one := c.about(res, c.Host)
		r := one.Report(c.Host)
		o.Resources = append(o.Resources, ResourceOverview{r, one.Findings(r)})
	}
	return o
}
