package machine

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/internal/format/conf"
	"mars/internal/format/input"
)

// This file adapts and checks the options of a mount, which depend on the type of its file system.

// projectQuota is the only option for which ext4 needs a feature that mkfs leaves out by default.
const projectQuota = "prjquota"

// formatOptions returns the arguments of mkfs that the mount options of a volume need.
func formatOptions(v service.Volume) string {
	if v.Filesystem == conf.Ext4 && slices.Contains(input.Words(v.Options), projectQuota) {
		return "-O project,quota -I 256" // smaller inodes have no room for the project
	}
	return ""
}

// mountOptions adds nouuid for XFS, which otherwise refuses a volume while a snapshot of it is mounted.
func (m *machine) mountOptions(v service.Volume) string {
	options := input.Words(conf.MountOptions(v.Options))
	isXFS := cmp.Or(v.Filesystem, m.types[v.Name]) == conf.XFS
	if isXFS && !slices.Contains(options, conf.NoUUID) {
		options = append(options, conf.NoUUID)
	}
	return strings.Join(options, ",")
}

// learnTypes adapts the mount units to the volumes that lack the key filesystem. Only a primary can read those.
func (m *machine) learnTypes(ctx context.Context, t services.Target) error {
	before := m.filesFor(t.Wish)
	for _, v := range mounted(t.Wish.Volumes) {
		if v.Filesystem == "" {
			m.types[v.Name], _ = signatures(ctx, t.Devices[v.Name]) // the mount shows each error that matters
		}
	}
	if after := m.filesFor(t.Wish); !slices.Equal(before, after) {
		return m.install(ctx, after)
	}
	return nil
}

// noteMountedTypes recovers what an earlier marsd has learnt.
func (m *machine) noteMountedTypes(v view) {
	for _, vol := range v.start.Mounts {
		if mount := v.mounts.at(vol.Path); mount.exists() {
			m.types[vol.Name] = mount.Type
		}
	}
}

// optionObstacles checks the options of a volume against its file system, as far as the keys or a mount show that.
func (v view) optionObstacles(ctx context.Context, vol service.Volume, device string) []service.Obstacle {
	number := deviceNumber(device)
	present := v.mounts.last(func(m mount) bool { return m.isOn(number) })
	if err := conf.CheckMountOptions(vol.Options, cmp.Or(vol.Filesystem, present.Type)); err != nil {
		return missing("%s%v", service.OptionsRefused, err)
	}
	getsQuota := slices.Contains(input.Words(vol.Options), projectQuota) && !strings.Contains(present.SuperOptions, projectQuota)
	if getsQuota && present.Type == conf.Ext4 && lacksFeature(ctx, device, "project") {
		return missing("%s%s needs the feature project of ext4", service.OptionsRefused, projectQuota)
	}
	return nil
}

// lacksFeature reports whether an ext4 is known to lack a feature.
func lacksFeature(ctx context.Context, device, feature string) bool {
	header, _ := runOnVolume(ctx, "dumpe2fs", "-h", device) // the superblock of a mounted one can fail its checksum
	for line := range strings.Lines(header) {
		field, features, _ := strings.Cut(line, ":")
		if field == "Filesystem features" {
			return !slices.Contains(strings.Fields(features), feature)
		}
	}
	return false
}
