package cli

import (
	"cmp"
	"context"
	"path/filepath"
	"strings"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

var optFromResource = textOption(option{name: "from-resource", value: "OTHER", strict: true, complete: resourceNames(&verb{}),
	help: "turn this resource into the volume, without copying"})

func volumeVerbs() []verb {
	return []verb{{
		name: "add-volume", args: "RES NAME DISK [SIZE]",
		help: "add a disk that shares the write order and the primary role of a resource",
		about: "Run it first on the primary: the data on DISK is preserved, and the device RES.NAME appears while RES is " +
			"in use. Then run it on each other member: its DISK loses its content, as in join-resource, and only the " +
			"new volume is copied. DISK and SIZE are as in create-resource. While a member " +
			"is unreachable, the command needs --force. With --size instead of DISK, one " +
			"command on any node adds a volume of zeroes to all replicas in pools. With --from-resource=OTHER instead " +
			"of DISK, the resource OTHER becomes the volume without a copy, and is deleted. Both must have the same " +
			"members and primary, and be closed and consistent. After an interruption, repeat the command.",
		example:  "marsadm add-volume db wal /dev/vg/wal",
		options:  uses(optSize, optFromResource, watchCopy),
		complete: byPlace(volumeNames, files, nil),
		res:      oneRes, min: 1, max: 3, single: true, mounted: true, placed: true, each: addVolume,
	}, {
		name: "remove-volume", args: "RES NAME",
		help: "remove a volume from a resource; disks outside of pools stay as they are",
		about: "Run it on the primary. Refused while the device RES.NAME is in use, and during a scrub, a rollback " +
			"or a resize. A secondary closes its disk when it has replayed all writes to the volume. The first " +
			"volume cannot be removed. With replicas in pools it runs on any node, and the pool disks of the volume " +
			"are deleted.",
		example:  "umount /dev/mars/db.wal && marsadm remove-volume db wal",
		complete: volumeNames,
		res:      oneRes, min: 1, max: 1, single: true, placed: true, each: removeVolume,
	}}
}

// parseVolumeDisk reads the DISK of a further volume, which is a path or the size of a file.
func parseVolumeDisk(res, name, word string) (rules.Disk, error) {
	disk, err := parseDiskArgs(res, []string{word})
	if disk.FileSize > 0 {
		disk.Path = ""
	}
	disk.Volume = name
	return disk, cmp.Or(err, rules.CheckVolumeName(name))
}

// cutVolumeWord splits a word NAME=DISK. A path is no such word, even if it contains that sign.
func cutVolumeWord(word string) (name, disk string, ok bool) {
	if filepath.IsAbs(word) {
		return "", "", false
	}
	return strings.Cut(word, "=")
}

// cutVolumeDisks separates the words NAME=DISK from the other words.
func cutVolumeDisks(res string, words []string) (rest []string, disks []rules.Disk, err error) {
	for _, word := range words {
		name, disk, ok := cutVolumeWord(word)
		if !ok {
			rest = append(rest, word)
			continue
		}
		v, err := parseVolumeDisk(res, name, disk)
		if err != nil {
			return nil, nil, err
		}
		disks = append(disks, v)
	}
	return rest, disks, nil
}

func addVolume(ctx context.Context, j *job) error {
	name, other := j.args[0], optFromResource.of(j)
	hasDisk := len(j.args) > 1
	switch {
	case optFromResource.given(j) && other == "":
		return refusal.Usage("add-volume: --from-resource is empty")
	case optSize.given(j) && hasDisk:
		return refusal.Usage("add-volume: give either a disk or --size")
	case other != "" && (hasDisk || optSize.given(j)):
		return refusal.Usage("add-volume: give either a disk or a resource")
	case optSize.given(j):
		size, err := parseWantedSize(optSize.of(j))
		if err != nil {
			return err
		}
		return ops.AddPoolVolume(ctx, j.Session, ops.NewVolume{Name: name, Size: size})
	case other == "" && !hasDisk:
		return refusal.Usage("add-volume needs a disk, --size or --from-resource")
	}
	if proceed, err := j.Admit(rules.Access{}); !proceed { // outside of pools, only a member can add a volume
		return err
	}
	if other != "" {
		return ops.AbsorbResource(ctx, j.Session, name, symlinktree.Resource(other))
	}
	return j.addVolumeOnDisk(ctx, name, j.args[1:])
}

// addVolumeOnDisk adds a volume with the words DISK [SIZE].
func (j *job) addVolumeOnDisk(ctx context.Context, name string, words []string) error {
	disk, err := parseVolumeDisk(string(j.Res), name, words[0])
	if err != nil {
		return err
	}
	if len(words) > 1 {
		if disk.Size, err = parseWantedSize(words[1]); err != nil {
			return err
		}
	}
	if err := disk.Check(); err != nil {
		return err
	}
	return ops.AddVolume(ctx, j.Session, disk)
}

func removeVolume(ctx context.Context, j *job) error {
	return ops.RemovePoolVolume(ctx, j.Session, j.args[0])
}

// cutVolume takes the name of a volume from the word RES.NAME of a verb that accepts one, and returns RES.
func (s *session) cutVolume(v *verb, word string) (string, error) {
	res, name, found := volume.SplitDeviceName(word)
	if !found || !v.ofVolume {
		return word, nil
	}
	if res == "all" || strings.Contains(word, ",") {
		return "", refusal.Usage("%s works on one volume at a time", s.Command)
	}
	s.volume = name
	return res, rules.CheckVolumeName(name)
}

// volumes returns the names of the further volumes of a resource, each between two texts.
func (c *completer) volumes(res, before, after string) (words []string) {
	s, ok := c.tree()
	if !ok || symlinktree.ValidName(res) != nil {
		return nil
	}
	for _, name := range rules.VolumeNames(schema.Layout.Of(symlinktree.Resource(res)).Get(s.Tree).Volumes()) {
		words = append(words, before+name+after)
	}
	return words
}

// volumes writes the table of the volumes of resources that have several.
func (p *page) volumes(list []status.ResourceSummary) {
	t := table{page: p, head: []string{"VOLUME", ">SIZE", "HOST", "DISK", "STATE"}, optional: []int{3, 1}}
	for _, r := range list {
		for i, v := range r.Volumes {
			first := []cell{{v.DeviceName, ""}, {size(v.SizeBytes), ""}}
			if i > 0 && r.Volumes[i-1].Name == v.Name {
				first = make([]cell, 2)
			}
			t.add(append(first, cell{v.Host, ""}, cell{cmp.Or(v.Disk, "-"), ""}, cell{v.StateText(), volumeColours[v.State]})...)
		}
	}
	if len(t.rows) > 0 {
		p.b.WriteString("\n")
		t.write()
	}
}

var volumeColours = map[string]string{
	status.VolumeConsistent: green, status.VolumeCopying: cyan, status.VolumeWaiting: yellow, status.VolumeNoDisk: yellow,
	status.VolumeUnusableDisk: red, status.VolumeDiffers: red,
}
