//go:build e2e

package advice

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// writeRandom writes incompressible data to the start of the device.
func writeRandom(t testing.TB, n *rig.Node, size int) {
	t.Helper()
	p := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(p)
	cl := n.Client()
	defer cl.Close()
	if _, err := cl.WriteAt(p, 0); err != nil {
		t.Fatal(err)
	}
	if err := cl.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestAdviceReplicas follows the advice for replicas that are behind: a slow network, a long copy of the disk, a full
// sync that waits.
func TestAdviceReplicas(t *testing.T) {
	const size = 16 * rig.MiB
	c, a, b := advisedPair(t, size)
	// slow throttles the log, so that hostb needs minutes to fetch it, until the advice is to look at the network.
	slow := func() {
		a.Adm("set-traffic-limit", "log", "32")
		c.Cure = func() { a.Adm("set-traffic-limit", "log", "0") }
		writeRandom(t, a, 4*rig.MiB)
	}
	// held keeps a copy of the disk of hostb running, which pauses replay, until the advice is to look at it.
	held := func(limits ...string) {
		a.Adm(append([]string{"set-check-limits", "r0"}, limits...)...)
		h := b.Hold("echo 1 >begun; until [ -e go ]; do sleep 0.01; done", "begun")
		c.Cure = func() { h.End() }
		writeRandom(t, a, 4*rig.MiB)
		operator.Tells(b, "replay-running")
	}
	repair(t, c, []trouble{
		{"slow network", func() { a.Adm("set-check-limits", "r0", "lag=2:3600"); slow(); operator.Tells(b, "fetch-running") }, b, []string{"behind"}},
		{"slow network, seen by the primary", slow, a, []string{"replica-behind"}},
		{"long copy of the disk", func() { held("lag=2:3600") }, b, []string{"not-replayed"}},
		{"long copy of the disk, seen by the primary", func() { held("lag=2:3600") }, a, []string{"replica-not-replayed"}},
		{"much is not replayed", func() { held("lag=3000:3600", "rest=1000000:1000000000") }, b, []string{"backlog"}},
		{"synced, but the log is not here yet", func() { invalidatePaused(b); slow(); b.Adm("resume-sync", "r0") }, b, []string{"not-consistent"}},
		{"sync after another one", func() {
			a.Adm("set-check-limits", "r0", "default")
			a.Adm("create-resource", "r1", a.RandomDisk("r1", size))
			a.Adm("set-traffic-limit", "sync", "16")
			c.Cure = func() { a.Adm("set-traffic-limit", "sync", "0") }
			b.Adm("set-global-sync-limit-value", "1")
			b.Adm("join-resource", "r1", b.Disk("r1", size))
			b.WaitFor("r1 is synced", func() bool { return b.Link("resource-r1/actual-hostb/is-syncing") == "1" })
			invalidatePaused(b)
			b.WaitFor("finds sync-starting", func() bool { // lasts some seconds
				b.Adm("pause-sync", "r0")
				b.Adm("resume-sync", "r0")
				return slices.ContainsFunc(operator.Problems(b), func(p operator.Advice) bool { return p.Condition == "sync-starting" })
			})
		}, b, []string{"sync-queued"}},
		{"primary killed before a sync", func() { invalidatePaused(b); a.Kill(); b.Adm("resume-sync", "r0") }, b, []string{"sync-waiting"}},
		{"emergency limit on a secondary", func() {
			b.Adm("set-emergency-limit", "r0", "99")
			b.WaitView("is-emergency", "1") // otherwise it could still fetch the write
			rig.WriteAt(t, a, 0, 'L')
		}, b, []string{"fetch-stalled"}},
		{"primary killed while fetching is paused", func() { b.Adm("pause-fetch", "r0"); a.Kill() }, b, []string{"fetch-paused-silent"}},
		{"a directory has the name of the socket", func() {
			socket := a.Socket("r0")
			a.Freeze() // marsd would create the socket again in between
			err := errors.Join(os.Remove(socket), os.MkdirAll(socket+"/other", 0o700))
			a.Thaw()
			if err != nil {
				t.Fatal(err)
			}
			c.Cure = func() {
				if err := os.RemoveAll(socket); err != nil {
					t.Error(err)
				}
			}
		}, a, []string{"message"}},
		{"size set by hand beyond that of the disks", func() {
			c.Cure = func() {
				for _, n := range c.Nodes {
					if err := os.Truncate(n.Path("disk"), 2*size); err != nil {
						t.Error(err)
					}
				}
			}
			a.SpoilLink("resource-r0/size", strconv.Itoa(2*size))
		}, a, []string{"resize-disk-small"}},
	})
}
