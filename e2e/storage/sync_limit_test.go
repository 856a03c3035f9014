//go:build e2e

package storage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/testutil"
)

// syncs counts the full syncs on a node at one moment: how many run, and how many resources are not synced yet.
type syncs struct {
	running, needing int
	first            string // the first resource that syncs
}

func syncsOn(n *rig.Node, names []string) (s syncs) {
	for _, r := range names {
		if n.Link("resource-"+r+"/actual-"+n.Name+"/is-syncing") == "1" {
			s.running++
			s.first = r
		}
		if n.Link("resource-"+r+"/syncstatus-"+n.Name) != n.Link("resource-"+r+"/size") {
			s.needing++
		}
	}
	return s
}

// TestSyncLimit: four resources are synced again with a limit of 1, 2, 3 and none. The number of parallel syncs
// follows the limit, their order follows the preference list, and a paused sync does not count.
func TestSyncLimit(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 12 * rig.MiB
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	names := []string{"r1", "r2", "r3", "r4"}
	rnd := rand.NewChaCha8([32]byte{29})
	junk := func(path string) []byte {
		p := make([]byte, size)
		if _, err := rnd.Read(p); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, p, 0o600); err != nil {
			t.Fatal(err)
		}
		return p
	}
	want := map[string][]byte{}
	for _, r := range names {
		want[r] = junk(a.Disk(r, size))
		a.Adm("create-resource", r, a.Path(r))
		junk(b.Disk(r, size))
		b.Adm("join-resource", r, b.Path(r), "--yes")
	}
	done := func() bool { return syncsOn(b, names).needing == 0 }
	b.WaitFor("all resources are synced", done)
	limits := []int{1, 2, 3, 0}
	if testutil.SoakTime(t) == 0 {
		limits = []int{2, 1}
	}
	for _, limit := range limits {
		b.Adm("set-global-sync-limit-value", strconv.Itoa(limit))
		b.Hand("ln -sfn r3,r1 defaults-%s/sync-pref-list", b.Name)
		for _, r := range names {
			b.Adm("pause-sync", r)
			b.Adm("detach", r)
			junk(b.Path(r))
			// This has the effect of invalidate without starting the sync.
			b.Hand("ln -sfn 0 resource-%s/syncstatus-%s", r, b.Name)
			b.Adm("attach", r)
		}
		c.Rate(b, "24mbit") // makes a sync last seconds
		if s := syncsOn(b, names); s.running != 0 || s.needing != len(names) {
			t.Fatalf("%d syncs run, %d are needed, want 0 of %d", s.running, s.needing, len(names))
		}
		// One command sets all switches almost at once. The first sync starts, the others wait for their turns.
		on := ""
		for _, r := range []string{"r3", "r4", "r2", "r1"} {
			on += fmt.Sprintf("ln -sfn 1 resource-%s/todo-%s/sync; ", r, b.Name)
		}
		b.Hand("%s", on)
		watchSyncs(b, names, limit)
		c.Rate(b, "")
	}
	for _, r := range names {
		b.WaitFor(r+" is consistent", func() bool { return b.View("is-consistent", r) == "1" })
		b.Adm("down", r)
		if got := rig.ReadFile(t, b.Path(r)); !bytes.Equal(got, want[r]) {
			t.Errorf("the disk of %s on %s differs from that on %s", r, b.Name, a.Name)
		}
	}
}

