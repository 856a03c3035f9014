//go:build e2e

package released

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// crampedArchive is a pair whose secondary b writes an archive that takes more than half of its backup target.
type crampedArchive struct {
	t      *testing.T
	a, b   *rig.Node
	target string
}

const (
	crampedDisk   = 48 * rig.MiB
	crampedTarget = 90 * rig.MiB
)

func newCrampedArchive(t *testing.T, version string) crampedArchive {
	t.Parallel()
	target := filepath.Join(rig.WorkDir(t), "target")
	if err := os.Mkdir(target, 0o700); err != nil {
		t.Fatal(err)
	}
	rig.SmallFS(t, target, crampedTarget)
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	x := crampedArchive{t: t, a: c.Nodes[0], b: c.Nodes[1], target: target}
	for _, n := range c.Nodes {
		n.Bin = rig.ReleasedBin(t, version)
	}
	c.Form()
	x.a.CreateResource(x.a.RandomDisk("disk", crampedDisk))
	x.b.JoinResource(x.b.Disk("disk", crampedDisk))
	rig.Settle(x.a, x.b)
	x.b.Adm("set-target", "offsite", target)
	x.b.Adm("set-archive-wish", "r0", "offsite", "7d", "--interval=1s")
	x.b.Adm("archive", "wait", "r0")
	x.a.Adm("set-target", "offsite", target)
	x.a.Adm("wait-cluster")
	return x
}

func (x crampedArchive) upgrade() {
	x.b.Stop()
	x.a.Stop()
	x.a.Cluster.RunVersion("")
	x.a.Adm("wait-resource", "r0", "is-device")
	rig.Settle(x.a, x.b)
}

// archiveOf returns what a node publishes about its archive.
func archiveOf(n *rig.Node) (s schema.ArchiveState) {
	_ = json.Unmarshal([]byte(n.Res("actual-"+n.Name+"/archive")), &s) // the link can be missing
	return s
}

// wantLaterWrites writes more than a filled target could take, and restores that.
func (x crampedArchive) wantLaterWrites() {
	x.t.Helper()
	data := make([]byte, 16*rig.MiB)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(data) // it never fails
	if err := os.WriteFile(x.a.Path("data"), data, 0o600); err != nil {
		x.t.Fatal(err)
	}
	rig.Tool(x.t, "nbdcopy", "--flush", x.a.Path("data"), x.a.URI("r0"))
	x.a.Adm("archive", "wait", "r0")
	x.a.Adm("archive", "check", x.target)
	x.a.Adm("restore", x.target, x.a.Path("restored"))
	rig.Same(x.t, "the restored disk", rig.ReadFile(x.t, x.a.Path("restored")), x.a.Content("r0"))
	if parts, _ := filepath.Glob(x.target + "/*/hosta.*/*.part.*"); parts != nil {
		x.t.Errorf("the target has parts of a second image: %q", parts)
	}
	operator.IsFine(x.a.Cluster)
}

// TestReleasedDrainKeepsArchive: drain, restart and failback leave room for the archive.
func TestReleasedDrainKeepsArchive(t *testing.T) {
	testutil.Long(t)
	t.Parallel()

	t.Run("the target has room for one archive", func(t *testing.T) {
		x := newCrampedArchive(t, rig.PreviousRelease)
		x.upgrade()
		rig.WantSaid(x.a, 5, "archiving pauses until hostb is back", "drain", "hostb")
		x.a.Adm("archive", "wait", "r0") // the drained node still writes it
		x.b.Stop()
		operator.Finds(x.a, "archive-paused", nil)
		x.b.Start()
		x.a.Adm("failback", "hostb")
		x.wantLaterWrites()
	})
	t.Run("version 0.6 has filled the target", func(t *testing.T) {
		x := newCrampedArchive(t, "e04bd93")
		x.a.Adm("drain", "hostb", "--timeout=20")
		x.a.WaitFor("fills the target", func() bool { return strings.Contains(archiveOf(x.a).Problem, "add space") })
		x.a.Adm("failback", "hostb")
		if parts, _ := filepath.Glob(x.target + "/*/hosta.*/*.part.*"); parts == nil {
			t.Fatal("version 0.6 has left no incomplete image")
		}
		x.upgrade()
		x.a.WaitFor("ends its archive", func() bool { return archiveOf(x.a).Keep == 0 })
		x.wantLaterWrites()
	})
}
