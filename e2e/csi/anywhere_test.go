//go:build e2e

package csi_test

import (
	"cmp"
	"os"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"

	"mars/cluster/admin"
	"mars/internal/testkit/testutil"
)

func (n *node) awaitRole(v *volume) {
	testutil.WaitFor(n.cluster.t, timeout, n.name+" is the primary", func() bool {
		st, _ := n.admin.Status(n.cluster.t.Context(), v.Name, admin.Options{})
		return st.Role == "Primary" || st.Role == "ForcedPrimary"
	})
}

// TestMigration: a raw volume is on two nodes, one of them without a replica, and the role follows the writer.
func TestMigration(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c, v := newCluster(t), newVolume("vm", "block", mib, "access=migratable")
	v.VolumeCapabilities[0].AccessMode.Mode = csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
	c.c.use(v)
	if v.made.AccessibleTopology != nil {
		t.Errorf("the volume is bound to %v", v.made.AccessibleTopology)
	}
	wantRefusal(t, c.delete(v), codes.FailedPrecondition, "in use on c.test")
	must(t, c.b.mount(v))
	wantRefusal(t, c.a.mount(v), codes.FailedPrecondition, "in use on c.test and b.test")
	c.c.write(v, "on the source")
	c.b.migrateIn(v, "on the source", "on the target")
	c.b.awaitRole(v)

	must(t, c.c.unpublish(v)) // the guest returns before the kubelet has unstaged the volume
	c.repeat(func() error { return c.c.publish(v) })
	c.c.migrateIn(v, "on the target", "back again")
	must(t, c.b.unmount(v))
	c.c.discard(v)
	c.awaitEmpty()
}

// migrateIn drops the cache of a raw volume as QEMU does on the target of a migration, checks the content, and writes.
func (n *node) migrateIn(v *volume, want, next string) {
	n.cluster.t.Helper()
	f, err := os.Open(n.file(v))
	must(n.cluster.t, err)
	must(n.cluster.t, cmp.Or(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()))
	n.wantContent(v, want)
	n.write(v, next)
}

// TestAnywhere: a pod on a node without a replica has snapshots and growth, and outlasts its primary. Its own node loses
// the volume only when it is silent and out of service.
func TestAnywhere(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	files := c.c.use(newVolume("files", "ext4", mib, "access=anywhere"))
	must(t, os.WriteFile(c.c.file(files), []byte("only in the cache"), 0o600))
	clone := c.a.use(newVolume("clone", "ext4", mib).fromVolume(files))
	c.a.wantContent(clone, "only in the cache")
	c.a.discard(clone)
	c.c.discard(files)

	v := c.c.use(newVolume("raw", "block", mib, "access=anywhere", "syncMode=sync"))
	must(t, c.expand(v, 2*mib))
	c.c.write(v, "larger")
	must(t, c.c.unmount(v)) // a FUSE device keeps its size
	must(t, c.c.mount(v))
	must(t, c.c.expand(v))
	c.c.write(v, "flushed")
	c.objects.Store(c.c.name, tainted)
	wantRefusal(t, c.b.mount(v), codes.FailedPrecondition, "one node at a time")

	c.a.marsd.Kill()
	c.objects.Store(c.a.name, tainted)
	c.objects.Store(c.b.name, "{}")
	c.objects.Store(c.c.name, "{}")
	c.b.awaitRole(v)
	must(t, errorOf(c.b.admin.SetSyncMode(t.Context(), v.Name, admin.SyncModeOptions{})))
	c.c.wantContent(v, "flushed")
	c.c.write(v, "after the failover")

	c.c.marsd.Kill()
	wantRefusal(t, c.b.mount(v), codes.FailedPrecondition, "kubectl taint node c.test")
	c.objects.Store(c.c.name, tainted)
	must(t, c.b.mount(v))
	c.b.wantContent(v, "after the failover")
	c.b.write(v, "on another node")
	must(t, c.b.unmount(v))
	c.c.marsd.start()
	c.repeat(func() error { return c.c.unmount(v) })
}

// TestAnywhereWithoutAttachment: where marsd can open no device, a member stages the volume as it stages a local one.
func TestAnywhereWithoutAttachment(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	v := c.a.use(newVolume("raw", "block", mib, "access=anywhere"))
	must(t, c.a.unmount(v))
	must(t, errorOf(c.a.admin.Secondary(t.Context(), v.Name, admin.Options{})))
	must(t, c.a.mount(v))
	c.a.write(v, "had no primary")
	must(t, c.a.unmount(v))

	must(t, c.a.marsd.Stop())
	c.a.Args = append(c.a.Args, "--space-reserve", "900T,900T,900T,900T")
	c.a.marsd.start()
	testutil.WaitFor(t, timeout, "the primary is in emergency mode", func() bool {
		return c.a.Link("resource-raw/actual-"+c.a.Name+"/is-emergency") == "1"
	})
	must(t, c.a.mount(v))
	c.a.wantContent(v, "had no primary")
	c.a.write(v, "without a log")
	wantRefusal(t, c.b.mount(v), codes.FailedPrecondition, "one node at a time")
	must(t, c.a.unmount(v))
}

// TestRefusedDeletionClosesNothing: a volume that stays because of its snapshot also stays open on a silent node.
func TestRefusedDeletionClosesNothing(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	v := c.c.use(newVolume("raw", "block", mib, "access=anywhere"))
	must(t, errorOf(c.snapshot(v)))
	c.c.marsd.Kill()
	c.objects.Store(c.c.name, tainted)
	wantRefusal(t, c.delete(v), codes.FailedPrecondition, "until its snapshots are deleted")
	for _, n := range []*node{c.a, c.b} {
		st, err := n.admin.Status(t.Context(), v.Name, admin.Options{})
		if err != nil || len(st.Openings) != 1 {
			t.Errorf("%s knows the openings %+v (%v), want one", n.name, st.Openings, err)
		}
	}
	c.c.marsd.start()
	c.repeat(func() error { return c.c.unmount(v) })
}