// TestSyncLimitWithDeadSource: only one sync may run, and its source dies. The next sync starts at once, and the first one
// continues when its source is back.
func TestSyncLimitWithDeadSource(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 12 * rig.MiB
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	b.Adm("set-global-sync-limit-value", "1")
	d.Adm("set-traffic-limit", "sync", "100") // the sync must last
	for r, n := range map[string]*rig.Node{"r1": d, "r2": a} {
		scenario.Scramble(t, n.Disk(r, size), size)
		n.Adm("create-resource", r, n.Path(r))
		b.WaitFor("knows "+r, func() bool { return b.Link("resource-"+r+"/size") != "" })
	}
	synced := func(r string) func() bool {
		return func() bool { return b.Link("resource-"+r+"/syncstatus-"+b.Name) == strconv.Itoa(size) }
	}
	b.Adm("join-resource", "r1", b.Disk("r1", size))
	b.WaitFor("r1 is syncing", func() bool { return b.Link("resource-r1/actual-hostb/is-syncing") == "1" })
	b.Adm("join-resource", "r2", b.Disk("r2", size))
	b.WaitFor("r2 waits for its turn", func() bool {
		return strings.Contains(b.Link("resource-r2/actual-hostb/msg-inf-sync-start"), "its turn")
	})
	d.Kill()
	b.WaitFor("r2 is synced in place of r1, whose source is down", synced("r2"))
	if synced("r1")() {
		t.Error("r1 was synced before its source was killed, so nothing was tested")
	}
	d.Start()
	d.Adm("set-traffic-limit", "sync", "0")
	b.WaitFor("r1 is synced when its source is back", synced("r1"))
	for r, n := range map[string]*rig.Node{"r1": d, "r2": a} {
		b.WaitFor(r+" is consistent", func() bool { return b.View("is-consistent", r) == "1" })
		if !bytes.Equal(rig.ReadFile(t, b.Path(r)), rig.ReadFile(t, n.Path(r))) {
			t.Errorf("the disk of %s on %s differs from that on %s", r, b.Name, n.Name)
		}
	}
}

// watchSyncs samples the running syncs until all are complete. Meanwhile it pauses one, and the next one must start.
func watchSyncs(b *rig.Node, names []string, limit int) {
	b.T.Helper()
	expect := func(needing int) int {
		if limit == 0 {
			return needing
		}
		return min(limit, needing)
	}
	var order []string
	seen := map[string]bool{}
	var wrong time.Time // since when the number of syncs is wrong
	paused, samples := "", 0
	for end := time.Now().Add(testutil.Extended(rig.WaitLimit)); ; time.Sleep(10 * time.Millisecond) {
		s := syncsOn(b, names)
		for _, r := range names {
			if !seen[r] && b.Link("resource-"+r+"/actual-"+b.Name+"/is-syncing") == "1" {
				seen[r] = true
				order = append(order, r)
			}
		}
		if s.needing == 0 {
			break
		}
		able := s.needing
		if paused != "" {
			able--
		}
		switch {
		case limit > 0 && s.running > limit && syncsOn(b, names).running > limit: // checked twice, because the links are not read at one instant
			b.T.Fatalf("%d syncs run, the limit is %d", s.running, limit)
		case s.running == expect(able):
			wrong = time.Time{}
			samples++
		case wrong.IsZero():
			wrong = time.Now()
		case time.Since(wrong) > 2*time.Second*slowness:
			b.T.Fatalf("for more than two seconds %d syncs have run, although %d could run with a limit of %d", s.running, able, limit)
		}
		switch {
		case paused == "" && samples == 20 && limit > 0 && s.running > 0 && s.needing > limit+1:
			paused = s.first
			b.Hand("ln -sfn 0 resource-%s/todo-%s/sync", paused, b.Name)
			wrong = time.Now()
		case paused != "" && able == 0:
			b.Hand("ln -sfn 1 resource-%s/todo-%s/sync", paused, b.Name)
			paused = ""
		}
		if time.Now().After(end) {
			b.T.Fatalf("timed out: %d resources are not synced", s.needing)
		}
	}
	if got := strings.Join(order, " "); limit == 1 && got != "r3 r1 r2 r4" {
		b.T.Errorf("order of the syncs: %s, want r3 and r1 as in the list, then r2 r4", got)
	}
	if samples < 5 {
		b.T.Errorf("only %d samples had the right number of syncs, want at least 5", samples)
	}
}

// slowness multiplies time limits of a few seconds, for programs with the race detector on a busy machine.
const slowness = 3
