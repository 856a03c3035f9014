package events

import (
	"strings"
	"testing"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/logfile"
)

// c has failed over from a, as far as it knows. While b is silent, a cannot tell whether b was primary between them.
func TestMeasurementWaitsForThirdMember(t *testing.T) {
	for lastHeartbeat, want := range map[string]bool{"900.000000000": true, "1000.000000000": false} {
		tree := memtree.Tree{
			"resource-r/data-a": "/dev/a", "resource-r/data-b": "/dev/b", "resource-r/data-c": "/dev/c",
			"actual-b/time": lastHeartbeat,
		}
		view := &status.Context{Tree: tree, Node: "a", Res: "r", Now: 1000e9}
		record := schema.FailoverRecord{From: "a", At: 950e9}
		if got := mayHaveFollowed(view, "c", record, logfile.Position{}); got != want {
			t.Errorf("with the last heartbeat of b at %s: %v, want %v", lastHeartbeat, got, want)
		}
	}
}

// The successor has the whole log, and lacks a volume.
func TestLostVolumeIsNoSmallLoss(t *testing.T) {
	view := &status.Context{Tree: memtree.Tree{}, Node: "b", Res: "r"}
	e := failoverEvent(view, schema.FailoverRecord{From: "a", Cause: "was stopped", LostVolumes: "wal"})
	if e.Failover.LossSeconds != nil || !strings.Contains(e.Text, "All of the volume wal was lost") {
		t.Errorf("the event is %q with %+v", e.Text, e.Failover)
	}
}
