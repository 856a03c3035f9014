package alerttest

import "testing"

// TestMarsFailedOver: the alert names the cause, and ends after an hour.
func TestMarsFailedOver(t *testing.T) {
	series := []dict{
		{"series": `mars_node_info{job="mars",instance="i",node="a"}`, "values": "1x14"},
		{"series": `mars_takeover_age_seconds{job="mars",instance="i",resource="r0",cause="disk"}`, "values": "0+300x14"},
	}
	alert := dict{
		"exp_labels": dict{"severity": "warning", "job": "mars", "instance": "i", "node": "a", "resource": "r0", "cause": "disk"},
		"exp_annotations": dict{
			"summary":     "r0 has failed over automatically, as seen by a; cause: disk",
			"description": "On a, marsadm why r0 shows how much data was lost, and which writes were saved.",
		},
	}
	run(t, "../../..", "5m", dict{"interval": "5m", "input_series": series, "alert_rule_test": []dict{
		{"eval_time": "5m", "alertname": "MarsFailedOver", "exp_alerts": []dict{alert}},
		{"eval_time": "65m", "alertname": "MarsFailedOver"},
	}})
}
