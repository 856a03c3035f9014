//go:build e2e

package role

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// sitePause is the time between two writes to a resource.
const sitePause = 500 * time.Millisecond

// longPause lets a live handover succeed on a busy machine.
const longPause = "--max-pause=30s"

// twoSites is a cluster with two nodes in each site, and a directory outside of it for the archive.
type twoSites struct {
	*rig.Cluster
	east, west []*rig.Node
	resources  []string
}

func newTwoSites(t *testing.T, archive string) *twoSites {
	const east, west = "limit=4G site=east", "limit=4G site=west"
	c := rig.PoolCluster(t, []string{east, east, west, west}, "--publish-interval=2s") // four busy nodes share one machine
	s := &twoSites{Cluster: c, east: c.Nodes[:2], west: c.Nodes[2:]}
	for i := range testutil.ByTier(5, 5, 20) {
		s.resources = append(s.resources, fmt.Sprint("r", i))
	}
	for _, n := range c.Nodes {
		n.Adm("set-target", "offsite", archive)
	}
	return s
}

// TestTwoSites runs a cluster through its life with one command for each step, while clients write to all resources.
func TestTwoSites(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	archive := filepath.Join(rig.WorkDir(t), "archive")
	s, lap := newTwoSites(t, archive), rig.Stopwatch(t)
	s.applyFile()
	s.awaitHealth()
	exported, roles := s.Nodes[0].Adm("export"), s.roles()
	unchanged := func(step string) {
		t.Helper()
		s.awaitHealth()
		for _, n := range s.Nodes {
			if got := n.Adm("export"); got != exported {
				t.Fatalf("after %s, %s exports\n%s\nwant\n%s", step, n.Name, got, exported)
			}
		}
		if got := s.roles(); !maps.Equal(got, roles) {
			t.Fatalf("after %s, the primaries are %v, want %v", step, got, roles)
		}
		lap(step)
	}
	unchanged("apply")

	s.patch(s.east, s.west[0])
	s.patch(s.west, s.east[0])
	unchanged("the patching")

	writers := s.loseEast()
	unchanged("the failback")
	s.hasAll(writers)

	s.Nodes[0].Adm("archive", "wait", "all")
	for _, n := range s.Nodes {
		n.Kill()
		if err := os.RemoveAll(n.PoolDir()); err != nil {
			t.Fatal(err)
		}
	}
	s = newTwoSites(t, archive)
	s.Nodes[0].Adm("restore", "offsite", "--all")
	roles = s.roles()
	unchanged("the restore")
	s.hasAll(writers)
}

func (s *twoSites) applyFile() {
	text := `voters: [hosta, hostc, hostd]
defaults: {copies: 2, spread: site, retention: 24h, verify-interval: 7d, archive: {target: offsite, keep: 30d}}
resources:
`
	kinds := []string{"", "sync-mode: sync 1, auto-failover: {after: 15s, min-copies: 1}", "sync-mode: near 1 50",
		"copies: 3, spread: off", "volumes: {wal: 1M}"}
	for i, res := range s.resources {
		text += fmt.Sprintf("  %s: {size: 32M, %s}\n", res, kinds[i%len(kinds)])
	}
	file := filepath.Join(s.Dir, "cluster.yaml")
	rig.WriteFile(s.T, file, 0o600, text)
	s.Nodes[0].Adm("apply", file)
}

// awaitHealth waits until no node reports a problem.
func (s *twoSites) awaitHealth() {
	s.T.Helper()
	for _, n := range s.Nodes {
		n.WaitFor("reports no problem", func() bool {
			_, _, code := n.Try("check")
			return code == 0
		})
	}
}

// primaryOf returns the running node that serves a resource. There must be exactly one.
func (s *twoSites) primaryOf(res string) *rig.Node {
	s.T.Helper()
	primaries := slices.DeleteFunc(slices.Clone(s.Nodes), func(n *rig.Node) bool {
		return !n.Running() || n.Link("resource-"+res+"/actual-"+n.Name+"/is-primary") != "1"
	})
	if len(primaries) != 1 {
		s.T.Fatalf("%s has %d primaries", res, len(primaries))
	}
	return primaries[0]
}

// roles returns the name of the primary of each resource.
func (s *twoSites) roles() map[string]string {
	s.T.Helper()
	roles := map[string]string{}
	for _, res := range s.resources {
		roles[res] = s.primaryOf(res).Name
	}
	return roles
}

// startWriters starts a client for each resource, on the node that host returns.
func (s *twoSites) startWriters(host func(res string) *rig.Node) (writers []*sequence) {
	for _, res := range s.resources {
		writers = append(writers, beginSequence(host(res), res, sitePause))
	}
	allContinue(writers)
	return writers
}

// allContinue waits until each client has flushed a new write.
func allContinue(writers []*sequence) {
	now := time.Now()
	for _, w := range writers {
		w.continues(time.Until(now))
	}
}

// stopAll stops clients that must still work.
func stopAll(writers []*sequence) {
	allContinue(writers)
	for _, w := range writers {
		w.stop()
	}
}

// patch drains and restarts the nodes in turn. The clients run on another node, and must see no error.
func (s *twoSites) patch(nodes []*rig.Node, host *rig.Node) {
	for _, res := range s.resources {
		host.Adm("open-device", res)
	}
	writers := s.startWriters(func(string) *rig.Node { return host })
	for _, n := range nodes {
		lap := rig.Stopwatch(s.T)
		n.Adm("drain", n.Name, "--live", longPause)
		lap("drain " + n.Name)
		n.Stop()
		allContinue(writers)
		s.roles()
		n.Start()
		host.Adm("failback", n.Name, "--live", longPause)
		lap("restart and failback")
	}
	stopAll(writers)
	for _, w := range writers {
		host.Adm("close-device", w.device)
	}
	s.hasAll(writers)
}

// loseEast kills that site, fails over, and fails back. It returns the stopped clients that have written last.
func (s *twoSites) loseEast() []*sequence {
	writers, operator := s.startWriters(s.primaryOf), s.west[1]
	for _, n := range s.east {
		n.Freeze()
	}
	for _, n := range s.east {
		n.Kill()
	}
	s.T.Log(operator.Adm("failover", "--from", "site=east"))
	moved := 0
	for i, w := range writers {
		if w.node.Running() {
			continue
		}
		w.stop()
		kept, _ := w.compare(s.primaryOf(w.device))
		if recordOf(s.primaryOf(w.device), w.device).Active() && kept < w.flushed {
			s.T.Fatalf("%s in mode sync has kept %d of %d flushed writes", w.device, kept, w.flushed)
		}
		writers[i] = beginSequence(s.primaryOf(w.device), w.device, sitePause)
		moved++
	}
	if moved == 0 || moved == len(writers) {
		s.T.Fatalf("the site east has served %d resources of %d", moved, len(writers))
	}
	allContinue(writers)
	for _, n := range s.east {
		n.Start()
	}
	s.T.Log(operator.Adm("failback", "site=east", "--live", longPause, "--force"))
	stopAll(writers)
	return writers
}

// hasAll checks that the primaries have each answered write of the clients.
func (s *twoSites) hasAll(writers []*sequence) {
	s.T.Helper()
	for _, w := range writers {
		if kept, lost := w.compare(s.primaryOf(w.device)); len(lost) > 0 {
			s.T.Fatalf("%s lacks %d writes after the first %d", w.device, len(lost), kept)
		}
	}
}
