package web

import "mars/cluster/status"

func policyTable(sum *status.Summary) *table {
	t := newTable("Wishes that are not met yet", "Resource", "Key", "State", "Cause")
	for _, w := range sum.UnmetWishes {
		first := rowOf(w.Resource, warning)
		if w.State == "on its way" {
			first.Badge = busy
		}
		if w.Resource == "" {
			first.Name = "the cluster"
		}
		t.add(first, plain(w.Key), plain(w.State), plain(w.Cause))
	}
	return t
}
