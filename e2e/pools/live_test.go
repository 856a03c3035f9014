//go:build e2e

package pools

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestLiveMove: the users of a device go on while their node loses the role and its replica. First a file system on a
// FUSE device uses the primary, and then a client uses an opening that the role follows.
func TestLiveMove(t *testing.T) {
	testutil.Long(t)
	rig.NeedBlockLayer(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=16M", "limit=16M"})
	a, b := cl.Nodes[0], cl.Nodes[1]
	a.RestartWithDevices()
	a.Adm("create-resource", "r0", "--size=8M", "--on=hosta")
	rig.WantSaid(a, 2, "needs --live", "move", "r0", "hosta", "--max-pause=1s")
	point := rig.MountFuse(a)
	b.Adm("evacuate", "hosta", "--live", "--max-pause=10s")
	cl.HasPoolDisks(0, 1)
	const text = "written without a replica"
	rig.WriteFile(t, filepath.Join(point, "file"), 0o600, text)
	if !rig.Exists(a.Path("dev/r0")) || a.Res("local-hosta/attach-fuse") != "1" {
		t.Error("hosta has lost the name or the setting of its device")
	}
	testutil.Unmount(t, point)
	b.WaitFor("knows that the opening has ended with its users", func() bool { return b.Res("open-hosta") == "" })
	b.Adm("set-follow", "r0", "on")
	b.Adm("open-device", "r0")
	image := b.Content("r0")
	if !bytes.Contains(image, []byte(text)) {
		t.Error("hostb lacks the file")
	}

	load := rig.StartLoadOn(b, "r0", image, 20*time.Millisecond)
	b.Adm("move", "r0", "hostb", "hosta", "--live", "--max-pause=10s")
	cl.HasPoolDisks(1, 0)
	load.More(b, 16)
	load.Finish()
	b.Adm("close-device", "r0")
	rig.Same(t, "the device of hosta", a.Content("r0"), image)
}
