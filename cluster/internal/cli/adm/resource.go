package adm

import (
	"context"
	"fmt"
	"path/filepath"

	"mars/cluster/admin"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/replica/replicaops"
	"mars/internal/format/volume"
)

func resourceVerbs() []verb {
	return []verb{
		{name: "create-resource", args: "RES DISK [DEVICE [SIZE]]", help: "make a new resource of a disk; this node becomes its primary",
			res: oneRes, min: 1, max: 3, single: true, newResource: true, mounted: true, each: createResource},
		{name: "join-resource", args: "RES DISK [DEVICE [SIZE]] [NAME=DISK...]",
			help: "make a disk of this node a replica; its content is lost",
			res:  oneRes, min: 1, max: -1, single: true, newResource: true, mounted: true, watch: true, each: joinResource},
		{name: "set-disk", args: "RES [NAME=]DISK", help: "use another path for a disk of this node, with the same content",
			res: oneRes, min: 1, max: 1, single: true, each: setDisk},
		{name: "leave-resource", args: "RES", help: "end the membership of this node; its disk stays as it is",
			res: oneRes, ends: true, each: call((*admin.Client).LeaveResource)},
		{name: "delete-resource", args: "RES",
			help: "delete a resource in pools, or what is left of one without members", res: oneRes,
			anyResource: true, ends: true, deletes: true, each: deleteResource},
	}
}

func parseDiskArgs(res string, args []string) (rules.Disk, error) {
	a := rules.Disk{Path: args[0], Device: res}
	if !filepath.IsAbs(a.Path) {
		size, err := ParseSize(a.Path)
		if err != nil || size == 0 {
			return a, refusal.Usage("disk %q is neither an absolute path nor a size", a.Path)
		}
		a.FileSize = size
	}
	if len(args) > 1 {
		a.Device = args[1]
		if _, err := ParseSize(a.Device); err == nil && len(args) == 2 && a.Device != res {
			return a, &refusal.UsageError{Reason: fmt.Sprintf("%q is a size, but the third word is the name of the device", a.Device),
				Hint: fmt.Sprintf("the size is the fourth word: %s %s %s %s", res, a.Path, res, a.Device)}
		}
	}
	if len(args) > 2 {
		var err error
		if a.Size, err = parseWantedSize(args[2]); err != nil {
			return a, err
		}
	}
	return a, a.Check()
}

// parseWantedSize reads the word SIZE of a new resource or volume.
func parseWantedSize(word string) (int64, error) {
	size, err := ParseSize(word)
	if err != nil {
		return 0, refusal.Usage("%v", err)
	}
	if size == 0 {
		return 0, refusal.Usage("size 0 makes no sense")
	}
	return size, nil
}

// withDisk returns the function of a verb with the words DISK [DEVICE [SIZE]] [NAME=DISK...].
func withDisk(op func(*admin.Client, context.Context, string, admin.DiskOptions) (admin.Result, error)) func(context.Context, *job) error {
	return func(ctx context.Context, j *job) error {
		words, volumes, err := cutVolumeDisks(string(j.Res), j.args)
		switch {
		case err != nil:
			return err
		case len(words) == 0:
			return refusal.Usage("%s: the disk of the first volume is missing", j.Command)
		case len(words) > 3:
			return refusal.Usage("%s: surplus word %q", j.Command, words[3])
		}
		a, err := parseDiskArgs(string(j.Res), words)
		if err != nil {
			return err
		}
		if a.FileSize > 0 {
			a.Path = ""
		}
		return errorOf(op(j.client(), ctx, string(j.Res), admin.DiskOptions{Options: j.options(), Disk: a.Path,
			FileSize: a.FileSize, Device: a.Device, Size: a.Size, Volumes: volumes}))
	}
}

func setDisk(ctx context.Context, j *job) error {
	name, disk, named := cutVolumeWord(j.args[0])
	if !named {
		name, disk = volume.First, j.args[0]
	} else if err := rules.CheckVolumeName(name); err != nil {
		return err
	}
	a, err := parseDiskArgs(string(j.Res), []string{disk})
	if err != nil {
		return err
	}
	a.Volume = name
	return replicaops.SetDisk(ctx, j.Session, a)
}

func deleteResource(ctx context.Context, j *job) error {
	if j.env.InTerminal && j.env.Terminal && j.env.OutTerminal && !j.opt.json {
		j.Consent = func(question string) bool { return j.ask(ctx, question) }
	}
	return errorOf(j.client().DeleteResource(ctx, string(j.Res), admin.DeleteOptions{Options: j.options(), EvenIfOpen: j.opt.force > 1}))
}

func guestVerbs() []verb {
	return []verb{
		{name: "activate-guest", args: "RES", help: "follow a resource closely without storing it", res: oneRes,
			newResource: true, each: expert(replicaops.ActivateGuest)},
		{name: "deactivate-guest", args: "RES", help: "stop following the resource", res: oneRes, anyResource: true,
			ends: true, each: expert(replicaops.DeactivateGuest)},
	}
}
