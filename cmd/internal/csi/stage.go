package csi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mars/cluster/admin"
	"mars/internal/format/input"
	"mars/internal/sys/logkey"
)

// deviceFile is the file in the staging directory to which the device of a raw block volume is bound.
const deviceFile = "device"

// stageRequest is a request to stage or to publish.
type stageRequest interface {
	GetVolumeId() string
	GetStagingTargetPath() string
	GetVolumeCapability() *csi.VolumeCapability
	GetVolumeContext() map[string]string
}

func stagedPath(req stageRequest) string {
	if req.GetVolumeCapability().GetBlock() != nil {
		return filepath.Join(req.GetStagingTargetPath(), deviceFile)
	}
	return req.GetStagingTargetPath()
}

// isIn reports whether dir is the staging directory.
func (s stage) isIn(dir string) bool {
	return filepath.Clean(s.Path) == filepath.Clean(dir) || s.Path == filepath.Join(dir, deviceFile)
}

// checkMount returns an error unless a mount has the present device of a volume, and works. A path proves nothing: a
// mount outlives its device, and Linux gives the number of a device out again.
func (d *Driver) checkMount(ctx context.Context, volume string, m *Mount) error {
	if node, err := d.Admin.NodeStatus(ctx); !node.Running {
		return cmp.Or(err, status.Errorf(codes.Unavailable, "marsd does not run on %s", d.Host))
	}
	st, err := d.Admin.Status(ctx, volume, admin.Options{})
	if err != nil {
		return err
	}
	if err := m.Check(ctx, cmp.Or(d.ownAttachment(st).Device, st.Device)); err != nil { // the primary role may be moving
		return fmt.Errorf("%s at %s: %w", volume, m.Path, err)
	}
	return nil
}

// stagedMount returns the mount at which this node has staged a volume.
func (d *Driver) stagedMount(ctx context.Context, volume string) (*Mount, error) {
	s, found, err := stages.get(ctx, d.Admin, stageKey(volume, d.Host))
	if !found {
		return nil, err
	}
	return mountAt(s.Path)
}

// wasStaged reports whether the kubelet has staged the volume of a request at its path.
func (d *Driver) wasStaged(ctx context.Context, req stageRequest) (bool, error) {
	if m, err := mountAt(stagedPath(req)); m != nil || err != nil {
		s, _, readErr := stages.get(ctx, d.Admin, stageKey(req.GetVolumeId(), d.Host))
		return err == nil && s.isIn(req.GetStagingTargetPath()), cmp.Or(err, readErr)
	}
	path, _, err := restages.get(ctx, d.Admin, stageKey(req.GetVolumeId(), d.Host))
	return path == stagedPath(req), err
}

// stage returns a working mount of a volume in its staging directory. A failure leaves no new mount.
func (d *Driver) stage(ctx context.Context, req stageRequest) (*Mount, error) {
	volume := req.GetVolumeId()
	s, _, readErr := stages.get(ctx, d.Admin, stageKey(volume, d.Host))
	old, err := mountAt(stagedPath(req))
	if err := cmp.Or(readErr, err); err != nil {
		return nil, err
	}
	if old != nil {
		if !s.isIn(req.GetStagingTargetPath()) {
			return nil, status.Errorf(codes.AlreadyExists, "something other than %s is mounted at %s", volume, old.Path)
		}
		if err = d.checkMount(ctx, volume, old); err == nil && s.Opens {
			err = d.checkNotSuperseded(ctx, volume)
		}
		if err == nil && !s.Done { // after a kill, or an upgrade
			return old, unfinished(d.finishStage(ctx, s, old))
		}
		if !errors.Is(err, errStaleMount) {
			return old, unfinished(err)
		}
		d.Log.Warn("replacing a mount that has failed", logkey.Resource, volume, logkey.Path, old.Path)
		if err := restages.put(ctx, d.Admin, stageKey(volume, d.Host), stagedPath(req)); err != nil {
			return nil, unfinished(err)
		}
		if err := unmount(old.Path); err != nil {
			return nil, unfinished(err)
		}
	}
	m, err := d.mount(ctx, req)
	if err != nil {
		// If this fails or ctx has ended, the agent releases the volume.
		if err := d.releaseUnmounted(ctx, volume); err != nil {
			d.Log.Warn("cannot release the volume yet", logkey.Resource, volume, logkey.Err, err)
		}
		if left, _ := mountAt(stagedPath(req)); left != nil { // after a final code the kubelet would not unstage
			err = unfinished(err)
		}
	}
	return m, err
}

