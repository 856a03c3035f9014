package controller

import (
	"testing"

	"mars/internal/format/schema"
)

func TestDecideLostTime(t *testing.T) {
	const here, further = "log-000000001-a,100", "log-000000001-a,200"
	old := schema.MeasuredLoss{From: here, Until: 5, Span: 7}
	remeasured := func(now schema.MeasuredLoss) lostTime {
		return lostTime{published: old, isPublished: true, measured: now, isAtRisk: true}
	}
	for name, c := range map[string]struct {
		facts lostTime
		want  linkChange
	}{
		"nothing is at risk":          {lostTime{}, keepLink},
		"the primary is unreachable":  {lostTime{measured: old, isAtRisk: true}, writeLink},
		"it is back":                  {lostTime{published: old, isPublished: true}, deleteLink},
		"another span of the same":    {remeasured(schema.MeasuredLoss{From: here, Until: 5, Span: 8}), keepLink},
		"this node has fetched more":  {remeasured(schema.MeasuredLoss{From: further, Until: 5, Span: 7}), writeLink},
		"later writes are known here": {remeasured(schema.MeasuredLoss{From: here, Until: 6, Span: 7}), writeLink},
	} {
		if got := c.facts.decide(); got != c.want {
			t.Errorf("%s: change %d, want %d", name, got, c.want)
		}
	}
}
