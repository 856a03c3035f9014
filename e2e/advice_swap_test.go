package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestAdviceSwap: all screens warn while a node swaps to its own device. marsd reads a file of the test as /proc/swaps, so the swap
// space of this machine does not change.
func TestAdviceSwap(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needBlockLayer(t, "unshare")
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a := c.Nodes[0]
	swaps := func(lines string) { writeFile(t, a.Path("swaps"), 0o644, "Filename Type Size Used Priority\n"+lines) }
	swaps("")
	writeFile(t, a.Path("bin/marsd"), 0o755, fmt.Sprintf(`#!/bin/sh
exec unshare --mount sh -ec '
awk "\$2 ~ /%s/ {print \$2}" /proc/mounts | xargs -r umount -l || true # mounts of other tests must not stay in use
mount --bind %s /proc/swaps
exec "$0" "$@"' %s/marsd "$@"
`, workPrefix, a.Path("swaps"), a.Bin))
	if err := os.Symlink(filepath.Join(a.Bin, "marsadm"), a.Path("bin/marsadm")); err != nil {
		t.Fatal(err)
	}
	a.Bin, a.Args = a.Path("bin"), append(a.Args[:len(a.Args):len(a.Args)], "--dev-dir", a.Path("dev"))
	c.serveWeb()
	t.Cleanup(func() { clearFuse(a) })
	replicate(a, c.Nodes[1], mib)
	a.Adm("attach-fuse", "r0")
	device, err := filepath.EvalSymlinks(a.Path("dev/r0"))
	if err != nil {
		t.Fatal(err)
	}
	c.mend(t, []trouble{{"swap", func() {
		swaps(device + " partition 1020 0 -2\n")
		c.cure = func() { swaps("") }
	}, a, []string{"swap-on-device"}}})
	a.Adm("detach-fuse", "r0")
}
