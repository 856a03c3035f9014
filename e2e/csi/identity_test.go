//go:build e2e

package csi_test

import (
	"cmp"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"

	"mars/cluster/admin"
	"mars/internal/testkit/testutil"
)

// TestStaleMount: volumes stay staged while marsd restarts, and other volumes can get their device numbers. A new pod
// gets its own data, although the kubelet only publishes.
func TestStaleMount(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	list := []*volume{c.a.use(newVolume("raw", "block", mib)), c.a.use(newVolume("files", "ext4", mib))}
	for _, v := range list {
		c.a.write(v, "mine")
		must(t, c.a.unpublish(v))
	}
	_ = c.a.marsd.Stop()
	wantRefusal(t, c.a.publish(list[0]), codes.Unavailable, "marsd does not run")
	c.a.marsd.start()
	other := newVolume("other", "block", mib)
	c.repeat(func() error { return cmp.Or(c.create(other), c.a.mount(other)) })
	c.a.write(other, "foreign")
	for _, v := range list {
		c.repeat(func() error { return c.a.publish(v) })
		c.a.wantContent(v, "mine")
		c.a.write(v, "works")
	}

	// Calls with the paths of another volume neither use nor remove its mounts.
	ctx, use, foreign := t.Context(), other.VolumeCapabilities[0], c.a.staging(other)
	_, err := c.a.NodeStageVolume(ctx, &csi.NodeStageVolumeRequest{VolumeId: "raw", StagingTargetPath: foreign, VolumeCapability: use})
	wantRefusal(t, err, codes.AlreadyExists, "something other than raw")
	_, err = c.a.NodePublishVolume(ctx, &csi.NodePublishVolumeRequest{VolumeId: "raw", StagingTargetPath: foreign, TargetPath: c.a.Path("x"), VolumeCapability: use})
	wantRefusal(t, err, codes.FailedPrecondition, "not staged")
	_, err = c.a.NodeGetVolumeStats(ctx, &csi.NodeGetVolumeStatsRequest{VolumeId: "raw", VolumePath: c.a.target(other)})
	wantRefusal(t, err, codes.FailedPrecondition, "not that of the volume")
	must(t, errorOf(c.a.NodeUnstageVolume(ctx, &csi.NodeUnstageVolumeRequest{VolumeId: "raw", StagingTargetPath: foreign})))
	must(t, c.a.publish(other))
	for _, v := range append(list, other) {
		c.a.discard(v)
		must(t, os.Remove(c.a.staging(v)))
	}
}

// TestFailedFileSystem: a file system that has shut down is not published, and is mounted again after its last pod.
func TestFailedFileSystem(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	for _, kind := range []string{"ext4", "xfs"} {
		const shutdown, withLogFlush = 0x8004587d, 1 // FS_IOC_SHUTDOWN
		v := c.a.use(newVolume(kind, kind, mib))
		c.a.write(v, "kept")
		f, err := os.Open(c.a.file(v))
		must(t, err)
		must(t, cmp.Or(unix.IoctlSetPointerInt(int(f.Fd()), shutdown, withLogFlush), f.Close()))
		if c.a.publish(v) == nil {
			t.Fatalf("a failed %s is published", kind)
		}
		must(t, c.a.unpublish(v))
		c.repeat(func() error { return c.a.publish(v) })
		c.a.wantContent(v, "kept")
		c.a.write(v, "works")
		c.a.discard(v)
	}
}

// TestFailedStage: a staging that fails after the mount leaves the volume to other nodes.
func TestFailedStage(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c, v := newCluster(t), newVolume("v", "ext4", mib)
	must(t, cmp.Or(c.create(v), os.Symlink("/bin/false", c.a.Path("resize2fs"))))
	c.a.driver.env = append(slices.Clone(c.env), "PATH="+c.a.Dir+":"+os.Getenv("PATH"))
	c.a.driver.restart()
	c.awaitDrivers()
	wantRefusal(t, c.a.mount(v), codes.Internal, "resize")
	must(t, os.Remove(c.a.staging(v)))
	must(t, c.b.mount(v))
	c.b.discard(v)
}

// TestDataIsNotFormatted: the driver refuses to format a volume that has data but no file system, whether the driver or
// an administrator created the volume. A clone has the block size of its source.
func TestDataIsNotFormatted(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c, ctx := newCluster(t), t.Context()
	theirs, ours := newVolume("theirs", "ext4", 0), newVolume("ours", "ext4", 100*mib)
	must(t, errorOf(c.a.admin.Provision(ctx, theirs.Name, admin.ProvisionOptions{Size: 100 * mib, BlockSize: 4096})))
	must(t, c.create(ours))
	for _, v := range []*volume{theirs, ours} {
		uri := "nbd+unix:///?socket=" + c.a.Path("run/"+v.Name+".sock")
		must(t, exec.Command(testutil.Program(t, "qemu-io"), "-f", "raw", "-c", "write 90M 1", uri).Run())
		wantRefusal(t, c.a.mount(v), codes.Internal, "not formatted")
	}
	clone := c.a.use(newVolume("clone", "block", mib).fromVolume(theirs))
	if out, err := exec.Command("blockdev", "--getss", c.a.target(clone)).Output(); strings.TrimSpace(string(out)) != "4096" {
		t.Errorf("the clone has the block size %s: %v", out, err)
	}
	c.a.discard(clone)
}
