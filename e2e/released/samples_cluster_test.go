//go:build e2e

package released

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// The retention of all that a sample keeps. Ten years are the most that marsadm accepts.
const (
	sampleRetention = "3650d"
	sampleEventsAge = "--events-age=87600h"
)

// openSample unpacks a sample, and starts today's marsd on all nodes together. mutant is "" or one of mutants.Product.
func openSample(t *testing.T, s sample, mutant string) *rig.Cluster {
	t.Helper()
	c := newSampleCluster(t, s)
	rig.Unpack(t, s.file(), func(name string) string { return filepath.Join(c.Dir, name) })
	rig.Readdress(c.Nodes...)
	for _, n := range c.Nodes {
		if mutant != "" {
			n.UseVariant(mutants.Select(mutant))
		}
		n.Args = append(n.Args, sampleEventsAge)
	}
	prepareSample(t, c, s)
	startTogether(t, c)
	return c
}

// prepareSample runs before the start of today's marsd. It turns the scheduled scrubs off, because the age of a sample
// would decide whether one changes the stored state before its check.
func prepareSample(t testing.TB, c *rig.Cluster, s sample) {
	t.Helper()
	for _, f := range s.features {
		x := newScene(t, c, s, f)
		x.setEverywhere(schema.VerifyInterval.Of(symlinktree.Resource(x.res)).Path, "0")
		if f.beforeStart != nil {
			f.beforeStart(x)
		}
	}
}

// startTogether starts marsd on all nodes, and waits until each knows that the others run.
func startTogether(t testing.TB, c *rig.Cluster) {
	t.Helper()
	stored := lists.Map(c.Nodes, heartbeatOf)
	for _, n := range c.Nodes {
		n.StartNoWait()
	}
	for i, n := range c.Nodes {
		reporting(t, n).WaitFor("publishes a heartbeat", func() bool { return heartbeatOf(n) != stored[i] })
	}
	for _, n := range c.Nodes {
		reporting(t, n).Adm("wait-cluster")
	}
}

// reporting returns a copy of a node whose steps fail t. The copy must not start a marsd.
func reporting(t testing.TB, n *rig.Node) *rig.Node {
	clone := *n
	clone.T = t
	return &clone
}

func heartbeatOf(n *rig.Node) string { return n.Link("actual-" + n.Name + "/time") }

// newSampleCluster returns the nodes of a sample with their settings, without files and without a marsd.
func newSampleCluster(t *testing.T, s sample) *rig.Cluster {
	t.Helper()
	c := rig.NewCluster(t, 3, rig.Apart(), rig.InDir(claimSampleDir(t, s)))
	for _, n := range c.Nodes {
		n.Args = slices.Clone(sampleArgs)
		n.Env = append(n.Env, "XDG_CACHE_HOME="+n.Path("cache")) // marsadm notes unfinished restores there
		if s.hasSince(release03) && s.backTo == "" {
			n.OfferPool("limit=1G")
		}
	}
	return c
}

// sampleArgs let marsd react quickly. The heartbeat and the alive window stay, because the voters depend on them.
var sampleArgs = []string{"--publish-interval=50ms", "--retry-max=500ms", "--writeback-age=1s", "--emergency-hold=500ms"}

// claimSampleDir returns the empty directory of a sample, and removes it with the test.
//
// Links, pools, backup targets and checksum records store absolute paths. To rewrite those would change the data under
// test, so a sample is always opened where it was recorded. The tests of all processes take turns there. Their lock is an
// abstract socket, which works for all users, and which a killed test does not leave behind.
func claimSampleDir(t *testing.T, s sample) string {
	t.Helper()
	dir := "/tmp/mars-sample-" + s.name()
	var lock net.Listener
	testutil.WaitFor(t, 10*rig.WaitLimit, "no other test uses "+dir, func() bool {
		var err error
		lock, err = net.Listen("unix", "@"+dir)
		return err == nil
	})
	t.Cleanup(func() { lock.Close() })
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() && os.Getenv("MARS_E2E_KEEP") != "" {
			t.Logf("kept %s until the next run", dir)
			return
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
