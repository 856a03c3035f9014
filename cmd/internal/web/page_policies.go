package web

import (
	"mars/cluster/status"
	"mars/internal/format/redact"
)

func policyTable(sum *status.Summary) *table {
	t := newTable("Settings that are not satisfied yet", "Resource", "Key", "State", "Cause")
	for _, w := range sum.UnmetWishes {
		first, state := rowOf(w.Resource, warning), w.State
		switch w.State {
		case "on its way":
			first.Badge, state = busy, "pending"
		case "not met":
			state = "not satisfied"
		}
		if w.Resource == "" {
			first.Name = "the cluster"
		}
		t.add(first, plain(w.Key), plain(state), plain(redact.Public(w.Cause)))
	}
	return t
}
