package status

import (
	"mars/cluster/internal/state/exclusion"
	"mars/internal/format/verifyreport"
)

// operations returns the running operations of the resource. verify can be nil.
func (c *Context) operations(verify *verifyreport.Report) []exclusion.Operation {
	list := exclusion.Running(c.Tree, c.Resource())
	for i, op := range list {
		if (op.Kind == exclusion.Verify || op.Kind == exclusion.Repair) && verify != nil {
			list[i].Progress = verify.Progress
		}
	}
	return list
}
