package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"mars/cluster/internal/state/message"
	"mars/cluster/internal/volumes/growth"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/snapshot"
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
func (w *worker) openVolumeDisks(s *symlinktree.Snapshot, volumes []volume.Volume, needed int64) (volumeDisks, error) {
	disks := volumeDisks{make(map[string]*device.Disk), make(map[string]string)}
	for _, v := range volumes {
		path := growth.Disk(s, w.Res, w.Node, v).Path
		if path == "" && v.Start >= needed {
			continue
		}
		switch disk, err := w.openVolumeDisk(v, path); {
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

func (w *worker) openVolumeDisk(v volume.Volume, path string) (*device.Disk, error) {
	if path == "" {
		return nil, fmt.Errorf("the link %s names no disk for it", schema.VolumeDisk.Of(w.Res, w.Node, v.Name).Path)
	}
	disk, err := device.OpenDisk(w.FS, path)
	if err != nil {
		return nil, err
	}
	if disk.Size() < v.Size {
		return nil, errors.Join(fmt.Errorf("disk %s has %d bytes, the volume has %d: %w",
			path, disk.Size(), v.Size, device.ErrTooSmall), disk.Close())
	}
	if w.n.cfg.discardZeroes(path) {
		disk.TrustDiscard()
	}
	return disk, nil
}

// openVolumes adds the disks of the further volumes to the first one. It needs those that have content.
func (w *worker) openVolumes(s *symlinktree.Snapshot, first *device.Disk, l volume.Layout) (problems map[string]string, err error) {
	disks, err := w.openVolumeDisks(s, l.Volumes()[1:], schema.SyncStatus.Of(w.Res, w.Node).Get(s))
	if err != nil {
		return nil, err
	}
	if err := device.SetVolumes(first, l, disks.open); err != nil {
		return nil, errors.Join(err, disks.close())
	}
	return disks.problems, nil
}

// endOtherLayout ends the snapshots before the disks are opened with a layout in which addresses have another meaning.
func (w *worker) endOtherLayout(s *symlinktree.Snapshot, l volume.Layout) error {
	if was := schema.ReplicaLayout.Of(w.Res, w.Node).Get(s); was.Reads(l) {
		return nil
	}
	return w.snapshots.EndAll(snapshot.ByOtherDisk, "the resource has other volumes than this replica had")
}

// noteVolumeProblems stores the result of opening disks. The next attempt follows after a pause.
func (w *worker) noteVolumeProblems(problems map[string]string) {
	if w.disk.problems = problems; len(problems) == 0 {
		w.volumeRetry.OK()
	} else {
		w.volumeRetry.Fail("a disk cannot be opened", w.Wake)
	}
}

// sizeOfDisks reads the sizes of all disks again, and returns their sum.
func sizeOfDisks(eng *device.Engine) (sum int64) {
	if first := eng.DiskSize(); device.LayoutOf(eng).IsPlain() {
		return first
	}
	for size := range maps.Values(device.DiskSizes(eng)) {
		sum += size
	}
	return sum
}

// publishVolumes writes a status link for each further volume, and deletes the links of removed ones.
func (w *worker) publishVolumes(s *symlinktree.Snapshot, msgs message.Set) {
	if !growth.HasVolumes(s, w.Res, w.Node) {
		return
	}
	var sizes map[string]int64
	if eng := w.Engine(); eng != nil {
		sizes = device.DiskSizes(eng)
	}
	volumes := growth.Layout(w.Links(), w.Res, w.Node).Volumes()
	for _, v := range volumes[min(1, len(volumes)):] {
		state := schema.VolumeState{DiskSize: sizes[v.Name]}
		if state.DiskSize == 0 && sizes != nil && growth.Disk(s, w.Res, w.Node, v).Path != "" {
			state.Problem = w.disk.problems[v.Name]
		}
		if state.Problem != "" {
			msgs.Say(msgVolumeDisk, fmt.Sprintf("%s cannot copy the volume %s of %s: %s", w.Node, v.Name, w.Res, state.Problem))
		}
		w.device.Describe(v.Name, &state)
		w.Put(schema.Volume.Of(w.Res, w.Node, v.Name).To(state))
	}
	for at, e := range schema.Volume.In(s.List(schema.StatusDir.Of(w.Res, w.Node).Path)) {
		if !slices.ContainsFunc(volumes, func(v volume.Volume) bool { return v.Name == at.Key }) {
			if err := w.Tree.Delete(e.Path); err != nil {
				w.Log.Error("cannot delete link", keyPath, e.Path, keyErr, err)
			}
		}
	}
}
