//go:build e2e

package events

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/storage/eventlog"
	"mars/internal/testkit/testutil"
)

// TestFullLog fills each class to its limit.
func TestFullLog(t *testing.T) {
	testutil.Long(t)
	a := rig.NewCluster(t, 1).Nodes[0]
	a.Stop()
	a.Bin = rig.PlainBin(t)
	w, err := eventlog.At(nil, a.Root(), a.Name).Open()
	if err != nil {
		t.Fatal(err)
	}
	began, count := time.Now().Add(-160*24*time.Hour), 0
	for _, sample := range []eventlog.Event{
		{Kind: eventlog.Command, Text: "marsadm resize", Command: "resize", Program: "marsadm", User: "alice", Result: eventlog.Succeeded},
		{Kind: eventlog.Command, Text: "marsadm cron", Command: "cron", Program: "marsadm", User: "root", Routine: true},
		{Kind: eventlog.Problem, Text: "hostb fell behind", Host: "hostb", Condition: "behind", Severity: "WARNING"},
	} {
		var entries []eventlog.Entry
		for size := int64(0); size < eventlog.Limits[sample.Class()]; count++ {
			e := sample
			e.ID, e.Node, e.Time = fmt.Sprintf("%016d", count), "hostb", began.Add(time.Duration(len(entries))*2*time.Minute)
			e.Resources = []string{fmt.Sprint("r", count%100)}
			entry, err := eventlog.NewEntry(e.Time.UnixNano(), e)
			if err != nil {
				t.Fatal(err)
			}
			entry.Signature = strings.Repeat("s", 128)
			entries = append(entries, entry)
			size += int64(len(entry.Append(nil)))
		}
		if err := w.Append("hostb", sample.Class(), entries); err != nil {
			t.Fatal(err)
		}
	}
	fastest := time.Hour
	for range 3 {
		started := time.Now()
		if lines := strings.Count(a.Adm("events", "--verbose"), "\n"); lines < count {
			t.Fatalf("%d lines for %d events", lines, count)
		}
		fastest = min(fastest, time.Since(started))
	}
	t.Logf("%d events in %v", count, fastest)
	if fastest > testutil.Extended(time.Second)*5 { // the goal is a second on a quiet machine
		t.Error("that is too slow")
	}
}
