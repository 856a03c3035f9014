//go:build e2e

package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestRestoredImage: an image of a file system with 1 KiB blocks can be written to the device of a new resource and
// mounted there.
func TestRestoredImage(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 1)
	a := c.Nodes[0]
	a.Stop()
	a.Args = append(a.Args, "--dev-dir", a.Path("dev"))
	a.Start()
	t.Cleanup(func() { rig.ClearFuse(a) })
	a.CreateResource(a.Disk("disk", 64<<20))
	a.Adm("attach-fuse", "r0")
	image, dev, mnt := a.Path("image"), a.Path("dev/r0"), t.TempDir()
	rig.Tool(t, "truncate", "-s", "32M", image)
	rig.Tool(t, "mkfs.ext4", "-q", "-F", "-b", "1024", image)
	rig.Tool(t, "dd", "if="+image, "of="+dev, "bs=1M", "conv=fsync", "status=none")
	rig.Tool(t, "mount", "-t", "ext4", dev, mnt)
	defer testutil.Unmount(t, mnt)
	if err := os.WriteFile(filepath.Join(mnt, "file"), []byte("x"), 0o600); err != nil {
		t.Error(err)
	}
	if got := strings.TrimSpace(a.Adm("view-block-size", "r0")); got != "512" {
		t.Errorf("block size %s, want 512", got)
	}
}
