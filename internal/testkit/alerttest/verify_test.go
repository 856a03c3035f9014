package alerttest

import "testing"

// TestMarsNotVerified: the alert tells when each copy was last verified.
func TestMarsNotVerified(t *testing.T) {
	series := []dict{}
	for name, value := range map[string]string{
		`mars_node_info{job="mars",instance="i",node="a"}`:                                 "1",
		`mars_condition{job="mars",instance="i",resource="r0",condition="verify-overdue"}`: "1",
		`mars_condition{job="mars",instance="i",resource="r1",condition="verify-overdue"}`: "1",
		`mars_verify_equal_age_seconds{job="mars",instance="i",resource="r0",replica="b"}`: "1296000",
		`mars_verify_equal_age_seconds{job="mars",instance="i",resource="r0",replica="a"}`: "3600",
		`mars_verify_equal_age_seconds{job="mars",instance="i",resource="r2",replica="a"}`: "60",
	} {
		series = append(series, dict{"series": name, "values": value + "x12"})
	}
	alert := func(res, proofs string) dict {
		return dict{
			"exp_labels": dict{"severity": "warning", "job": "mars", "instance": "i", "node": "a", "resource": res, "condition": "verify-overdue"},
			"exp_annotations": dict{
				"summary":     "the scrub of " + res + " is overdue: a has not seen its copies verified for two intervals",
				"description": "Last verified: " + proofs + " On a: marsadm verify " + res,
			},
		}
	}
	run(t, "../../..", "5m", dict{"interval": "5m", "input_series": series, "alert_rule_test": []dict{
		{"eval_time": "20m", "alertname": "MarsNotVerified"},
		{"eval_time": "1h", "alertname": "MarsNotVerified", "exp_alerts": []dict{alert("r0", "a 1h 0m 0s ago. b 15d 0h 0m 0s ago."), alert("r1", "none.")}},
	}})
}
