package transport

import (
	"maps"
	"strconv"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// The table of docs/internals/WIRE-PROTOCOL.md has every duration of Config, and of GossipConfig as marsd uses it, with its
// actual value. The other rows of the table are checked by package cluster.
func TestDocumentedBounds(t *testing.T) {
	told, section := testutil.DocumentedBounds(t)
	known := testutil.Durations(DefaultConfig())
	gossip := GossipConfig{Preset: PresetWAN}
	gossip.setDefaults()
	maps.Copy(known, testutil.Durations(gossip))
	for name, d := range known {
		if told[name] != d.String() {
			t.Errorf("%s is %v, the document has %q", name, d, told[name])
		}
	}
	c := DefaultConfig()
	for text, n := range map[string]int{"64 tree requests": c.MaxRequests, "16384 connections": c.MaxConns, "4096 of one peer": c.MaxPeerConns,
		"1024 that are not authenticated": c.MaxHandshakes, "16 connections to a peer": maxDials, "6 probe intervals": gossip.memberlist().SuspicionMult} {
		if !strings.Contains(section, text) || !strings.HasPrefix(text, strconv.Itoa(n)+" ") {
			t.Errorf("the document lacks %q, or its number is not that of the code, %d", text, n)
		}
	}
	if silentHeartbeats != 3 || maxFrame != 1<<20 || MaxRange != 4<<20 || MaxDigests != 16384 {
		t.Error("a limit has changed that section 7 of the document names")
	}
}