// mount acquires a volume and mounts it.
func (d *Driver) mount(ctx context.Context, req stageRequest) (*Mount, error) {
	volume := req.GetVolumeId()
	path := stagedPath(req)
	c := req.GetVolumeCapability()
	loss, err := parseMaxLoss(input.Lookup(req.GetVolumeContext(), keyMaxLoss))
	if err != nil {
		return nil, invalid("%s: %v", keyMaxLoss, err)
	}
	a, _ := parseAccess(input.Lookup(req.GetVolumeContext(), keyAccess)) // checkCapabilities has accepted it
	s := stage{Volume: volume, Host: d.Host, Path: path, Opens: a != local, MaxLoss: input.Lookup(req.GetVolumeContext(), keyMaxLoss)}
	device, err := d.acquire(ctx, &s, loss, shared(c))
	if errors.As(err, new(divergedError)) && !s.Opens {
		// After an automatic failover, the primary role may be unable to follow the pod until the old primary has
		// rejoined.
		s.Opens, _ = d.failsOver(ctx, volume)
		if s.Opens {
			device, err = d.acquire(ctx, &s, loss, shared(c))
		}
	}
	if err != nil {
		return nil, err
	}
	if c.GetBlock() != nil {
		err = bind(device, path, false)
	} else {
		err = d.mountFileSystem(ctx, volume, device, path, c)
	}
	if err != nil {
		return nil, err
	}
	m, err := mountAt(path)
	if m == nil {
		return nil, cmp.Or(err, refused("%s is not in the mount table after it was mounted", path))
	}
	if err = d.checkMount(ctx, volume, m); err == nil {
		err = d.finishStage(ctx, s, m)
	}
	if err != nil {
		return nil, errors.Join(err, unmountStage(req.GetStagingTargetPath()))
	}
	return m, nil
}

// finishStage takes the steps that follow a mount.
func (d *Driver) finishStage(ctx context.Context, s stage, m *Mount) error {
	if err := d.recordUse(ctx, s.Volume, m); err != nil {
		return err
	}
	if err := m.Grow(); err != nil { // a copy can be larger than its source
		return err
	}
	s.Done = true
	return stages.put(ctx, d.Admin, stageKey(s.Volume, d.Host), s)
}

func hasMount(dir string) bool {
	return slices.ContainsFunc([]string{dir, filepath.Join(dir, deviceFile)}, func(path string) bool {
		m, _ := mountAt(path)
		return m != nil
	})
}

func unmountStage(dir string) error {
	// In this order, because a file system can have a file with the name of deviceFile.
	if err := unmount(dir); err != nil {
		return err
	}
	return unbind(filepath.Join(dir, deviceFile))
}

// unstage empties a staging directory, unless that belongs to another volume, and releases the volume.
func (d *Driver) unstage(ctx context.Context, volume, dir string) error {
	if own, _, _ := stages.get(ctx, d.Admin, stageKey(volume, d.Host)); !own.isIn(dir) && hasMount(dir) {
		all, err := stages.list(ctx, d.Admin, "")
		if err != nil {
			return err
		}
		for _, other := range all {
			if other.Host == d.Host && other.isIn(dir) {
				return nil
			}
		}
	}
	if err := unmountStage(dir); err != nil {
		return err
	}
	if err := restages.delete(ctx, d.Admin, stageKey(volume, d.Host)); err != nil {
		return err
	}
	return d.releaseUnmounted(ctx, volume)
}
