package csi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mars/internal/format/value"
	"mars/internal/sys/wait"
)

// node implements the CSI node service, which mounts volumes for the pods of this node.
type node struct {
	csi.UnimplementedNodeServer
	*Driver
}

func (n *node) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: n.Host, AccessibleTopology: topologyOf(n.Host)}, nil
}

func (*node) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	var list []*csi.NodeServiceCapability
	for _, t := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME,
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		csi.NodeServiceCapability_RPC_EXPAND_VOLUME,
	} {
		rpc := &csi.NodeServiceCapability_RPC{Type: t}
		list = append(list, &csi.NodeServiceCapability{Type: &csi.NodeServiceCapability_Rpc{Rpc: rpc}})
	}
	return &csi.NodeGetCapabilitiesResponse{Capabilities: list}, nil
}

// begin checks the fields that all requests have, and locks the volume.
func (n *node) begin(volume, path string, checks ...error) (unlock func(), err error) {
	if err := cmp.Or(required("volume ID", volume), required("path", path), cmp.Or(checks...)); err != nil {
		return nil, err
	}
	if value.ValidName(volume) != nil {
		return nil, notFound("volume", volume)
	}
	return n.lock(volume)
}

func (n *node) NodeStageVolume(ctx context.Context, req *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	unlock, err := n.begin(req.VolumeId, req.StagingTargetPath, checkCapabilities(req.VolumeContext, req.VolumeCapability))
	if err != nil {
		return nil, err
	}
	defer unlock()
	m, err := n.stage(ctx, req)
	if err != nil {
		return nil, err
	}
	if want := fsType(req.VolumeCapability); want != "" && want != m.Type {
		return nil, status.Errorf(codes.AlreadyExists, "%s is mounted as %s, not as %s", m.Path, m.Type, want)
	}
	return &csi.NodeStageVolumeResponse{}, nil
}

func (n *node) NodeUnstageVolume(ctx context.Context, req *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	unlock, err := n.begin(req.VolumeId, req.StagingTargetPath)
	if err != nil {
		return nil, err
	}
	defer unlock()
	return &csi.NodeUnstageVolumeResponse{}, n.unstage(ctx, req.VolumeId, req.StagingTargetPath)
}

func (n *node) NodePublishVolume(ctx context.Context, req *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	c := req.VolumeCapability
	unlock, err := n.begin(req.VolumeId, req.TargetPath, checkCapabilities(req.VolumeContext, c), required("staging path", req.StagingTargetPath))
	if err != nil {
		return nil, err
	}
	defer unlock()
	readOnly := req.Readonly || readerOnly(c) || slices.Contains(c.GetMount().GetMountFlags(), "ro")
	if readOnly && c.GetBlock() != nil { // a device node on a read-only mount can still be written
		return nil, invalid("a raw block volume cannot be read-only")
	}
	if staged, err := n.wasStaged(ctx, req); !staged {
		return nil, cmp.Or(err, refused("%s is not staged at %s", req.VolumeId, req.StagingTargetPath))
	}
	// The kubelet does not stage a volume again for a new pod, so this call replaces a mount that has failed.
	staged, err := n.stage(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := n.recordTarget(ctx, target{Volume: req.VolumeId, Host: n.Host, Path: req.TargetPath}); err != nil {
		return nil, err
	}
	switch m, err := mountAt(req.TargetPath); {
	case err != nil:
		return nil, err
	case m == nil:
	case m.Device == staged.Device && m.ReadOnly == readOnly:
		return &csi.NodePublishVolumeResponse{}, nil
	case m.Device == staged.Device && m.ReadOnly:
		return nil, status.Errorf(codes.AlreadyExists, "%s is mounted read-only", req.TargetPath)
	default: // it has an earlier device, or a kill has come between the two steps of a read-only bind
		if err := unmount(req.TargetPath); err != nil {
			return nil, err
		}
	}
	return &csi.NodePublishVolumeResponse{}, bind(staged.Path, req.TargetPath, readOnly)
}

func (n *node) NodeUnpublishVolume(_ context.Context, req *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	unlock, err := n.begin(req.VolumeId, req.TargetPath)
	if err != nil {
		return nil, err
	}
	defer unlock()
	return &csi.NodeUnpublishVolumeResponse{}, unbind(req.TargetPath)
}

func (n *node) NodeGetVolumeStats(ctx context.Context, req *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	if err := cmp.Or(required("volume ID", req.VolumeId), required("path", req.VolumePath)); err != nil {
		return nil, err
	}
	m, err := mountAt(req.VolumePath)
	if m == nil {
		return nil, cmp.Or(err, notFound("a mount at", req.VolumePath))
	}
	if err := n.checkMount(ctx, req.VolumeId, m); err != nil {
		return nil, err
	}
	if m.Raw {
		size, err := m.DeviceSize()
		return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{{Unit: csi.VolumeUsage_BYTES, Total: size}}}, err
	}
	var st unix.Statfs_t
	if err := unix.Statfs(m.Path, &st); err != nil {
		return nil, err
	}
	bytes := func(blocks uint64) int64 { return int64(blocks) * int64(st.Bsize) }
	return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{
		{Unit: csi.VolumeUsage_BYTES, Total: bytes(st.Blocks), Available: bytes(st.Bavail), Used: bytes(st.Blocks - st.Bfree)},
		{Unit: csi.VolumeUsage_INODES, Total: int64(st.Files), Available: int64(st.Ffree), Used: int64(st.Files - st.Ffree)},
	}}, nil
}

// growthTime is how long the block device may take to follow the size of its resource.
const growthTime = 3 * time.Second

func (n *node) NodeExpandVolume(ctx context.Context, req *csi.NodeExpandVolumeRequest) (*csi.NodeExpandVolumeResponse, error) {
	unlock, err := n.begin(req.VolumeId, req.VolumePath)
	if err != nil {
		return nil, err
	}
	defer unlock()
	m, err := n.stagedMount(ctx, req.VolumeId) // the path of the request can be read-only
	if m == nil {
		return nil, cmp.Or(err, notFound("a mount of", req.VolumeId))
	}
	if err := n.checkMount(ctx, req.VolumeId, m); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, growthTime)
	defer cancel()
	for ; ; wait.Sleep(ctx, 50*time.Millisecond) {
		switch size, err := m.DeviceSize(); {
		case err != nil:
			return nil, err
		case size >= req.CapacityRange.GetRequiredBytes():
			return &csi.NodeExpandVolumeResponse{CapacityBytes: size}, m.Grow()
		case ctx.Err() != nil:
			return nil, status.Errorf(codes.Unavailable,
				"the device of %s still has %d bytes. On a node without the NBD driver, it grows when its pods have stopped", req.VolumeId, size)
		}
	}
}
