package alerttest

import "testing"

// TestMarsNotServed: the primary dies at second 0. The scrape at second 30 just misses the critical state.
func TestMarsNotServed(t *testing.T) {
	series := []dict{
		{"series": `mars_node_info{job="mars",instance="i",node="b"}`, "values": "1x8"},
		{"series": `mars_condition{job="mars",instance="i",resource="r0",condition="primary-silent"}`, "values": "_ 1 1 2x5"},
	}
	run(t, "../../..", "5s", dict{"interval": "15s", "input_series": series, "promql_expr_test": []dict{
		{"expr": `count by (alertname) (ALERTS{alertstate="firing"})`, "eval_time": "1m",
			"exp_samples": []dict{{"labels": `{alertname="MarsNotServed"}`, "value": 1}}},
	}})
}
