//go:build e2e

package membership

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// fleet is many resources on two nodes, each with a light load on its primary.
type fleet struct {
	t      testing.TB
	c      *rig.Cluster
	names  []string
	size   int64
	images map[string][]byte
	loads  map[string]*rig.Load
	at     map[string]*rig.Node // the node with the load of a resource
}

// newFleet creates n resources whose primaries alternate between two nodes.
func newFleet(t testing.TB, c *rig.Cluster, n int, size int64) *fleet {
	t.Helper()
	f := &fleet{t: t, c: c, size: size, images: map[string][]byte{}, loads: map[string]*rig.Load{}, at: map[string]*rig.Node{}}
	for i := range n {
		r := fmt.Sprintf("r%02d", i)
		f.names = append(f.names, r)
		f.images[r] = make([]byte, size)
		p, s := c.Nodes[i%2], c.Nodes[1-i%2]
		p.Adm("create-resource", r, p.Disk(r, size))
		s.WaitFor("knows "+r, func() bool { return s.Link("resource-"+r+"/primary") == p.Name })
		s.Adm("join-resource", r, s.Disk(r, size))
	}
	for i, r := range f.names {
		p, s := c.Nodes[i%2], c.Nodes[1-i%2]
		p.Adm("wait-resource", r, "is-device")
		s.WaitFor(r+" is consistent", func() bool { return s.View("is-consistent", r) == "1" })
		f.start(r, p)
	}
	return f
}

func (f *fleet) start(r string, n *rig.Node) {
	f.t.Helper()
	// The total write rate does not depend on the number of resources.
	f.loads[r], f.at[r] = rig.StartLoadOn(n, r, f.images[r], time.Duration(len(f.names))*5*time.Millisecond), n
}

// finish ends the loads on a node.
func (f *fleet) finish(n *rig.Node) {
	f.t.Helper()
	for _, r := range f.names {
		if f.loads[r] == nil || f.at[r] != n {
			continue
		}
		f.loads[r].Finish()
		delete(f.loads, r)
		n.Adm("wait-umount", r)
	}
}

// serves checks that a node serves the devices of all resources with the expected content.
func (f *fleet) serves(n *rig.Node) {
	f.t.Helper()
	for _, r := range f.names {
		n.Adm("wait-resource", r, "is-device")
		if f.loads[r] != nil {
			continue
		}
		if got := f.read(n, r); !bytes.Equal(got, f.images[r]) {
			f.t.Errorf("the device %s on %s differs from what was written", r, n.Name)
		}
	}
}

func (f *fleet) read(n *rig.Node, r string) []byte {
	f.t.Helper()
	cl := n.Dial(r)
	defer cl.Close()
	p := make([]byte, f.size)
	if _, err := cl.ReadAt(p, 0); err != nil {
		f.t.Fatalf("read %s of %s: %v", r, n.Name, err)
	}
	return p
}

// splitBrains returns the resources for which a node reports a split brain.
func (f *fleet) splitBrains(n *rig.Node) (list []string) {
	for _, r := range f.names {
		if n.View("is-split-brain", r) != "0" {
			list = append(list, r)
		}
	}
	return list
}

// TestManyResources: all resources are handed over at once, and a slow one does not delay the others. Then one node is
// isolated, and all resources are taken over by force. The isolated node is set up again, and the other node never
// reports a split brain.
func TestManyResources(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	count, size, args := 6, int64(2*rig.MiB), rig.FastArgs
	if testutil.SoakTime(t) > 0 { // so many loads keep marsd from running for seconds
		count, size, args = 32, 16*rig.MiB, append(slices.Clone(rig.FastArgs), "--alive-window", "20s")
	}
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(args...))
	a, b := c.Nodes[0], c.Nodes[1]
	mark := rig.Stopwatch(t)
	f := newFleet(t, c, count, size)
	mark("made")

	f.massHandover(a, b)
	mark("all handed over")
	for _, r := range f.names {
		if f.loads[r] == nil {
			f.start(r, b)
		}
	}
	f.finish(b)
	a.Adm("primary", "all", "--parallel")
	f.serves(a)
	for _, r := range f.names {
		f.start(r, a)
	}
	mark("and back")
	f.massFailover(a, b)
	mark("all forced")
	f.rebuild(a, b)
	mark("rebuilt")
	for _, r := range f.names {
		for _, n := range []*rig.Node{a, b} {
			n.Adm("down", r)
			if got := rig.ReadFile(t, n.Path(r)); !bytes.Equal(got[:size], f.images[r]) {
				t.Errorf("disk of %s on %s differs from what was written", r, n.Name)
			}
		}
	}
}

