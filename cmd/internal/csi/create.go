package csi

import (
	"cmp"
	"context"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
)

func (c *controller) CreateVolume(ctx context.Context, req *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	if err := required("name", req.Name); err != nil {
		return nil, err
	}
	if err := checkCapabilities(req.Parameters, req.VolumeCapabilities...); err != nil {
		return nil, err
	}
	id := volumeID(req.Name)
	unlock, err := c.lock(id)
	if err != nil {
		return nil, err
	}
	defer unlock()
	v, err := c.record(ctx, id, req)
	if err != nil {
		return nil, err
	}
	if !v.Ready {
		if err := c.create(ctx, id, v, req); err != nil {
			return nil, c.abandon(ctx, id, err)
		}
	}
	if err := c.withdrawCreation(ctx, id); err != nil {
		return nil, unfinished(err)
	}
	placement, err := c.Admin.Placement(ctx, id)
	if err != nil {
		return nil, unfinished(err)
	}
	volume := &csi.Volume{
		VolumeId: id, CapacityBytes: placement.Size, ContentSource: req.VolumeContentSource,
		VolumeContext: v.Parameters.volumeContext(),
	}
	if v.Parameters.Access == local { // without a topology the PersistentVolume gets no node affinity
		for _, host := range placement.Nodes {
			volume.AccessibleTopology = append(volume.AccessibleTopology, topologyOf(host))
		}
	}
	return &csi.CreateVolumeResponse{Volume: volume}, nil
}

// unfinished gives an error a code after which the sidecars repeat the call, even if the claim is deleted meanwhile.
// After most other codes they assume that nothing exists. nil stays nil.
func unfinished(err error) error {
	if err == nil {
		return nil
	}
	return status.Error(codes.Unavailable, statusOf(err).Message())
}

// abandon removes a volume whose creation has failed, unless it only needs more time. It returns the error of the call.
func (c *controller) abandon(ctx context.Context, id string, cause error) error {
	if ctx.Err() != nil || admin.CodeOf(cause) == admin.CodeTimeout {
		return unfinished(cause)
	}
	remove := c.remove
	if admin.CodeOf(cause) == admin.CodeExists { // the resource is not ours
		remove = func(ctx context.Context, id string) error { return volumes.delete(ctx, c.Admin, id) }
	}
	if remove(ctx, id) != nil {
		return unfinished(cause)
	}
	return cause
}

// record returns the record of a volume, which it writes unless an earlier call has done so.
func (c *controller) record(ctx context.Context, id string, req *csi.CreateVolumeRequest) (volumeRecord, error) {
	params, err := c.parameters(ctx, req.Parameters)
	if err != nil {
		return volumeRecord{}, err
	}
	from := source{
		Snapshot: req.VolumeContentSource.GetSnapshot().GetSnapshotId(),
		Volume:   req.VolumeContentSource.GetVolume().GetVolumeId(),
	}
	v, found, err := volumes.get(ctx, c.Admin, id)
	if err != nil {
		return v, unfinished(err)
	}
	if found {
		from.At = v.Source.At
		r := req.CapacityRange
		sameClass := v.Parameters == params || v.Class == classID(req.Parameters) // the defaults may have changed
		sizeFits := v.Size >= r.GetRequiredBytes() && v.Size <= cmp.Or(r.GetLimitBytes(), v.Size)
		if !sameClass || v.Source != from || !sizeFits {
			return v, status.Errorf(codes.AlreadyExists, "%s exists with another size, another source or other parameters", id)
		}
		return v, nil
	}
	// The other uses of a class do not check this: it would leave out a default, or report no capacity instead of the cause.
	if err := params.checkSpareCopy(); err != nil {
		return v, err
	}
	if _, err := c.status(ctx, id); admin.CodeOf(err) != admin.CodeNotFound {
		return v, cmp.Or(err, status.Errorf(codes.AlreadyExists, "there is a resource %s that the driver has not made", id))
	}
	if err := c.checkVoters(ctx, params); err != nil {
		return v, err
	}
	if from.At, err = c.pointInTime(ctx, req); err != nil {
		return v, err
	}
	least, err := c.sourceSize(ctx, from)
	if err != nil {
		return v, err
	}
	for _, capability := range req.VolumeCapabilities {
		least = max(least, minSizes[fsType(capability)])
	}
	v = volumeRecord{Parameters: params, Class: classID(req.Parameters), Source: from}
	if v.Size, err = sizeIn(req.CapacityRange, least); err != nil {
		return v, err
	}
	return v, volumes.put(ctx, c.Admin, id, v)
}

// checkVoters refuses automatic failover in a cluster without voters.
func (c *controller) checkVoters(ctx context.Context, p parameters) error {
	if !p.AutoFailover {
		return nil
	}
	if node, err := c.Admin.NodeStatus(ctx); err != nil || node.HasVoters {
		return err
	}
	return refused("autoFailover needs three or five nodes as voters. In a marsd pod, run marsadm set-voters NODE NODE NODE")
}

