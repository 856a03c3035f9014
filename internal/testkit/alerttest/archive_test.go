package alerttest

import "testing"

// TestMarsArchiveBehind: the alert tells the age of the newest recovery point.
func TestMarsArchiveBehind(t *testing.T) {
	series := []dict{
		{"series": `mars_node_info{job="mars",instance="i",node="a"}`, "values": "1x12"},
		{"series": `mars_condition{job="mars",instance="i",resource="r0",condition="archive-behind"}`, "values": "1x12"},
		{"series": `mars_archive_newest_age_seconds{job="mars",instance="i",resource="r0",replica="b"}`, "values": "600x12"},
	}
	run(t, "../../..", "5m", dict{"interval": "5m", "input_series": series, "alert_rule_test": []dict{
		{"eval_time": "20m", "alertname": "MarsWarning"},
		{"eval_time": "20m", "alertname": "MarsArchiveBehind", "exp_alerts": []dict{{
			"exp_labels": dict{"severity": "warning", "job": "mars", "instance": "i", "node": "a", "resource": "r0", "condition": "archive-behind"},
			"exp_annotations": dict{
				"summary":     "the archive of r0 lags, as seen by a: the newest writes cannot be restored from it",
				"description": "Newest recovery point (RPO): b 10m 0s ago. On a: marsadm why r0",
			},
		}}},
	}})
}
