package csi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"mars/cluster/admin"
)

// controller implements the CSI controller service, which creates, expands and deletes volumes and snapshots.
type controller struct {
	csi.UnimplementedControllerServer
	*Driver
}

func (*controller) ControllerGetCapabilities(
	context.Context, *csi.ControllerGetCapabilitiesRequest,
) (*csi.ControllerGetCapabilitiesResponse, error) {
	var list []*csi.ControllerServiceCapability
	for _, t := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		csi.ControllerServiceCapability_RPC_GET_CAPACITY,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT,
		csi.ControllerServiceCapability_RPC_CLONE_VOLUME,
	} {
		rpc := &csi.ControllerServiceCapability_RPC{Type: t}
		list = append(list, &csi.ControllerServiceCapability{Type: &csi.ControllerServiceCapability_Rpc{Rpc: rpc}})
	}
	return &csi.ControllerGetCapabilitiesResponse{Capabilities: list}, nil
}

// status returns the state of a volume, which need not have been made by the driver.
func (c *controller) status(ctx context.Context, volume string) (admin.Status, error) {
	st, err := c.Admin.Status(ctx, volume, admin.Options{})
	if admin.CodeOf(err) == admin.CodeInvalid {
		err = notFound("volume", volume)
	}
	return st, err
}

func (c *controller) ValidateVolumeCapabilities(
	ctx context.Context, req *csi.ValidateVolumeCapabilitiesRequest,
) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if req.VolumeId == "" || len(req.VolumeCapabilities) == 0 {
		return nil, required("volume ID or the capabilities", "")
	}
	if _, err := c.status(ctx, req.VolumeId); err != nil {
		return nil, err
	}
	if err := checkCapabilities(req.VolumeContext, req.VolumeCapabilities...); err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: statusOf(err).Message()}, nil
	}
	confirmed := &csi.ValidateVolumeCapabilitiesResponse_Confirmed{VolumeCapabilities: req.VolumeCapabilities}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: confirmed}, nil
}

func (c *controller) ControllerExpandVolume(
	ctx context.Context, req *csi.ControllerExpandVolumeRequest,
) (*csi.ControllerExpandVolumeResponse, error) {
	if req.VolumeId == "" || req.CapacityRange.GetRequiredBytes() == 0 {
		return nil, required("volume ID or the size", "")
	}
	unlock, err := c.lock(req.VolumeId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	st, err := c.status(ctx, req.VolumeId)
	if err != nil {
		return nil, err
	}
	size, err := sizeIn(req.CapacityRange, st.Size)
	if err == nil && size > st.Size {
		_, err = c.Admin.Resize(ctx, req.VolumeId, admin.ResizeOptions{Size: size})
	}
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: size, NodeExpansionRequired: true}, err
}

func (c *controller) DeleteVolume(ctx context.Context, req *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	id := req.VolumeId
	if err := required("volume ID", id); err != nil {
		return nil, err
	}
	unlock, err := c.lock(id)
	if err != nil {
		return nil, err
	}
	defer unlock()
	_, found, err := volumes.find(ctx, c.Admin, id)
	if err != nil {
		return nil, err
	}
	if !found {
		if _, err := c.status(ctx, id); statusOf(err).Code() != codes.NotFound {
			return nil, cmp.Or(err, refused("the driver has not made the resource %s, and does not delete it", id))
		}
		return &csi.DeleteVolumeResponse{}, nil
	}
	if err := c.checkNoSnapshots(ctx, id); err != nil {
		return nil, err
	}
	if err := c.checkUnused(ctx, id); err != nil { // it closes the device on dead nodes
		return nil, err
	}
	return &csi.DeleteVolumeResponse{}, c.remove(ctx, id)
}

