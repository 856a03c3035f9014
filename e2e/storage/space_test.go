//go:build e2e

package storage

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// restPercent returns the free part of a node's /mars after subtracting the reserves, as marsd calculates it: space
// that logs have allocated after their end counts as free.
func restPercent(n *rig.Node, reserves int64) float64 {
	n.T.Helper()
	var st syscall.Statfs_t
	if err := syscall.Statfs(n.Root(), &st); err != nil {
		n.T.Fatal(err)
	}
	free := int64(st.Bavail) * st.Bsize
	logs, _ := filepath.Glob(filepath.Join(n.Root(), "resource-*", "log-*"))
	for _, l := range logs {
		if info, err := os.Lstat(l); err == nil && info.Mode().IsRegular() {
			length, err := rig.LogLength(l)
			if err != nil {
				continue
			}
			free += max(0, info.Sys().(*syscall.Stat_t).Blocks*512-length)
		}
	}
	return 100 * float64(free-reserves) / float64(int64(st.Blocks)*st.Bsize-reserves)
}

// TestEmergencyLimits: three resources share one /mars, and another program fills it. Each resource enters emergency
// mode at its own limit, while the others continue to log. They leave it in reverse order when space becomes free.
func TestEmergencyLimits(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const reserve, size = 1 * rig.MiB, 4 * rig.MiB
	args := append([]string{"--space-reserve", "1M,1M,1M,1M", "--emergency-hold", "500ms", "--log-rotate-size", "512K"}, rig.FastArgs...)
	c := rig.NewCluster(t, 2, rig.WithArgs(args...), rig.WithMars(128*rig.MiB, 0))
	a, b := c.Nodes[0], c.Nodes[1]
	names, limits := []string{"r1", "r2", "r3"}, []int{80, 60, 40}
	images, loads := map[string][]byte{}, map[string]*rig.Load{}
	for i, r := range names {
		images[r] = make([]byte, size)
		a.Adm("create-resource", r, a.Disk(r, size))
		a.Adm("set-emergency-limit", r, strconv.Itoa(limits[i]))
		a.Adm("set-auto-resync", r, "off")
		a.Adm("wait-resource", r, "is-device")
		b.Adm("join-resource", r, b.Disk(r, size))
	}
	for _, r := range names {
		b.WaitFor(r+" is consistent", func() bool { return b.View("is-consistent", r) == "1" })
		loads[r] = rig.StartLoadOn(a, r, images[r], 20*time.Millisecond)
		rig.Replicates(a, b, r)
	}
	on := func(r string) bool { return a.Link("resource-"+r+"/actual-"+a.Name+"/is-emergency") == "1" }
	f := &rig.Fill{N: a}
	t.Cleanup(func() { os.Remove(f.Path()) })
	for i, r := range names {
		var below time.Time // since when the free space is below the limit
		for !on(r) {
			for _, later := range names[i+1:] {
				if on(later) {
					t.Fatalf("%s has entered emergency mode before %s", later, r)
				}
			}
			switch rest := restPercent(a, 4*reserve); {
			case rest >= float64(limits[i]): // removed logs can raise it again
				f.Set(f.Size + 1*rig.MiB/2)
				below = time.Time{}
			case below.IsZero():
				below = time.Now()
			case time.Since(below) > 5*time.Second*slowness:
				t.Fatalf("%.1f %% are free, but %s with a limit of %d %% still logs", rest, r, limits[i])
			}
			time.Sleep(40 * time.Millisecond) // lets the free space shrink slowly
		}
		if got := restPercent(a, 4*reserve); got < float64(limits[i]-2) || got > float64(limits[i]+2) {
			t.Errorf("%s entered emergency mode with %.1f %% free, its limit is %d %%", r, got, limits[i])
		}
		if v := a.View("is-emergency", r); v != "1" {
			t.Errorf("view of %s: is-emergency is %q, want 1", r, v)
		}
		for _, later := range names[i+1:] {
			rig.Replicates(a, b, later)
		}
		for _, any := range names {
			loads[any].More(a, 5)
		}
		b.WaitFor(r+" reports the gap", func() bool {
			return strings.Contains(b.Link("resource-"+r+"/actual-"+b.Name+"/msg-err-log-not-contiguous"), "invalidate")
		})
		if v := b.View("is-consistent", r); v != "1" {
			t.Errorf("%s on %s is an old state of the device, but is-consistent is %q, want 1", r, b.Name, v)
		}
	}
	if v := a.Link("actual-" + a.Name + "/emergency"); v != "0" {
		t.Errorf("the emergency level of the file system is %s, want 0: only limits of resources were reached", v)
	}
	if _, said, code := b.Try("invalidate", "r1", "--timeout=1"); code == 0 || !strings.Contains(said, "emergency") {
		t.Errorf("invalidate while the primary is in emergency mode: exit code %d, want an error that names it: %s", code, said)
	}
	for i, r := range slices.Backward(names) {
		for on(r) {
			for _, earlier := range names[:i] {
				if !on(earlier) {
					t.Fatalf("%s has left emergency mode before %s", earlier, r)
				}
			}
			if f.Size == 0 { // only logs use space now
				a.Adm("cron")
				a.WaitFor(r+" has left emergency mode", func() bool { return !on(r) })
			}
			f.Set(max(0, f.Size-1*rig.MiB/2))
			time.Sleep(40 * time.Millisecond)
		}
		b.Adm("invalidate", r)
		b.WaitFor(r+" is consistent again", func() bool { return b.View("is-consistent", r) == "1" })
		rig.Replicates(a, b, r)
		for _, any := range names {
			loads[any].More(a, 5)
		}
	}
	a.Adm("cron")
	for _, r := range names {
		loads[r].Finish()
		b.WaitFor(r+" is up to date", func() bool {
			ra, rb := a.Link("resource-"+r+"/replay-"+a.Name), b.Link("resource-"+r+"/replay-"+b.Name)
			return ra == rb && strings.HasSuffix(ra, ",0") && b.View("work-rest", r) == "0" && b.View("fetch-rest", r) == "0"
		})
		for _, n := range c.Nodes {
			if v := n.View("is-split-brain", r); v != "0" {
				t.Errorf("%s on %s: is-split-brain is %q, want 0", r, n.Name, v)
			}
		}
		if _, slowest, _ := loads[r].Status(); slowest > 5*time.Second {
			t.Errorf("a write to %s took %v", r, slowest)
		}
	}
	for _, r := range names {
		for _, n := range []*rig.Node{b, a} {
			n.Adm("down", r)
			if got := rig.ReadFile(t, n.Path(r)); !bytes.Equal(got[:size], images[r]) {
				t.Errorf("disk of %s on %s differs from what was written", r, n.Name)
			}
		}
	}
}
