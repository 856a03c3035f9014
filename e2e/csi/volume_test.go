//go:build e2e

package csi_test

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"mars/cluster/admin"
	"mars/internal/testkit/testutil"
)

// TestMove: a volume follows its pod, and is on one node at a time. That holds also for a raw device that is not open.
func TestMove(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	for _, kind := range []string{"ext4", "block"} {
		v := c.a.use(newVolume(kind, kind, 16*mib, "spread=site"))
		c.a.driver.Kill()
		c.a.write(v, "written without a driver")
		c.a.driver.start()
		wantRefusal(t, c.b.mount(v), codes.FailedPrecondition, "in use on a.test")
		wantRefusal(t, c.c.mount(v), codes.FailedPrecondition, "has no replica")
		wantRefusal(t, c.delete(v), codes.FailedPrecondition, "in use")
		must(t, c.a.unmount(v))
		must(t, c.b.mount(v))
		c.b.wantContent(v, "written without a driver")
		c.b.discard(v)
	}
	c.awaitEmpty()
}

// TestRefusals: requests that cannot be fulfilled leave nothing, and do not touch the resources of an administrator.
func TestRefusals(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	wantRefusal(t, c.create(newVolume("large", "ext4", 5000*mib)), codes.ResourceExhausted, "")
	wantRefusal(t, c.create(newVolume("many", "ext4", mib, "copies=3")), codes.ResourceExhausted, "")
	wantRefusal(t, c.create(newVolume("late", "ext4", mib, "retention=1h", "retentionSize=1")), codes.InvalidArgument, "at least")
	c.awaitEmpty()

	must(t, errorOf(c.c.admin.Provision(t.Context(), "theirs", admin.ProvisionOptions{Size: 16 * mib})))
	v := newVolume("theirs", "ext4", 16*mib)
	wantRefusal(t, c.create(v), codes.AlreadyExists, "has not made")
	wantRefusal(t, c.delete(v), codes.FailedPrecondition, "has not made")
	v.VolumeCapabilities[0].AccessMode.Mode = csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY
	must(t, c.a.mount(v))
	if err := os.WriteFile(c.a.file(v), nil, 0o600); !errors.Is(err, syscall.EROFS) {
		t.Errorf("a write to a read-only volume: %v", err)
	}
	must(t, c.a.unmount(v))
}

// TestCopies: a new volume has the content of a snapshot, of another volume, or of a past moment.
func TestCopies(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	v := c.b.use(newVolume("source", "ext4", 16*mib, "retention=1h"))
	must(t, os.WriteFile(c.b.file(v), []byte("only in the cache"), 0o600))
	snapshot, err := c.snapshot(v)
	must(t, err)
	c.b.write(v, "at the mark")
	must(t, errorOf(c.b.admin.Mark(t.Context(), v.Name, "good", admin.Options{})))
	c.b.write(v, "the present")
	window := func(pointInTime string) *volume {
		c.objects.Store(pointInTime, `{"metadata": {"annotations": {"csi.mars/at": "`+pointInTime+`"}}}`)
		return newVolume("past", "ext4", mib, "csi.storage.k8s.io/pvc/namespace=test", "csi.storage.k8s.io/pvc/name="+pointInTime)
	}
	for want, copied := range map[string]*volume{
		"only in the cache": newVolume("restored", "ext4", mib).fromSnapshot(snapshot),
		"at the mark":       window("good").fromVolume(v),
		"the present":       newVolume("clone", "ext4", mib).fromVolume(v),
	} {
		c.a.wantContent(c.a.use(copied), want)
		c.a.write(copied, "changed")
		must(t, c.create(copied))
		c.a.wantContent(copied, "changed")
		c.a.discard(copied)
	}
	wantRefusal(t, c.create(window("2d").fromVolume(v)), codes.FailedPrecondition, "recovery window")
	wantRefusal(t, c.create(window("good")), codes.InvalidArgument, "dataSource")
	must(t, c.b.unmount(v))
	wantRefusal(t, c.delete(v), codes.FailedPrecondition, snapshot)
	must(t, c.deleteSnapshot(snapshot))
	testutil.WaitFor(t, timeout, "marsd has no snapshot", func() bool {
		list, err := c.b.admin.Snapshots(t.Context(), v.Name)
		return err == nil && len(list) == 0
	})
	must(t, c.delete(v))
	c.awaitEmpty()
}

// TestMovedSnapshot: a snapshot can be restored and deleted after its replica has moved.
func TestMovedSnapshot(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	v := c.a.use(newVolume("source", "block", mib, "copies=1"))
	c.a.write(v, "in the snapshot")
	snapshot, err := c.snapshot(v)
	must(t, err)
	c.a.write(v, "the present")
	must(t, c.a.unmount(v))
	must(t, errorOf(c.c.admin.Evacuate(t.Context(), "a_test", admin.EvacuateOptions{})))
	must(t, errorOf(c.c.admin.Evacuate(t.Context(), "a_test", admin.EvacuateOptions{Lift: true})))
	restored := c.b.use(newVolume("restored", "block", mib).fromSnapshot(snapshot))
	c.b.wantContent(restored, "in the snapshot")
	c.b.discard(restored)
	must(t, c.deleteSnapshot(snapshot))
	testutil.WaitFor(t, timeout, "marsd has no snapshot", func() bool {
		list, err := c.b.admin.Snapshots(t.Context(), v.Name)
		return err == nil && len(list) == 0
	})
	must(t, c.delete(v))
	c.awaitEmpty()
}

// TestGrow: a mounted volume grows, and outlasts a kill of marsd. With FUSE it grows at the next mount.
func TestGrow(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	kinds := []string{"block", "xfs"}
	if kernelNBD() { // ext4 needs CAP_SYS_RESOURCE, which only a machine of its own is sure to have
		kinds = append(kinds, "ext4")
	}
	for _, kind := range kinds {
		v := c.a.use(newVolume(kind, kind, 16*mib))
		before := c.a.size(v)
		c.a.write(v, "small")
		must(t, c.expand(v, v.made.CapacityBytes+64*mib))
		if !kernelNBD() {
			wantRefusal(t, c.a.expand(v), codes.Unavailable, "NBD driver")
			must(t, c.a.unmount(v))
			must(t, c.a.mount(v))
		}
		must(t, c.a.expand(v))
		if grown := c.a.size(v) - before; grown < 50*mib {
			t.Errorf("%s has grown by %d bytes", kind, grown)
		}
		c.a.wantContent(v, "small")
		if kernelNBD() {
			c.a.marsd.restart()
		}
		c.a.write(v, "large")
		must(t, c.a.unmount(v))
		must(t, c.b.mount(v))
		c.b.wantContent(v, "large")
		c.b.discard(v)
	}
	c.awaitEmpty()
}
