package csi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"mars/cluster/admin"
)

// CreateSnapshot records a task whose name is the ID of the snapshot.
func (c *controller) CreateSnapshot(ctx context.Context, req *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	if err := cmp.Or(required("name", req.Name), required("volume ID", req.SourceVolumeId)); err != nil {
		return nil, err
	}
	for key := range req.Parameters {
		if !strings.HasPrefix(key, sidecarPrefix) {
			return nil, invalid("parameter %s: snapshots have no parameters", key)
		}
	}
	id := hashedID(req.Name)
	unlock, err := c.lock(id)
	if err != nil {
		return nil, err
	}
	defer unlock()
	r, err := c.takeSnapshot(ctx, id, task{Volume: req.SourceVolumeId})
	if err != nil {
		return nil, err
	}
	if r.Task.Volume != req.SourceVolumeId {
		return nil, status.Errorf(codes.AlreadyExists, "%s is a snapshot of %s", req.Name, r.Task.Volume)
	}
	return &csi.CreateSnapshotResponse{Snapshot: &csi.Snapshot{
		SnapshotId: id, SourceVolumeId: r.Task.Volume, SizeBytes: r.Size, CreationTime: timestamppb.New(r.Time), ReadyToUse: true,
	}}, nil
}

// takeSnapshot gives a task to the primary, because only that has all writes.
func (c *controller) takeSnapshot(ctx context.Context, name string, t task) (result, error) {
	st, err := c.status(ctx, t.Volume)
	if err != nil {
		return result{}, err
	}
	if st.Primary == "" {
		return result{}, status.Errorf(codes.Unavailable, "%s has no primary: start a pod that uses it", t.Volume)
	}
	// A task for a former primary would wait for ever if that node is dead.
	earlier, found, err := tasks.get(ctx, c.Admin, name)
	if found && earlier.Volume == t.Volume && earlier.Host != st.Primary {
		var r result
		if r, _, err = results.find(ctx, c.Admin, earlier.Token); err == nil && !r.Done {
			err = tasks.delete(ctx, c.Admin, name)
		}
	}
	if err != nil {
		return result{}, err
	}
	t.Action, t.Host = keepSnapshot, st.Primary
	return c.perform(ctx, name, t)
}

// snapshot returns the result of the task of a snapshot.
func (c *controller) snapshot(ctx context.Context, id string) (r result, err error) {
	t, found, err := tasks.get(ctx, c.Admin, id)
	if found && t.For == "" {
		r, err = c.followMove(ctx, t)
	}
	if err == nil && (!r.Done || r.Code != codes.OK) {
		err = notFound("snapshot", id)
	}
	return r, err
}

// followMove returns the result of the task of a snapshot. If marsadm move has taken the snapshot to another node, the
// result names that node from now on, whose agent then cleans up.
func (c *controller) followMove(ctx context.Context, t task) (result, error) {
	r, _, err := results.get(ctx, c.Admin, t.Token)
	if err != nil || !r.Done {
		return r, err
	}
	list, err := c.Admin.Snapshots(ctx, t.Volume)
	list = slices.DeleteFunc(list, func(s admin.Snapshot) bool { return s.Name != t.Snapshot })
	if len(list) > 1 {
		return r, status.Errorf(codes.Unavailable, "a move of %s has not finished, so two nodes have its snapshot", t.Volume)
	}
	if len(list) == 0 || list[0].Host == r.Task.Host {
		return r, ignoreMissing(err)
	}
	r.Task.Host = list[0].Host
	return r, results.put(ctx, c.Admin, t.Token, r)
}

func (c *controller) DeleteSnapshot(ctx context.Context, req *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	if err := required("snapshot ID", req.SnapshotId); err != nil {
		return nil, err
	}
	unlock, err := c.lock(req.SnapshotId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	t, found, err := tasks.find(ctx, c.Admin, req.SnapshotId)
	if found && t.For == "" {
		if _, err = c.followMove(ctx, t); err == nil {
			err = c.withdraw(ctx, map[string]task{req.SnapshotId: t})
		}
	}
	return &csi.DeleteSnapshotResponse{}, err
}

// usableSnapshot returns the snapshot of a task, or the reason why it cannot be read.
func (a *agent) usableSnapshot(ctx context.Context, t task) (admin.Snapshot, error) {
	list, err := a.Admin.Snapshots(ctx, t.Volume)
	for _, s := range list {
		switch {
		case s.Host != t.Host || s.Name != t.Snapshot:
		case s.State != "ready":
			return s, refused("the snapshot %s@%s on %s is %s: %s", t.Volume, s.Name, s.Host, s.State, s.Problem)
		default:
			return s, nil
		}
	}
	return admin.Snapshot{}, cmp.Or(err, notFound("snapshot", t.Volume+"@"+t.Snapshot))
}
