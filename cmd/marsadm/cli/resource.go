package cli

import (
	"context"
	"fmt"
	"path/filepath"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

func resourceVerbs() []verb {
	return []verb{{
		name: "create-resource", args: "RES DISK [DEVICE [SIZE]]", suggestFor: "create lvcreate",
		help: "create a resource from a disk, with this node as its primary",
		about: "The data on DISK is preserved. A size instead of DISK creates a sparse file below /mars, for tests. SIZE " +
			"defaults to the size of the disk, and must be a multiple of 4096 (suffixes k m g t for powers of 1000, K M " +
			"G T for 1024). DEVICE is the name of the device, by default RES. The command does not wait: see " +
			"wait-resource. With --size instead of DISK, --copies nodes create zeroed disks in their pools, and the " +
			"command waits for all replicas: marsadm create-resource r0 --size 20G --copies 2. --pool, --on and " +
			"--spread choose the pools, and the resource gets the defaults of apply. An image such as qcow2, a SIZE " +
			"that truncates a file system, or an unfinished restore needs consent (--yes).",
		example:     "marsadm create-resource r0 /dev/vg/r0 && marsadm wait-resource r0 is-device",
		options:     uses(optSize, placeOptions, optReplaceAfter),
		noWordsWith: uses(optSize, placeOptions, optReplaceAfter),
		complete:    byPlace(files, nil), offers: noResources,
		res: oneRes, min: 1, max: 3, single: true, newResource: true, mounted: true, each: createResource,
	}, {
		name: "join-resource", args: "RES DISK [DEVICE [SIZE]] [NAME=DISK...]",
		help: "add a disk of this node as a replica, and overwrite its content",
		about: "DISK must be at least as big as the resource, and loses its content. Each additional volume needs an " +
			"argument NAME=DISK. A disk with data needs consent (--yes), unless it is the former disk of this replica, " +
			"or was seeded from the primary. With --pool instead of disks, marsd creates the disks in that pool. The " +
			"initial sync starts at once and runs in the background, and --watch follows it to its end.",
		example:     "marsadm join-resource r0 /dev/vg/r0",
		options:     uses(optPool, watchCopy),
		noWordsWith: uses(optPool),
		complete:    byPlace(files, volumeDisksOr(nil)), offers: otherResources,
		res: oneRes, min: 1, max: -1, single: true, newResource: true, mounted: true, each: joinResource,
	}, setVerb(setting.Disk, setDisk, verb{
		help: "use another path for a disk of this node, with the same content",
		about: "Use it for a disk that was renamed, or copied as a whole while it was detached. NAME= selects an " +
			"additional volume. Nothing is copied. marsd closes the disk briefly, and compares it with what it has " +
			"recorded about the disk.",
		example:  "marsadm set-disk r0 /dev/vg2/r0",
		complete: volumeDisksOr(files),
		single:   true,
	}), {
		name: "leave-resource", args: "RES",
		help: "remove this node from a resource; its disk stays as it is",
		about: "Only for a secondary that is down; its logs are deleted, and its disk is not touched. It needs consent " +
			"(--yes) if snapshots would be lost, or recovery points, writes or intact blocks that no other member has. " +
			"--force leaves anyway and reports what is lost; with --host=NAME it removes a host that does not answer " +
			"any more.",
		example: "marsadm down r0 && marsadm leave-resource r0",
		res:     oneRes, ends: true, each: call(ops.LeaveResource),
	}, {
		name: "delete-resource", args: "RES", suggestFor: "delete lvremove",
		help: "delete a resource in pools, or what is left of one without members",
		about: "Deletes all replicas in pools with their disks and data, unless the device is open. It reports the data " +
			"loss first, and needs consent to it (--yes). Refused while a node stores the resource on a disk outside of " +
			"pools. --force deletes the resource even then, after the members have replayed their logs, and reports " +
			"what each of them loses. Given twice, --force deletes it even while a device is open.",
		example: "marsadm delete-resource r0",
		options: uses(optKeepContent.withHelp("refuse a resource in pools, whose disks would be deleted; other disks always stay")),
		res:     oneRes, anyResource: true, ends: true, deletes: true, each: deleteResource,
	}}
}

// createResource makes a resource of a disk, or with --size of new disks in pools.
func createResource(ctx context.Context, j *job) (err error) {
	if !optSize.given(j) {
		if o := uses(placeOptions, optReplaceAfter).firstGiven(j); o != nil {
			return refusal.Usage("create-resource: --%s needs --size", o.name)
		}
		return j.withDisk(ctx, ops.CreateWithDefaults)
	}
	o := pool.Request{Copies: optCopies.of(j), Pool: optPool.of(j), Spread: optSpread.of(j)}
	switch {
	case len(j.args) > 0:
		return refusal.Usage("create-resource: give either a disk or --size")
	case optCopies.given(j) && optCopies.of(j) < 1:
		return refusal.Usage("create-resource: --copies is 1 or more")
	case optOn.given(j):
		o.Nodes = input.List(optOn.of(j))
	}
	replaceAfter, err := j.timeout()
	if err != nil {
		return err
	}
	o.ReplaceAfter = ops.WholeSeconds(replaceAfter)
	if replaceAfter == 0 && optReplaceAfter.given(j) {
		o.ReplaceAfter = -1 // refuses the default
	}
	if o.Size, err = parseWantedSize(optSize.of(j)); err != nil {
		return err
	}
	return ops.ProvisionWithDefaults(ctx, j.Session, o, desired.Defaults(j.Tree))
}

// joinResource makes a disk a replica, or with --pool new disks in a pool.
func joinResource(ctx context.Context, j *job) error {
	switch {
	case !optPool.given(j):
		return j.withDisk(ctx, ops.JoinResource)
	case len(j.args) > 0:
		return refusal.Usage("join-resource: give either disks or --pool")
	}
	return ops.JoinInPool(ctx, j.Session, optPool.of(j))
}

func parseDiskArgs(res string, args []string) (rules.Disk, error) {
	a := rules.Disk{Path: args[0], Device: res}
	if !filepath.IsAbs(a.Path) {
		size, err := parseSize(a.Path)
		if err != nil || size == 0 {
			return a, refusal.Usage("disk %q is neither an absolute path nor a size", a.Path)
		}
		a.FileSize = size
	}
	if len(args) > 1 {
		a.Device = args[1]
		if _, err := parseSize(a.Device); err == nil && len(args) == 2 && a.Device != res {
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
	size, err := parseSize(word)
	if err != nil {
		return 0, refusal.Usage("%v", err)
	}
	if size == 0 {
		return 0, refusal.Usage("size 0 makes no sense")
	}
	return size, nil
}

// withDisk returns the function of a verb with the words DISK [DEVICE [SIZE]] [NAME=DISK...].
func (j *job) withDisk(ctx context.Context, op func(context.Context, *control.Session, rules.Disk) error) error {
	words, volumes, err := cutVolumeDisks(string(j.Res), j.args)
	switch {
	case err != nil:
		return err
	case len(words) == 0:
		return refusal.Usage("%s: the disk of the first volume is missing", j.Command)
	case len(words) > 3:
		return refusal.Usage("%s: surplus word %q", j.Command, words[3])
	}
	disk, err := parseDiskArgs(string(j.Res), words)
	if err != nil {
		return err
	}
	if disk.FileSize > 0 {
		disk.Path = ""
	}
	disk.Further = volumes
	if err := disk.Check(); err != nil {
		return err
	}
	return op(ctx, j.Session, disk)
}

func setDisk(ctx context.Context, j *job, disk setting.Pair[string]) error {
	if err := rules.CheckVolumeName(disk.Name); err != nil && disk.Value != j.args[0] {
		return err
	}
	a, err := parseDiskArgs(string(j.Res), []string{disk.Value})
	if err != nil {
		return err
	}
	a.Volume = disk.Name
	return ops.SetDisk(ctx, j.Session, a)
}

func deleteResource(ctx context.Context, j *job) error {
	if optKeepContent.of(j) && schema.Placed.Of(j.Res).Exists(j.Tree) {
		return &refusal.UsageError{
			Reason: "delete-resource cannot keep the content of disks in pools",
			Hint:   "make a backup, and leave --keep-content out",
		}
	}
	return ops.DeletePooledResource(ctx, j.Session, j.opt.force > 1)
}

func guestVerbs() []verb {
	return []verb{{
		name: "activate-guest", args: "RES",
		help:    "follow the state of a resource without storing a copy",
		about:   "The node gets the changes of the resource as fast as its members, without a disk.",
		example: "marsadm activate-guest r0",
		offers:  otherResources,
		res:     oneRes, newResource: true, each: call(ops.ActivateGuest),
	}, {
		name: "deactivate-guest", args: "RES",
		help:    "stop following the resource",
		about:   "Refused for members.",
		example: "marsadm deactivate-guest r0",
		res:     oneRes, anyResource: true, ends: true, each: call(ops.DeactivateGuest),
	}}
}
