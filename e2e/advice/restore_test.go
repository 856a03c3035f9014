//go:build e2e

package advice

import (
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
)

// TestAdviceRestore: no node serves an interrupted restore. The advised command completes its moment, on any primary.
func TestAdviceRestore(t *testing.T) {
	_, a, b, _ := rig.ThreePools(t)
	dir := rig.WorkDir(t)
	target, key := dir+"/target", "--key="+dir+"/restore.key"
	a.Adm("archive", "key", dir)
	a.Adm("create-resource", "source", "--size=4M", "--on=hosta")
	image := a.RandomDisk("image", 4*rig.MiB)
	rig.Tool(t, "nbdcopy", "--flush", image, a.URI("source"))
	a.Adm("backup", "source", target, key)

	a.Adm("set-traffic-limit", "log", "16")
	cmd := a.Marsadm(t.Context(), "restore", target, key, "--as=r0", "--on=hosta,hostb")
	restore, err := realnode.Start(cmd, realnode.Log(dir+"/output"))
	if err != nil {
		t.Fatal(err)
	}
	b.WaitFor("reports the restore", func() bool {
		out, _, _ := b.Try("why", "r0", "--json")
		return strings.Contains(out, "restore-running")
	})
	if err := cmd.Process.Signal(os.Kill); err != nil || restore.Wait() == nil {
		t.Fatalf("the restore has ended before hostb had the data: %v", err)
	}
	operator.Finds(b, "restore-incomplete", nil)
	a.Adm("set-traffic-limit", "log", "0")
	for _, n := range []*rig.Node{a, b} {
		rig.WantSaid(n, 0, "has no device", "primary", "r0")
		if _, err := rig.TryTool(t, "nbdinfo", n.URI("r0")); err == nil {
			t.Errorf("%s serves the incomplete restore", n.Name)
		}
		for _, args := range [][]string{{"snapshot", "r0", "s"}, {"backup", "r0", dir + "/other"}, {"clone", "r0", "r1"}, {"open-device", "r0"}} {
			rig.WantSaid(n, 1, "incomplete restore", args...)
		}
	}
	rig.WantSaid(a, 1, "exists already", "clone", "source", "r0")
	rig.WantSaid(a, 1, "run it on hostb", "restore", target, key, "--as=r0")

	a.FillDevice("source", 4*rig.MiB, 'L')
	a.Adm("backup", "source", target, key)
	rig.WantSaid(b, 1, "another point in time", "restore", target, key, "--as=r0", "--resource=source")
	operator.Follow(b, "restore-incomplete")
	rig.WantDevice(b, "r0", rig.ReadFile(t, image))
	rig.WantSaid(b, 1, "exists already", "restore", target, key, "--as=r0")
}