// massHandover hands all resources over to b. The log of r00 is throttled until the others have arrived.
func (f *fleet) massHandover(a, b *rig.Node) {
	t := f.t
	t.Helper()
	const slow, rate, backlog = "r00", 1, 200 // KiB/s, blocks of 4 KiB
	f.loads[slow].More(a, 1)
	f.finish(a)
	b.PauseFetchOf(slow)
	a.Adm("set-resource-traffic-limit", slow, "log", fmt.Sprint(rate))
	burst := rig.StartLoadOn(a, slow, f.images[slow], 0)
	burst.More(a, backlog)
	burst.Finish()
	a.Adm("wait-umount", slow)
	b.Adm("resume-fetch", slow)
	var handover sync.WaitGroup
	defer handover.Wait()
	handover.Go(func() {
		if _, said, code := b.Try("primary", "all", "--parallel"); code != 0 {
			t.Errorf("the handover has failed: %s", said)
		}
	})
	isPrimary := func(r string) bool { return b.Link("resource-"+r+"/actual-"+b.Name+"/is-primary") == "1" }
	for _, r := range f.names {
		b.WaitFor("is primary of "+r, func() bool { return r == slow || isPrimary(r) })
	}
	if isPrimary(slow) {
		t.Error("the slow resource has delayed others, or the test has not slowed it down")
	}
	a.Adm("set-resource-traffic-limit", slow, "log", "0")
	handover.Wait()
	f.serves(b)
}

// massFailover isolates the primary of all resources and takes them over by force. The old primary continues to write;
// these writes are lost.
func (f *fleet) massFailover(a, b *rig.Node) {
	f.t.Helper()
	for _, r := range f.names {
		f.loads[r].More(a, 3)
	}
	f.c.Isolate(a)
	b.WaitFor("receives no heartbeats of "+a.Name, func() bool { return strings.TrimSpace(b.Adm("view-is-alive", f.names[0], "--window=3")) == "0" })
	for _, r := range f.names {
		f.loads[r].More(a, 3)
	}
	b.Adm("pause-fetch", "all")
	begin := time.Now()
	b.Adm("primary", "--force", "all", "--parallel", "--window=3")
	f.t.Logf("%d forced in %v", len(f.names), time.Since(begin).Round(time.Millisecond))
	for _, r := range f.names {
		b.Adm("wait-resource", r, "is-device")
		f.loads[r].Finish()
		f.images[r] = f.read(b, r) // the surviving content
		f.start(r, b)
		f.loads[r].More(b, 2)
	}
}

// rebuild removes all data from the isolated node and lets it join again.
func (f *fleet) rebuild(a, b *rig.Node) {
	t := f.t
	t.Helper()
	mark := rig.Stopwatch(t)
	a.Kill()
	b.Adm("leave-resource", "all", "--host="+a.Name, "--force", "--window=4")
	mark("the lost side is taken out")
	stale, err := filepath.Glob(filepath.Join(a.Root(), "resource-*"))
	if err != nil || len(stale) != len(f.names) {
		t.Fatalf("the isolated node has %d directories of resources (%v), want one for each", len(stale), err)
	}
	for _, d := range stale {
		if err := os.RemoveAll(d); err != nil {
			t.Fatal(err)
		}
	}
	seen := map[string]bool{}
	look := func() {
		for _, r := range f.splitBrains(b) {
			seen[r] = true
		}
	}
	look()
	f.c.Heal()
	a.Start()
	for _, r := range f.names {
		a.WaitFor("knows "+b.Name+" as primary of "+r, func() bool { return a.Link("resource-"+r+"/primary") == b.Name })
		a.WaitFor("can join "+r, func() bool { _, _, code := a.Try("join-resource", r, a.Path(r), "--yes"); return code == 0 })
	}
	look()
	mark("joined")
	b.Adm("resume-fetch", "all")
	for _, r := range f.names {
		a.WaitFor(r+" is consistent", func() bool { return a.View("is-consistent", r) == "1" })
		rig.Replicates(b, a, r)
	}
	look()
	mark("replicates")
	for _, r := range f.names {
		f.loads[r].More(b, 2)
		f.loads[r].Finish()
		a.WaitFor(r+" is up to date", func() bool {
			ra, rb := b.Link("resource-"+r+"/replay-"+a.Name), b.Link("resource-"+r+"/replay-"+b.Name)
			return ra == rb && strings.HasSuffix(ra, ",0") && b.View("work-rest", r) == "0" && a.View("work-rest", r) == "0"
		})
	}
	look()
	if len(seen) > 0 {
		t.Errorf("%s has reported a split brain in %v", b.Name, seen)
	}
}