// checkNoSnapshots refuses a volume with snapshots, because they read from its disks.
func (c *controller) checkNoSnapshots(ctx context.Context, volume string) error {
	all, err := tasks.listFunc(ctx, c.Admin, func(name string) bool {
		return strings.HasPrefix(name, hashedPrefix) || strings.HasPrefix(name, sourceTask)
	})
	if err != nil {
		return err
	}
	maps.DeleteFunc(all, func(_ string, t task) bool { return t.Action != keepSnapshot || t.Volume != volume })
	if len(all) > 0 {
		return refused("%s cannot be deleted until its snapshots are deleted: %s", volume, strings.Join(slices.Sorted(maps.Keys(all)), ", "))
	}
	return nil
}

// checkUnused refuses a volume that a node has attached, or that its primary has staged. Any other stage belongs to a
// node that has lost the volume in a failover.
func (c *controller) checkUnused(ctx context.Context, volume string) error {
	st, err := c.status(ctx, volume)
	if err != nil {
		return ignoreMissing(err)
	}
	if len(st.Openings) > 0 {
		var silent []string
		if st, silent, err = c.currentStatus(ctx, volume); err != nil {
			return err
		}
		users, err := c.closeDead(ctx, st, disklessClients(st), silent)
		if err != nil {
			return err
		}
		if len(users) > 0 {
			return refused("%s is in use on %s", volume, nodeNames(users))
		}
	}
	key := stageKey(volume, st.Primary)
	if _, staged, err := stages.get(ctx, c.Admin, key); !staged {
		return err
	}
	if _, err := c.Admin.WaitCluster(ctx, admin.WaitClusterOptions{Resources: []string{volume}}); err != nil {
		return err
	}
	if _, staged, err := stages.get(ctx, c.Admin, key); !staged {
		return err
	}
	if slices.Contains(c.deadNodes(ctx, volume), st.Primary) {
		return nil
	}
	return refused("%s is in use on %s", volume, st.Primary)
}

// deadNodes returns the nodes with a pool disk of a volume that are unreachable and known to be out of service.
func (c *controller) deadNodes(ctx context.Context, volume string) []string {
	placement, _ := c.Admin.Placement(ctx, volume)
	marked := slices.DeleteFunc(placement.Nodes, func(host string) bool { return !c.outOfService(ctx, host) })
	if len(marked) == 0 {
		return nil
	}
	silent, _ := c.Admin.WaitCluster(ctx, admin.WaitClusterOptions{})
	return slices.DeleteFunc(marked, func(host string) bool { return !slices.Contains(silent, host) })
}

// deleteResource deletes the resource of a volume, also if its primary is dead. Other members have to leave first.
func (c *controller) deleteResource(ctx context.Context, volume string) error {
	_, err := c.Admin.DeleteResource(ctx, volume, admin.DeleteOptions{Yes: true}) // the caller has ordered this loss
	if ignoreMissing(err) == nil {
		return nil
	}
	st, _ := c.status(ctx, volume)
	placement, _ := c.Admin.Placement(ctx, volume)
	foreign := slices.ContainsFunc(st.Members, func(host string) bool { return !slices.Contains(placement.Nodes, host) })
	if !foreign && slices.Contains(c.deadNodes(ctx, volume), st.Primary) {
		o := admin.DeleteOptions{Force: true, EvenIfOpen: true}
		_, err = c.Admin.DeleteResource(ctx, volume, o)
	}
	return err
}

// remove deletes a volume with all its records. Its own record is the last one, so that a repeated call finds it.
func (c *controller) remove(ctx context.Context, volume string) error {
	if err := c.withdrawCreation(ctx, volume); err != nil {
		return err
	}
	if err := c.deleteResource(ctx, volume); err != nil {
		return err
	}
	// Nodes that are down cannot delete their records.
	errs := []error{
		formats.delete(ctx, c.Admin, volume),
		tasks.deleteAll(ctx, c.Admin, nodeTask+volume+"."),
		results.deleteAll(ctx, c.Admin, volume+"."),
		targets.deleteAll(ctx, c.Admin, volume+"."),
		restages.deleteAll(ctx, c.Admin, volume+"."),
		stages.deleteAll(ctx, c.Admin, volume+"."),
	}
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	return volumes.delete(ctx, c.Admin, volume)
}
