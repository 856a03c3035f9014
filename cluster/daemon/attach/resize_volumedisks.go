package attach

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// msgVolumeDisk is published while the disk of a volume cannot be opened.
const msgVolumeDisk = "wrn-volume-disk"

// volumeDisks are disks of further volumes that have just been opened.
type volumeDisks struct {
	open     map[string]*device.Disk
	problems map[string]string // why others could not be opened
}

func (d volumeDisks) close() (err error) {
	for _, disk := range d.open {
		err = errors.Join(err, disk.Close())
	}
	return err
}

// openVolumeDisks opens the disks of further volumes. It fails if a volume that begins before the address needed has no
// disk that can be used. Later volumes may do without.
func openVolumeDisks(r *replica.Replica, s *symlinktree.Snapshot, volumes []volume.Volume, needed int64) (volumeDisks, error) {
	disks := volumeDisks{make(map[string]*device.Disk), make(map[string]string)}
	for _, v := range volumes {
		path := diskstate.VolumeDisk(s, r.Res, r.Node, v).Path
		if path == "" && v.Start >= needed {
			continue
		}
		switch disk, err := openVolumeDisk(r, v, path); {
		case err == nil:
			disks.open[v.Name] = disk
		case v.Start < needed:
			return disks, errors.Join(fmt.Errorf("volume %s: %w", v.Name, err), disks.close())
		default:
			disks.problems[v.Name] = err.Error()
		}
	}
	return disks, nil
}

func openVolumeDisk(r *replica.Replica, v volume.Volume, path string) (*device.Disk, error) {
	if path == "" {
		return nil, fmt.Errorf("the link %s names no disk for it", schema.VolumeDisk.Of(r.Res, r.Node, v.Name).Path)
	}
	disk, err := r.OpenDisk(path)
	if err != nil {
		return nil, err
	}
	if disk.Size() < v.Size {
		return nil, errors.Join(fmt.Errorf("disk %s has %d bytes, the volume has %d: %w",
			path, disk.Size(), v.Size, device.ErrTooSmall), disk.Close())
	}
	if r.DiscardZeroes(path) {
		disk.TrustDiscard()
	}
	return disk, nil
}

// OpenVolumes adds the disks of the further volumes to the first one. It needs those that have content.
func OpenVolumes(r *replica.Replica, s *symlinktree.Snapshot, first *device.Disk, l volume.Layout) (problems map[string]string, err error) {
	return openVolumes(r, s, first, l, schema.SyncStatus.Of(r.Res, r.Node).Get(s))
}

// openAllVolumes adds the disks of the further volumes to the first one, and fails unless each volume has its disk.
func openAllVolumes(r *replica.Replica, s *symlinktree.Snapshot, first *device.Disk, l volume.Layout) error {
	_, err := openVolumes(r, s, first, l, l.Size())
	return err
}

func openVolumes(r *replica.Replica, s *symlinktree.Snapshot, first *device.Disk, l volume.Layout, needed int64) (map[string]string, error) {
	disks, err := openVolumeDisks(r, s, l.Volumes()[1:], needed)
	if err != nil {
		return nil, err
	}
	if err := device.SetVolumes(first, l, disks.open); err != nil {
		return nil, errors.Join(err, disks.close())
	}
	return disks.problems, nil
}

// NoteProblems stores the result of opening disks. The next attempt follows after a pause.
func (rs *Resizer) NoteProblems(problems map[string]string) {
	rs.problems = problems
	if len(problems) == 0 {
		rs.DiskRetry.OK()
	} else {
		rs.DiskRetry.Fail("a disk cannot be opened", rs.Wake)
	}
}

// sizeOfDisks reads the sizes of all disks again, and returns their sum.
func sizeOfDisks(eng *device.Engine) (sum int64) {
	if first := eng.DiskSize(); eng.Layout().IsPlain() {
		return first
	}
	for size := range maps.Values(eng.DiskSizes()) {
		sum += size
	}
	return sum
}

// PublishVolumes writes a status link for each further volume, and deletes the links of removed ones.
func (rs *Resizer) PublishVolumes(s *symlinktree.Snapshot, msgs message.Set) {
	if !diskstate.HasVolumes(s, rs.Res, rs.Node) {
		return
	}
	var sizes map[string]int64
	if eng := rs.Engine(); eng != nil {
		sizes = eng.DiskSizes()
	}
	volumes := diskstate.Layout(rs.Links(), rs.Res, rs.Node).Volumes()
	for _, v := range volumes[min(1, len(volumes)):] {
		state := schema.VolumeState{DiskSize: sizes[v.Name]}
		if state.DiskSize == 0 && sizes != nil && diskstate.VolumeDisk(s, rs.Res, rs.Node, v).Path != "" {
			state.Problem = rs.problems[v.Name]
		}
		if state.Problem != "" {
			msgs.Say(msgVolumeDisk, fmt.Sprintf("%s cannot copy the volume %s of %s: %s", rs.Node, v.Name, rs.Res, state.Problem))
		}
		rs.Devices.Describe(v.Name, &state)
		rs.Put(schema.Volume.Of(rs.Res, rs.Node, v.Name).To(state))
	}
	for at, e := range schema.Volume.Row.In(s.List(schema.StatusDir.Of(rs.Res, rs.Node).Path)) {
		if !slices.ContainsFunc(volumes, func(v volume.Volume) bool { return v.Name == at.Key }) {
			rs.Delete(e.Path)
		}
	}
}

// PublishDiskSize publishes the size of the disk of a member. Volumes grow while they are open, and marsadm resize
// needs the size.
func (rs *Resizer) PublishDiskSize() {
	if !rs.Member() {
		return
	}
	if eng := rs.Engine(); eng != nil {
		rs.Put(schema.DiskSize.Of(rs.Res, rs.Node).To(eng.DiskSize()))
		rs.size.Store(sizeOfDisks(eng))
	}
}

// PublishNewDiskSize publishes the size of the disk if it has changed. It is called for all resources at each
// heartbeat, and an unchanged size costs one system call.
func (rs *Resizer) PublishNewDiskSize() {
	if eng := rs.Engine(); eng != nil && sizeOfDisks(eng) != rs.size.Load() {
		rs.PublishDiskSize()
		if !eng.Layout().IsPlain() {
			rs.Wake() // a round publishes the sizes of further volumes
		}
	}
}
