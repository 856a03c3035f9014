//go:build e2e

package archive

import (
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// TestRestoreWaitsForLogSpace: a restore that is larger than /mars causes no emergency mode, although its replica is slow.
// It outlasts a restart of marsd.
func TestRestoreWaitsForLogSpace(t *testing.T) {
	testutil.Long(t)
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithMars(256*rig.MiB, 0),
		rig.WithArgs(append([]string{"--space-reserve=60M,60M,60M,8M"}, rig.FastArgs...)...))
	a, b, dir := c.Nodes[0], c.Nodes[1], rig.WorkDir(t)
	a.OfferPool("")
	b.OfferPool("")
	c.Form()
	a.WaitFor("knows the pool of b", func() bool { return a.Link("actual-hostb/pool-fast") != "" })
	disk := a.Disk("disk", 288*rig.MiB)
	rig.Tool(t, "dd", "if=/dev/urandom", "of="+disk, "bs=1M", "count=288", "conv=notrunc")
	a.CreateResource(disk)
	a.Adm("backup", "r0", dir+"/target")

	a.Adm("set-traffic-limit", "log", "100")
	cmd, output := a.Marsadm(t.Context(), "restore", dir+"/target", "--as=r1"), realnode.Log(dir+"/output")
	restore, err := realnode.Start(cmd, output)
	if err != nil {
		t.Fatal(err)
	}
	sound := func() bool {
		if a.Link("actual-hosta/emergency") == "4" || a.Link("resource-r1/actual-hosta/is-emergency") == "1" {
			t.Fatalf("the restore has caused emergency mode:\n%s", output.Text())
		}
		return true
	}
	a.WaitFor("waits", func() bool {
		answers, _ := filepath.Glob(a.Root() + "/local-hosta/jobstate-r1.*")
		return sound() && len(answers) > 0 && strings.Contains(a.Link("local-hosta/"+filepath.Base(answers[0])), "waits for space for logs")
	})
	a.Kill()
	a.Start()
	a.Adm("set-traffic-limit", "log", "0")
	a.WaitFor("ends the restore", func() bool { return sound() && !restore.Running() })
	if err := restore.Wait(); err != nil {
		t.Fatalf("%v:\n%s", err, output.Text())
	}
	b.Adm("primary", "r1")
	rig.WantDevice(b, "r1", rig.ReadFile(t, disk))
}
