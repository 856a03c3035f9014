package rules

import (
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/buildtag"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// The code in volume*.go checks and plans the changes of the volumes of a resource: adding, removing and enlarging
// them, and giving them disks. It does no I/O; package ops carries the plans out.

// This file has the rules by which the primary adds and removes volumes.

// checkKnowVolumes refuses unless marsd has run on each host. After a migration, the kernel module can still run there.
func checkKnowVolumes(t symlinktree.Reader, hosts ...string) error {
	older := slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return buildtag.HasVersion(t, h) })
	if len(older) > 0 {
		return refusal.New("start the present marsd there",
			"a program that knows no volumes has last run on %s", Words(older))
	}
	return nil
}

// checkSteady refuses in the states in which the replicas do not follow one log of host.
func checkSteady(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if s := awaitedSplit(t, r); s.Found {
		return refusal.New("resolve it first", "split brain of %s between %s and %s", r, s.Host1, s.Host2)
	}
	if schema.IsEmergency.Of(r, host).Get(t) || schema.HasEmergency.Of(r, host).Get(t) {
		return refusal.New("free space on "+host+" and wait until it is over", "%s is in emergency mode on %s", r, host)
	}
	if phase := schema.Rewinding.Of(r, host).Get(t).Phase; phase == schema.RewindStuck || phase == schema.RewindOpen {
		return refusal.New(fmt.Sprintf("marsadm why %s", r), "a rollback of %s has not finished", r)
	}
	return nil
}

// LayoutInput has what a change of the volumes depends on beside the tree.
type LayoutInput struct {
	Res    symlinktree.Resource
	Host   string
	Name   string   // of the volume
	Silent []string // the members that do not answer
	Force  bool
}

// CheckAddVolume refuses unless the host can add a volume now. The pools may have a request for its disks.
func CheckAddVolume(t symlinktree.Reader, in LayoutInput) error {
	return checkLayoutChange(t, in, exclusion.AddVolume)
}

// checkLayoutChange refuses unless the host can add or remove a volume now.
func checkLayoutChange(t symlinktree.Reader, in LayoutInput, change exclusion.Kind) error {
	ownDisks := func(op exclusion.Operation) bool { return op.Host == "" && op.Volume == in.Name }
	r, members := in.Res, status.Members(t, string(in.Res))
	if !Serves(t, r, in.Host) {
		return refusal.New("run it there first",
			"only the actual primary can add or remove the volume %s; designated primary: %s",
			in.Name, OrMissing(schema.Primary.Of(r).Get(t)))
	}
	if err := checkKnowVolumes(t, members...); err != nil {
		return err
	}
	if err := checkSteady(t, r, in.Host); err != nil {
		return err
	}
	if err := checkRunning(t, r, change, ownDisks); err != nil {
		return err
	}
	silent := slices.DeleteFunc(pool.AwaitedMembers(t, r), func(m string) bool { return !slices.Contains(in.Silent, m) })
	if len(silent) > 0 && !in.Force {
		return refusal.New("bring it back; or --force, if it has not become primary",
			"%s does not answer", Words(silent))
	}
	return nil
}

// NewLayout returns the layout with a new volume of size bytes, or refuses.
func NewLayout(t symlinktree.Reader, r symlinktree.Resource, name string, size int64) (volume.Layout, error) {
	now := schema.Layout.Of(r).Get(t)
	switch {
	case now == nil:
		return nil, refusal.New(fmt.Sprintf("marsadm why %s", r), "its size is not known")
	case size <= MinDisk:
		return nil, refusal.New("", "%d bytes are too few for a volume: more than %d are needed", size, MinDisk)
	case len(now.Volumes()) >= volume.Max:
		return nil, refusal.New("remove a volume, or create another resource",
			"it has %d volumes, and no resource can have more", volume.Max)
	}
	if err := checkDeviceName(r, name); err != nil {
		return nil, err
	}
	for _, v := range now.Volumes() {
		if volume.VariableName(v.Name) == volume.VariableName(name) {
			return nil, refusal.Exists.New("choose another name",
				"it has the volume %s, and scripts could not tell that from %s", v.Name, name)
		}
	}
	next := now.Grow(name, size)
	return next, CheckLayoutText(next)
}

