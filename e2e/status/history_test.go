//go:build e2e

package status

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/status/trend"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// history is the report on one resource in `marsadm history --json`.
type history struct {
	Begin   time.Time `json:"recorded_since"`
	Members []struct {
		Host  string
		Usual trend.Usual
		Hour  []trend.Sample `json:"last_hour"`
	}
	Events []trend.Event
}

func historyOf(n *rig.Node) history {
	n.T.Helper()
	var doc struct{ Resources []history }
	if err := json.Unmarshal([]byte(n.Adm("history", "r0", "--json")), &doc); err != nil || len(doc.Resources) != 1 {
		n.T.Fatalf("history on %s: %+v, %v", n.Name, doc, err)
	}
	return doc.Resources[0]
}

// shows reports whether fits is true for any minute of a member in the last hour.
func (h history) shows(host string, fits func(trend.Sample) bool) bool {
	for _, m := range h.Members {
		if m.Host == host && slices.ContainsFunc(m.Hour, fits) {
			return true
		}
	}
	return false
}

// has reports whether these events are in the history in this order, each as KIND HOST.
func (h history) has(events ...string) bool {
	for _, e := range h.Events {
		if len(events) > 0 && string(e.Kind)+" "+e.Host == events[0] {
			events = events[1:]
		}
	}
	return len(events) == 0
}

// TestHistory: primary and secondary record write rate, lag, full syncs and events, also across a restart of marsd.
func TestHistory(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	const size = 16 * rig.MiB
	a.CreateResource(a.RandomDisk("disk", size))
	a.Adm("set-traffic-limit", "sync", "100") // the sync outlasts many samples, some of which see no progress
	b.Adm("join-resource", "r0", b.Disk("disk", size))
	syncing := func(s trend.Sample) bool { return s.SyncLeft > 0 && s.Sync > 0 }
	a.WaitFor("history shows the full sync", func() bool { return historyOf(a).shows(b.Name, syncing) && historyOf(b).shows(b.Name, syncing) })
	a.Adm("set-traffic-limit", "sync", "0")
	b.WaitView("is-consistent", "1")

	b.Adm("pause-replay", "r0")
	client := a.Client()
	block, off := bytes.Repeat([]byte("mars"), 16<<10), int64(0)
	a.WaitFor("history shows writes and lag", func() bool {
		if err := client.Write(t.Context(), block, off); err != nil {
			t.Fatal(err)
		}
		off = (off + int64(len(block))) % size
		for _, n := range c.Nodes {
			h := historyOf(n)
			if !h.shows(a.Name, func(s trend.Sample) bool { return s.Write > 0 }) || !h.shows(b.Name, func(s trend.Sample) bool { return s.Lag > 0 && s.Behind > 0 }) {
				return false
			}
		}
		return true
	})
	client.Close()
	b.Adm("resume-replay", "r0")

	before := historyOf(a)
	a.Stop()
	if after := historyOf(a); !after.Begin.Equal(before.Begin) || len(after.Events) < len(before.Events) {
		t.Errorf("history while marsd is stopped lacks earlier records: %+v, before %+v", after, before)
	}
	a.Start()
	waitHistory(a, "role-changed "+a.Name, "sync-begun "+b.Name, "sync-ended "+b.Name)
	b.Kill()
	waitHistory(a, "sync-ended "+b.Name, "peer-lost "+b.Name)
	b.Start()
	waitHistory(a, "peer-lost "+b.Name, "peer-returned "+b.Name)
	b.Primary()
	for _, n := range c.Nodes {
		waitHistory(n, "role-changed "+a.Name, "sync-begun "+b.Name, "sync-ended "+b.Name, "role-changed "+b.Name)
		h := historyOf(n)
		if !h.Begin.Before(before.Begin.Add(time.Minute)) || !h.shows(a.Name, func(s trend.Sample) bool { return s.Write > 0 }) {
			t.Errorf("the history on %s lacks what was recorded before the restart: %+v", n.Name, h)
		}
		if text := n.Adm("history", "r0"); !strings.Contains(text, "hosta  writes") || !strings.Contains(text, "hostb finished syncing") {
			t.Errorf("history on %s lacks the write rate of hosta or the end of the full sync:\n%s", n.Name, text)
		}
	}
}

// waitHistory waits for events of r0, each KIND HOST, in this order.
func waitHistory(n *rig.Node, events ...string) {
	n.T.Helper()
	begin := time.Now()
	defer func() {
		n.T.Logf("%s: waited %.1f s for %s\n%s", n.Name, time.Since(begin).Seconds(), strings.Join(events, ", "), n.Adm("history", "r0"))
	}()
	n.WaitFor("history has "+strings.Join(events, ", "), func() bool { return historyOf(n).has(events...) })
}
