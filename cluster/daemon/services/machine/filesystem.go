package machine

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/internal/format/conf"
	"mars/internal/sys/logkey"
)

// unproven returns the volumes whose file system neither a mount nor Probe shows.
func (m *machine) unproven(t services.Target) (volumes []string) {
	for _, v := range t.Wish.Volumes {
		if v.Filesystem != "" && v.Path == "" && !m.proven[v.Name] {
			volumes = append(volumes, v.Name)
		}
	}
	return volumes
}

// Probe looks for a signature on each unproven volume. So a failed mkfs also shows after a boot, and on a successor.
func (m *machine) Probe(ctx context.Context, t services.Target) error {
	for _, name := range m.unproven(t) {
		found, err := signatures(ctx, t.Devices[name])
		if err != nil {
			return err
		}
		if found == "" {
			return fmt.Errorf("%w; if the volume is new, run mkfs yourself", m.noFilesystem(name, t.Devices[name]))
		}
		m.proven[name] = true
	}
	return nil
}

// signatures lists the types of content that a device shows. Unlike blkid, wipefs tells an empty device from an error.
func signatures(ctx context.Context, device string) (string, error) {
	out, err := runOnVolume(ctx, "wipefs", "--no-act", "--noheadings", "--output=TYPE", device)
	return strings.Join(strings.Fields(out), ", "), err
}

func volumeOf(t services.Target, name string) service.Volume {
	for _, v := range t.Wish.Volumes {
		if v.Name == name {
			return v
		}
	}
	return service.Volume{}
}

// growDue includes each volume after a start, because a former primary may have failed before it has grown that.
func (m *machine) growDue(t services.Target, mounts mountTable) (volumes []string) {
	for _, v := range t.Wish.Volumes {
		device := t.Devices[v.Name]
		if v.Filesystem != "" && mounts.writableOf(device).exists() && m.grown[v.Name] != sizeOf(device) {
			volumes = append(volumes, v.Name)
		}
	}
	return volumes
}

// grownSizes returns the value for plan.ServiceState.Grown. It includes a volume whose device is being replaced.
func (m *machine) grownSizes(t services.Target, mounts mountTable) map[string]int64 {
	sizes := map[string]int64{}
	for _, v := range t.Wish.Volumes {
		device, hasDevice := t.Devices[v.Name]
		canGrow := mounts.writableOf(device).exists() && sizeOf(device) > 0
		if v.Filesystem != "" && (canGrow || !hasDevice) {
			sizes[v.Name] = m.grown[v.Name]
		}
	}
	return sizes
}

// Grow enlarges a mounted file system to the size of its device.
func (m *machine) Grow(ctx context.Context, t services.Target, volume string) error {
	if err := asError(m.refusals(t.Wish)); err != nil {
		return err
	}
	mounts, err := m.readMounts()
	device := t.Devices[volume]
	mount := mounts.writableOf(device)
	if err != nil || !mount.exists() {
		return err
	}
	size, blocks := sizeOf(device), blocksOf(mount.Point)
	if volumeOf(t, volume).Filesystem == conf.XFS {
		_, err = runOnVolume(ctx, "xfs_growfs", "-d", mount.Point)
	} else {
		_, err = runOnVolume(ctx, "resize2fs", device)
	}
	if err != nil {
		return err
	}
	m.grown[volume] = size
	if blocksOf(mount.Point) > blocks {
		m.Log.Info("enlarged the file system at "+mount.Point, logkey.Because, "its volume has grown", logkey.Resource, string(m.res))
	}
	return nil
}

// blocksOf returns the size of a mounted file system in its blocks; 0 if that is unknown.
func blocksOf(point string) uint64 {
	var st unix.Statfs_t
	if unix.Statfs(point, &st) != nil {
		return 0
	}
	return st.Blocks
}

// sizeOf returns the size of a block device in bytes; 0 if that is unknown.
func sizeOf(device string) int64 {
	const sectorSize = 512 // sysfs uses this unit for any device
	number := deviceNumber(device)
	text, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/size", unix.Major(number), unix.Minor(number)))
	sectors, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return sectors * sectorSize
}