// checkDeviceName refuses a new volume whose name is too long for the paths of its sockets.
func checkDeviceName(r symlinktree.Resource, name string) error {
	if device := volume.DeviceName(r, name); len(device) > symlinktree.MaxName {
		return refusal.New("choose a shorter name", "%s has more than %d characters", device, symlinktree.MaxName)
	}
	return nil
}

// CheckLayoutText refuses a layout that the link size cannot hold.
func CheckLayoutText(l volume.Layout) error {
	text := l.String()
	if _, err := volume.Parse(text); err != nil {
		return refusal.New("ask for less", "its volumes would be too large together")
	}
	if len(text) > volume.MaxText {
		return refusal.New("move volumes to another resource",
			"its volumes have been added and enlarged too often: their description would have more than %d bytes",
			volume.MaxText)
	}
	return nil
}

// PlanForgetDisks deletes the links of the other members that could apply to a new volume. An interrupted command can
// have left them, also on an unreachable member, and they would declare a disk equal that is not.
func PlanForgetDisks(t symlinktree.Reader, in LayoutInput) (batch []change.Op, err error) {
	start := schema.Size.Of(in.Res).Get(t)
	for _, m := range status.Members(t, string(in.Res)) {
		link, silent := schema.VolumeDisk.Of(in.Res, m, in.Name), slices.Contains(in.Silent, m)
		switch old, exists := link.Lookup(t); {
		case m == in.Host, exists && old.Start < start:
		case exists && silent:
			return nil, refusal.New("bring it back, or choose another name",
				"%s does not answer, and has the disk %s from an unfinished add-volume of %s", m, old.Path, in.Name)
		case exists, silent:
			batch = append(batch, change.Delete(link.Path))
		}
	}
	return batch, nil
}

// PlanEqualDisk declares that a disk of host has the content with which a new volume begins.
func PlanEqualDisk(t symlinktree.Reader, r symlinktree.Resource, host, name, path string) change.Op {
	return change.Set(schema.VolumeDisk.Of(r, host, name).To(schema.DiskOfVolume{Start: schema.Size.Of(r).Get(t), Equal: true, Path: path}))
}

// BlockSizeLink returns the link with the block size of a volume.
func BlockSizeLink(r symlinktree.Resource, name string) *schema.Link[int64] {
	if name == volume.First {
		return schema.BlockSize.Of(r)
	}
	return schema.VolumeBlockSize.Of(r, name)
}

// CheckRemoveVolume refuses to remove a volume that is being read or written. --force does not override this.
func CheckRemoveVolume(t symlinktree.Reader, in LayoutInput) error {
	if err := checkLayoutChange(t, in, exclusion.RemoveVolume); err != nil {
		return err
	}
	if err := CheckNoAttachment(t, in.Res); err != nil {
		return err
	}
	if service.MountLink(in.Res, in.Name).Exists(t) {
		return refusal.InUse.New(fmt.Sprintf("marsadm set-mount %s off", volume.DeviceName(in.Res, in.Name)), "its service mounts the volume %s", in.Name)
	}
	if state := schema.Volume.Of(in.Res, in.Host, in.Name).Get(t); state.OpenCount > 0 {
		users := ""
		if state.Users != "" {
			users = ": " + state.Users
		}
		return refusal.InUse.New("umount it, disconnect its clients", "device %s is in use on %s (open-count %d)%s",
			volume.DeviceName(in.Res, in.Name), in.Host, state.OpenCount, users)
	}
	return nil
}

// PlanForgetVolume deletes the links that are not needed after the removal of a volume. A secondary needs its link until
// its replay has reached the removal, so that one stays. It never applies to a later volume.
func PlanForgetVolume(t symlinktree.Reader, r symlinktree.Resource, host, name string) []change.Op {
	paths := append(service.VolumePaths(r, name), schema.VolumeDisk.Of(r, host, name).Path, schema.VolumeBlockSize.Of(r, name).Path)
	return DeleteAll(t, paths...)
}
