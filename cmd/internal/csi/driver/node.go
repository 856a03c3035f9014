package driver

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mars/cmd/internal/csi/mounts"
	"mars/internal/logkey"
	"mars/internal/schema/value"
	"mars/internal/wait"
)

// node is the node service.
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

// deviceFile is the file in the staging directory to which the device of a raw block volume is bound.
const deviceFile = "device"

func stagedPath(dir string, c *csi.VolumeCapability) string {
	if c.GetBlock() != nil {
		return filepath.Join(dir, deviceFile)
	}
	return dir
}

func (n *node) NodeStageVolume(ctx context.Context, req *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	unlock, err := n.begin(req.VolumeId, req.StagingTargetPath, checkCapabilities(req.VolumeCapability))
	if err != nil {
		return nil, err
	}
	defer unlock()
	path := stagedPath(req.StagingTargetPath, req.VolumeCapability)
	m, err := mounts.At(path)
	if m == nil && err == nil {
		m, err = n.mount(ctx, req, path)
	}
	if m == nil {
		// If this fails or ctx has ended, the agent releases the volume.
		if err := n.releaseUnmounted(ctx, req.VolumeId); err != nil {
			n.Log.Warn("cannot release the volume yet", logkey.Resource, req.VolumeId, logkey.Err, err)
		}
		return nil, cmp.Or(err, refused("%s is not in the mount table after it was mounted", path))
	}
	if want := fsType(req.VolumeCapability); want != "" {
		if want != m.Type {
			return nil, status.Errorf(codes.AlreadyExists, "%s is mounted as %s, not as %s", path, m.Type, want)
		}
		if err := formats.put(ctx, n.Admin, req.VolumeId, want); err != nil {
			return nil, err
		}
	}
	return &csi.NodeStageVolumeResponse{}, m.Grow() // a copy can be larger than its source
}

func (n *node) mount(ctx context.Context, req *csi.NodeStageVolumeRequest, path string) (*mounts.Mount, error) {
	loss, err := parseMaxLoss(req.VolumeContext[keyMaxLoss])
	if err != nil {
		return nil, invalid("%s: %v", keyMaxLoss, err)
	}
	device, err := n.acquire(ctx, stage{Volume: req.VolumeId, Host: n.Host, Path: path}, loss)
	if err != nil {
		return nil, err
	}
	_, formatted, err := formats.get(ctx, n.Admin, req.VolumeId)
	if err != nil {
		return nil, err
	}
	if c := req.VolumeCapability; c.GetBlock() != nil {
		err = mounts.Bind(device, path, false)
	} else {
		err = mounts.FileSystem(device, path, fsType(c), c.GetMount().MountFlags, !formatted)
	}
	if err != nil {
		return nil, err
	}
	return mounts.At(path)
}

func (n *node) NodeUnstageVolume(ctx context.Context, req *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	unlock, err := n.begin(req.VolumeId, req.StagingTargetPath)
	if err != nil {
		return nil, err
	}
	defer unlock()
	// In this order, because a file system can have a file with the name of deviceFile.
	if err := mounts.Unmount(req.StagingTargetPath); err != nil {
		return nil, err
	}
	if err := mounts.Unbind(filepath.Join(req.StagingTargetPath, deviceFile)); err != nil {
		return nil, err
	}
	return &csi.NodeUnstageVolumeResponse{}, n.releaseUnmounted(ctx, req.VolumeId)
}

func (n *node) NodePublishVolume(_ context.Context, req *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	c := req.VolumeCapability
	unlock, err := n.begin(req.VolumeId, req.TargetPath, checkCapabilities(c), required("staging path", req.StagingTargetPath))
	if err != nil {
		return nil, err
	}
	defer unlock()
	readOnly := req.Readonly || readerOnly(c) || slices.Contains(c.GetMount().GetMountFlags(), "ro")
	if readOnly && c.GetBlock() != nil { // a device node on a read-only mount can still be written
		return nil, invalid("a raw block volume cannot be read-only")
	}
	staged, err := mounts.At(stagedPath(req.StagingTargetPath, c))
	if staged == nil {
		return nil, cmp.Or(err, refused("%s is not staged at %s", req.VolumeId, req.StagingTargetPath))
	}
	switch m, err := mounts.At(req.TargetPath); {
	case err != nil:
		return nil, err
	case m == nil:
	case m.ReadOnly == readOnly:
		return &csi.NodePublishVolumeResponse{}, nil
	case m.ReadOnly:
		return nil, status.Errorf(codes.AlreadyExists, "%s is mounted read-only", req.TargetPath)
	default: // a read-only bind has two steps, and a kill can come between them
		if err := mounts.Unmount(req.TargetPath); err != nil {
			return nil, err
		}
	}
	return &csi.NodePublishVolumeResponse{}, mounts.Bind(staged.Path, req.TargetPath, readOnly)
}

func (n *node) NodeUnpublishVolume(_ context.Context, req *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	unlock, err := n.begin(req.VolumeId, req.TargetPath)
	if err != nil {
		return nil, err
	}
	defer unlock()
	return &csi.NodeUnpublishVolumeResponse{}, mounts.Unbind(req.TargetPath)
}

// stagedMount returns the mount at which this node has staged a volume.
func (d *Driver) stagedMount(ctx context.Context, volume string) (*mounts.Mount, error) {
	s, found, err := stages.get(ctx, d.Admin, stageKey(volume, d.Host))
	if !found {
		return nil, err
	}
	return mounts.At(s.Path)
}

func (n *node) NodeGetVolumeStats(_ context.Context, req *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	if err := cmp.Or(required("volume ID", req.VolumeId), required("path", req.VolumePath)); err != nil {
		return nil, err
	}
	m, err := mounts.At(req.VolumePath)
	if m == nil {
		return nil, cmp.Or(err, notFound("a mount at", req.VolumePath))
	}
	if m.IsDevice() {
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
