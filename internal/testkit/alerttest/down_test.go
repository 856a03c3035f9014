package alerttest

import "testing"

// TestMarsDown: the alert names each node that does not answer and is not drained, also if one instance has had two names.
func TestMarsDown(t *testing.T) {
	alert := func(instance, node string) dict {
		return dict{"value": 1, "labels": `ALERTS{alertname="MarsDown",alertstate="firing",severity="critical",job="mars",instance="` + instance + `",node="` + node + `"}`}
	}
	series := []dict{}
	for name, values := range map[string]string{
		`up{job="mars",instance="renamed"}`:                        "1x20 0x20",
		`mars_node_info{job="mars",instance="renamed",node="old"}`: "1x10 stale",
		`mars_node_info{job="mars",instance="renamed",node="new"}`: "_x11 1x9 stale",
		`up{job="mars",instance="other"}`:                          "1x20 0x20",
		`mars_node_info{job="mars",instance="other",node="b"}`:     "1x20 stale",
		`up{job="mars",instance="runs"}`:                           "1x40",
		`mars_node_info{job="mars",instance="runs",node="c"}`:      "1x40",
		`up{job="mars",instance="drained"}`:                        "1x20 0x20",
		`mars_node_info{job="mars",instance="drained",node="d"}`:   "1x20 stale",
		`mars_peer_drained{job="mars",instance="runs",peer="d"}`:   "1x40",
		`up{job="web",instance="foreign"}`:                         "0x40",
	} {
		series = append(series, dict{"series": name, "values": values})
	}
	run(t, "../../..", "1m", dict{"interval": "1m", "input_series": series, "promql_expr_test": []dict{
		{"expr": `ALERTS{alertstate="firing"}`, "eval_time": "30m", "exp_samples": []dict{alert("renamed", "new"), alert("other", "b")}},
	}})
}
