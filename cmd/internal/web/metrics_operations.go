package web

import "mars/cluster/status"

var operationsRunning = gauge("operations_running", "Long operations of a kind that have begun and not ended; missing if there is none.",
	"resource", "kind")

// operations puts the number of running operations of each kind.
func (o out) operations(r *status.Report) {
	count := make(map[string]int)
	for _, op := range r.Operations {
		count[op.Kind]++
	}
	for kind, n := range count {
		o.put(operationsRunning, float64(n), r.Resource, kind)
	}
}