// claimOf returns the claim of a request. It is empty if the request names none.
func (c *controller) claimOf(ctx context.Context, req *csi.CreateVolumeRequest) (kube.Claim, error) {
	name := req.Parameters[sidecarPrefix+"pvc/name"]
	if name == "" {
		return kube.Claim{}, nil
	}
	return c.Platform.Claim(ctx, req.Parameters[sidecarPrefix+"pvc/namespace"], name)
}

// pointInTime returns the point in time of its source that the claim of a request asks for; "" for none.
func (c *controller) pointInTime(ctx context.Context, req *csi.CreateVolumeRequest) (string, error) {
	claim, err := c.claimOf(ctx, req)
	at := claim.Metadata.Annotations[PointInTimeKey]
	switch {
	case at != "" && req.VolumeContentSource.GetVolume() == nil:
		return "", invalid("the annotation %s needs another claim as the dataSource", PointInTimeKey)
	case len(at) > maxPointInTime:
		return "", invalid("the annotation %s has more than %d bytes", PointInTimeKey, maxPointInTime)
	}
	return at, err
}

// maxPointInTime keeps the records with a point in time within the size limit of an annotation.
const maxPointInTime = 100

func (c *controller) sourceSize(ctx context.Context, from source) (int64, error) {
	switch {
	case from.Snapshot != "":
		r, err := c.snapshot(ctx, from.Snapshot)
		return r.Size, err
	case from.Volume != "":
		st, err := c.status(ctx, from.Volume)
		return st.Size, err
	}
	return 0, nil
}

// create takes the steps that make a volume ready. Each of them can be repeated.
func (c *controller) create(ctx context.Context, id string, v volumeRecord, req *csi.CreateVolumeRequest) (err error) {
	if dead := c.deadNodes(ctx, id); len(dead) > 0 { // the next call starts over
		return status.Errorf(codes.Unavailable, "%s has died during the creation of %s", dead[0], id)
	}
	var content result
	switch from := v.Source; {
	case from.Snapshot != "":
		content, err = c.snapshot(ctx, from.Snapshot)
	case from.Volume != "":
		content, err = c.takeSnapshot(ctx, sourceTask+id, task{Volume: from.Volume, At: from.At, For: id})
	}
	if err != nil {
		return err
	}
	if err := c.provision(ctx, id, v, content.Task, req); err != nil {
		return err
	}
	if content.Done {
		if err := c.fill(ctx, id, v.Parameters.Copies, content.Task); err != nil {
			return err
		}
	}
	if err := c.configure(ctx, id, v.Parameters); err != nil {
		return err
	}
	if _, err := c.Admin.ApplyDefaults(ctx, id, decidedByClass(req.Parameters, v.Parameters), admin.Options{}); err != nil {
		return err
	}
	v.Ready = true
	return volumes.put(ctx, c.Admin, id, v)
}

// fill copies the snapshot of a task to a new volume. A partial copy is no version of its source, so the copy runs in
// synchronous mode, in which its last FLUSH waits for all replicas.
func (c *controller) fill(ctx context.Context, id string, copies int, t task) error {
	onHolder := admin.Options{Host: t.Host}
	if _, err := c.Admin.SetSyncMode(ctx, id, admin.SyncModeOptions{Options: onHolder, Members: copies - 1}); err != nil {
		return err
	}
	t.Action, t.For = copySnapshot, id
	if _, err := c.perform(ctx, copyTask+id, t); err != nil {
		return err
	}
	if _, err := c.Admin.SetSyncMode(ctx, id, admin.SyncModeOptions{Options: onHolder}); err != nil {
		return err
	}
	format, formatted, err := formats.get(ctx, c.Admin, t.Volume)
	if !formatted || format == formatting {
		return err
	}
	return formats.put(ctx, c.Admin, id, format)
}

// configure sets the sync mode, set-follow, automatic failover and the retention. Each member keeps a recovery window,
// because the primary role moves.
func (c *controller) configure(ctx context.Context, id string, p parameters) error {
	placement, err := c.Admin.Placement(ctx, id)
	if err == nil && (p.Access != local || p.AutoFailover) {
		_, err = c.Admin.SetFollow(ctx, id, true, admin.Options{})
	}
	if err == nil && p.SyncMode.Members > 0 {
		_, err = c.Admin.SetSyncMode(ctx, id, admin.SyncModeOptions{
			Options: admin.Options{Host: placement.Nodes[0]}, Members: p.SyncMode.Members, Patience: p.SyncMode.Patience,
		})
	}
	if err == nil && p.AutoFailover {
		_, err = c.Admin.SetAutoFailover(ctx, id, admin.AutoFailoverOptions{
			Switch: "on", MaxLoss: unlessZero(p.failoverLoss()), After: unlessZero(p.FailoverAfter), MinCopies: unlessZero(p.MinCopies),
			DropAfter: unlessZero(p.DropAfter),
		})
	}
	for _, host := range placement.Nodes {
		if err == nil && p.Retention.Keep > 0 {
			t := task{Action: setRetention, Host: host, Volume: id, For: id, Retention: p.Retention}
			_, err = c.perform(ctx, retentionTask+id+"."+host, t)
		}
	}
	return err
}

func unlessZero[T int | time.Duration](v T) *T {
	if v == 0 {
		return nil
	}
	return &v
}
