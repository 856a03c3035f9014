//go:build e2e

package replication

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/testutil"
)

// connectionsTo returns the local addresses of a node's connections to the data port of a peer.
func connectionsTo(n, peer *rig.Node) map[string]bool {
	list := make(map[string]bool)
	b, _ := os.ReadFile("/proc/" + strconv.Itoa(n.Process.Pid) + "/net/tcp")
	ip := netip.MustParseAddr(peer.Addr).As4()
	remote := fmt.Sprintf("%02X%02X%02X%02X:%04X", ip[3], ip[2], ip[1], ip[0], 7778) // the address is little endian, the port is not
	for l := range strings.Lines(string(b)) {
		if f := strings.Fields(l); len(f) > 3 && f[2] == remote && f[3] == "01" { // ESTABLISHED
			list[f[1]] = true
		}
	}
	return list
}

// TestHighLatency: with a round trip of 50 ms a large backlog of the log is fetched over several connections, or over one
// if configured so, and arrives unchanged. The output has the throughput.
func TestHighLatency(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, written = 64 * rig.MiB, 48 * rig.MiB
	c := rig.NewCluster(t, 2, rig.AtSites(packetpath.East, packetpath.West), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("r0", size))
	b.JoinResource(b.Disk("r0", size))
	c.Packets.Set(packetpath.Shape{RoundTrip: 50 * time.Millisecond})
	ca := a.Client()
	image, rnd := make([]byte, size), rand.NewChaCha8([32]byte{1})
	for _, connections := range []int{1, 4} {
		b.Stop()
		b.Args = append(b.Args, "--log-connections", strconv.Itoa(connections))
		b.Start()
		b.WaitView("is-attach", "1")
		b.PauseFetch()
		a.Adm("log-rotate", "r0")
		for off := 0; off < written; off += rig.MiB {
			p := image[off : off+rig.MiB]
			rnd.Read(p)
			if _, err := ca.WriteAt(p, int64(off)); err != nil {
				t.Fatal(err)
			}
		}
		if err := ca.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		before, most := connectionsTo(b, a), atomic.Int64{}
		end := rig.Often(t, 5*time.Millisecond, func() {
			now := connectionsTo(b, a)
			maps.DeleteFunc(now, func(c string, _ bool) bool { return before[c] })
			most.Store(max(most.Load(), int64(len(now))))
		})
		b.Adm("resume-fetch", "r0")
		begin := time.Now()
		rig.Fetched(a, b)
		took := time.Since(begin)
		end()
		t.Logf("--log-connections %d: %d MiB in %v, %.1f MB/s; %d new connections", connections, written/rig.MiB, took.Round(time.Millisecond),
			written/took.Seconds()/1e6, most.Load())
		if len(before) == 0 || most.Load() < int64(connections-1) { // one connection may already exist
			t.Errorf("--log-connections %d: %d new connections, want at least %d; %d existed before", connections, most.Load(), connections-1, len(before))
		}
		rig.Replicates(a, b, "r0")
	}
	for _, f := range rig.LogFiles(b, "") {
		if !bytes.Equal(rig.ReadFile(t, f), rig.ReadFile(t, filepath.Join(a.Root(), "resource-r0", filepath.Base(f)))) {
			t.Errorf("the content of %s differs on %s", filepath.Base(f), b.Name)
		}
	}
	b.Adm("down", "r0")
	if !bytes.Equal(rig.ReadFile(t, b.Path("r0"))[:size], image) {
		t.Error("the disk of the replica differs from the written data")
	}
}
