//go:build e2e

package advice

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceSwap: all screens warn while a node swaps to its own device. marsd reads a file of the test as /proc/swaps, so the swap
// space of this machine does not change.
func TestAdviceSwap(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "unshare")
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a := c.Nodes[0]
	swaps := func(lines string) {
		rig.WriteFile(t, a.Path("swaps"), 0o644, "Filename Type Size Used Priority\n"+lines)
	}
	swaps("")
	rig.WriteFile(t, a.Path("bin/marsd"), 0o755, fmt.Sprintf(`#!/bin/sh
exec unshare --mount sh -ec '
awk "\$2 ~ /%s/ {print \$2}" /proc/mounts | xargs -r umount -l || true # mounts of other tests must not stay in use
mount --bind %s /proc/swaps
exec "$0" "$@"' %s/marsd "$@"
`, rig.WorkPrefix, a.Path("swaps"), a.Bin))
	if err := os.Symlink(filepath.Join(a.Bin, "marsadm"), a.Path("bin/marsadm")); err != nil {
		t.Fatal(err)
	}
	a.Bin, a.Args = a.Path("bin"), append(a.Args[:len(a.Args):len(a.Args)], "--dev-dir", a.Path("dev"))
	c.ServeWeb()
	t.Cleanup(func() { rig.ClearFuse(a) })
	rig.Replicate(a, c.Nodes[1], rig.MiB)
	a.Adm("attach-fuse", "r0")
	device, err := filepath.EvalSymlinks(a.Path("dev/r0"))
	if err != nil {
		t.Fatal(err)
	}
	repair(t, c, []trouble{{"swap", func() {
		swaps(device + " partition 1020 0 -2\n")
		c.Cure = func() { swaps("") }
	}, a, []string{"swap-on-device"}}})
	a.Adm("detach-fuse", "r0")
}
