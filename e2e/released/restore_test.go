package released

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedUnfinishedRestore: today's marsadm continues a restore of version 0.4. From then on no node serves the
// resource until it is complete.
func TestReleasedUnfinishedRestore(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b, dir := c.Nodes[0], c.Nodes[1], rig.WorkDir(t)
	today := a.Bin
	for _, n := range c.Nodes {
		n.Bin = rig.ReleasedBin(t, "45bfaed")
		n.OfferPool("")
	}
	c.Form()
	a.WaitFor("knows the pool of b", func() bool { return a.Link("actual-hostb/pool-fast") != "" })
	disk := a.RandomDisk("disk", 4*rig.MiB)
	a.CreateResource(disk)
	a.Adm("backup", "r0", dir+"/target")
	restore := func(want string) {
		t.Helper()
		cmd := a.Marsadm(t.Context(), "restore", dir+"/target", "--as=r1")
		cmd.Env = append(cmd.Environ(), "XDG_CACHE_HOME="+dir)
		if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Fatalf("the restore does not say %q:\n%s", want, out)
		}
	}
	flipData(t, dir+"/target")
	restore("the restore is incomplete")
	a.Bin = today
	restore("older release")
	changeAll(c, (*rig.Node).Stop, current)
	a.Adm("wait-resource", "r1", "is-device")
	restore("has no device")
	for _, n := range c.Nodes {
		rig.WantSaid(n, 0, "has no device", "primary", "r1")
		if _, err := rig.TryTool(t, "nbdinfo", n.URI("r1")); err == nil {
			t.Errorf("%s serves the incomplete restore", n.Name)
		}
	}
	rig.WantSaid(b, 1, "incomplete", "snapshot", "r1", "s")

	flipData(t, dir+"/target")
	a.Adm("primary", "r1")
	restore("restored r0")
	restore("exists already")
	rig.WantSaid(a, 0, "async", "get-sync-mode", "r1")
	b.Adm("primary", "r1")
	rig.WantDevice(b, "r1", rig.ReadFile(t, disk))
}

// flipData damages the data of the large objects of a target, or repairs it again.
func flipData(t *testing.T, target string) {
	objects, _ := filepath.Glob(target + "/*/*/*")
	for _, path := range objects {
		if data := rig.ReadFile(t, path); len(data) > rig.MiB {
			data[len(data)/2] ^= 1
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}
