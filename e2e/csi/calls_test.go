//go:build e2e

package csi_test

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const mib = 1 << 20

// volume is a request, and its result after cluster.create.
type volume struct {
	*csi.CreateVolumeRequest
	made *csi.Volume
}

// newVolume describes a volume for a pod on node a. kind is "block" or a file system, and a parameter is KEY=VALUE.
func newVolume(name, kind string, size int64, parameters ...string) *volume {
	use := &csi.VolumeCapability{
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{FsType: kind}},
	}
	if kind == "block" {
		use.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	}
	onA := []*csi.Topology{{Segments: map[string]string{"csi.mars/node": "a_test"}}}
	v := &volume{CreateVolumeRequest: &csi.CreateVolumeRequest{
		Name: name, CapacityRange: &csi.CapacityRange{RequiredBytes: size}, VolumeCapabilities: []*csi.VolumeCapability{use},
		Parameters: map[string]string{}, AccessibilityRequirements: &csi.TopologyRequirement{Preferred: onA},
	}}
	for _, p := range parameters {
		key, value, _ := strings.Cut(p, "=")
		v.Parameters[key] = value
	}
	return v
}

func (v *volume) fromSnapshot(id string) *volume {
	source := &csi.VolumeContentSource_SnapshotSource{SnapshotId: id}
	v.VolumeContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{Snapshot: source}}
	return v
}

func (v *volume) fromVolume(other *volume) *volume {
	source := &csi.VolumeContentSource_VolumeSource{VolumeId: other.Name}
	v.VolumeContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{Volume: source}}
	return v
}

func errorOf[T any](_ T, err error) error { return err }

func wantRefusal(t testing.TB, err error, code codes.Code, text string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %v with %q", err, code, text)
	}
}

func (c *cluster) create(v *volume) error {
	r, err := c.CreateVolume(c.t.Context(), v.CreateVolumeRequest)
	v.made = r.GetVolume()
	return err
}

func (c *cluster) delete(v *volume) error {
	return errorOf(c.DeleteVolume(c.t.Context(), &csi.DeleteVolumeRequest{VolumeId: v.Name}))
}

func (c *cluster) expand(v *volume, size int64) error {
	v.CapacityRange.RequiredBytes = size
	return errorOf(c.ControllerExpandVolume(c.t.Context(), &csi.ControllerExpandVolumeRequest{VolumeId: v.Name, CapacityRange: v.CapacityRange}))
}

func (c *cluster) snapshot(v *volume) (id string, err error) {
	r, err := c.CreateSnapshot(c.t.Context(), &csi.CreateSnapshotRequest{Name: "of " + v.Name, SourceVolumeId: v.Name})
	return r.GetSnapshot().GetSnapshotId(), err
}

func (c *cluster) deleteSnapshot(id string) error {
	return errorOf(c.DeleteSnapshot(c.t.Context(), &csi.DeleteSnapshotRequest{SnapshotId: id}))
}

func (n *node) staging(v *volume) string { return n.Path("staged-" + v.Name) }
func (n *node) target(v *volume) string  { return n.Path("pod-" + v.Name) }

// mount stages and publishes a volume.
func (n *node) mount(v *volume) error {
	ctx, use := n.cluster.t.Context(), v.VolumeCapabilities[0]
	_, err := n.NodeStageVolume(ctx, &csi.NodeStageVolumeRequest{
		VolumeId: v.Name, StagingTargetPath: n.staging(v), VolumeCapability: use, VolumeContext: v.made.GetVolumeContext(),
	})
	if err != nil {
		return err
	}
	return n.publish(v)
}

func (n *node) publish(v *volume) error {
	return errorOf(n.NodePublishVolume(n.cluster.t.Context(), &csi.NodePublishVolumeRequest{
		VolumeId: v.Name, StagingTargetPath: n.staging(v), TargetPath: n.target(v), VolumeCapability: v.VolumeCapabilities[0],
		VolumeContext: v.made.GetVolumeContext(),
	}))
}

func (n *node) unpublish(v *volume) error {
	return errorOf(n.NodeUnpublishVolume(n.cluster.t.Context(), &csi.NodeUnpublishVolumeRequest{VolumeId: v.Name, TargetPath: n.target(v)}))
}

func (n *node) unmount(v *volume) error {
	ctx := n.cluster.t.Context()
	if err := n.unpublish(v); err != nil {
		return err
	}
	return errorOf(n.NodeUnstageVolume(ctx, &csi.NodeUnstageVolumeRequest{VolumeId: v.Name, StagingTargetPath: n.staging(v)}))
}

func (n *node) expand(v *volume) error {
	return errorOf(n.NodeExpandVolume(n.cluster.t.Context(), &csi.NodeExpandVolumeRequest{
		VolumeId: v.Name, VolumePath: n.target(v), CapacityRange: v.CapacityRange,
	}))
}

func (n *node) size(v *volume) int64 {
	r, err := n.NodeGetVolumeStats(n.cluster.t.Context(), &csi.NodeGetVolumeStatsRequest{VolumeId: v.Name, VolumePath: n.target(v)})
	must(n.cluster.t, err)
	return r.Usage[0].Total
}

// file returns the path to which a pod writes. Its name is the one that the driver uses for raw block volumes.
func (n *node) file(v *volume) string {
	if v.VolumeCapabilities[0].GetBlock() != nil {
		return n.target(v)
	}
	return filepath.Join(n.target(v), "device")
}

// write writes a text durably.
func (n *node) write(v *volume, text string) {
	n.cluster.t.Helper()
	f, err := os.OpenFile(n.file(v), os.O_WRONLY|os.O_CREATE, 0o600)
	must(n.cluster.t, err)
	must(n.cluster.t, cmp.Or(errorOf(f.WriteString(text)), f.Sync(), f.Close()))
}

func (n *node) wantContent(v *volume, want string) {
	t := n.cluster.t
	t.Helper()
	f, err := os.Open(n.file(v))
	must(t, err)
	defer f.Close()
	if got, err := io.ReadAll(io.LimitReader(f, int64(len(want)))); string(got) != want {
		t.Fatalf("%s on %s has %q (%v), want %q", v.Name, n.name, got, err, want)
	}
}

// use creates a volume and mounts it.
func (n *node) use(v *volume) *volume {
	n.cluster.t.Helper()
	must(n.cluster.t, n.cluster.create(v))
	must(n.cluster.t, n.mount(v))
	return v
}

// discard unmounts a volume and deletes it.
func (n *node) discard(v *volume) {
	n.cluster.t.Helper()
	must(n.cluster.t, n.unmount(v))
	must(n.cluster.t, n.cluster.delete(v))
}

// awaitDrivers waits until the controller and the node services of a and b answer.
func (c *cluster) awaitDrivers() {
	ctx := c.t.Context()
	c.repeat(func() error {
		return cmp.Or(errorOf(c.GetCapacity(ctx, &csi.GetCapacityRequest{})),
			errorOf(c.a.NodeGetInfo(ctx, &csi.NodeGetInfoRequest{})), errorOf(c.b.NodeGetInfo(ctx, &csi.NodeGetInfoRequest{})))
	})
}
