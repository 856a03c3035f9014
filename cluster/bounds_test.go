package cluster

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/fetch"
	"mars/cluster/daemon/peers"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/resync"
	"mars/cluster/daemon/worker"
	"mars/cluster/plan"
	"mars/internal/testkit/testutil"
	"mars/transport"
)

// The table in docs/internals/WIRE-PROTOCOL.md has every interval, deadline and pause of a node with its value, and no others.
func TestDocumentedBounds(t *testing.T) {
	told, section := testutil.DocumentedBounds(t)
	c := DefaultConfig("/mars", "a")
	known := testutil.Durations(c)
	delete(known, "TreePoll") // only the simulation sets it
	maps.Copy(known, map[string]time.Duration{
		"failoverLinksDelay": worker.FailoverLinksDelay,
		"nudgeTimeout":       peers.NudgeTimeout, "lastReportTimeout": fetch.LastReportTimeout, "mergeProbeTimeout": peers.ProbeTimeout,
		"offerDeadline": resync.OfferDeadline, "maxHoldoff": worker.MaxHoldoff,
		"feedDrainTimeout": peers.DrainTimeout, "gossipLeaveTimeout": peers.LeaveTimeout, "export.LeaveTimeout": export.LeaveTimeout, "export.CloseTimeout": export.CloseTimeout,
		"shutdownTimeout": worker.StopTimeout, "RejoinInterval": peers.RejoinRetries * c.RetryMax,
	})
	for name, d := range known {
		if told[name] != d.String() {
			t.Errorf("%s is %v, the documentation has %q", name, d, told[name])
		}
	}
	maps.Copy(known, testutil.Durations(transport.Config{}))
	maps.Copy(known, testutil.Durations(transport.GossipConfig{}))
	for name := range told {
		if _, ok := known[name]; !ok {
			t.Errorf("the documentation has a bound %s that the code does not have", name)
		}
	}
	if peers.GossipPreset("10.0.0.1") != transport.PresetWAN {
		t.Error("the documentation has the intervals of another preset")
	}
	retry := c.RetryMax / time.Second
	for _, text := range []string{fmt.Sprintf("sends nothing for %d x %d s", replica.StallRetries, retry), fmt.Sprintf("at least %d x `RetryMax`", peers.ContactRetries),
		fmt.Sprintf("asked last for %d x %d s", fetch.DistrustTries, retry),
		fmt.Sprintf("fetched again %d times at once", plan.MaxRefetches), fmt.Sprintf("then every %d x %d s", fetch.SlowRefetch, retry),
		fmt.Sprintf("not answered for %d s", worker.WaitScans*c.Scan/time.Second)} {
		if !strings.Contains(section, text) {
			t.Errorf("the documentation lacks %q", text)
		}
	}
}
