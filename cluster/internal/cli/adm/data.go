package adm

import (
	"context"
	"math"
	"strings"

	"mars/cluster/admin"
	"mars/cluster/internal/command/ops/replicaops"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/command/rules/volumerules"
	"mars/cluster/internal/model/refusal"
	"mars/cluster/internal/model/setting"
)

var (
	optFull        = switchOption(option{name: "full", help: "compare everything, also what cannot differ"})
	optSkipLog     = switchOption(option{name: "skip-log", help: "on a replica that is far behind, compare only the blocks that have changed"})
	optKeepContent = switchOption(option{name: "keep-content",
		help: "the new part keeps what the disk of the primary has there, and the other members copy it"})
)

func dataVerbs() []verb {
	return []verb{{
		name: "invalidate", args: "RES", suggestFor: "resync resilver",
		help: "discard this replica and copy what differs",
		about: "For the loser of a split brain, or a replica that is broken. Refused on the primary. Prints what only this host has " +
			"and will be lost, and how much will be compared: after a split brain only what this host has written since, because " +
			"it replays the log of the primary; after an emergency or the loss of a log only what either side has written since; " +
			"else (or with --full) everything. Use --full after an exchange of the disk, or if another program has written to it. " +
			"Use --skip-log when marsadm why advises it. The copy goes on by itself; " +
			"--watch shows it until it is complete. Until then a replica that was consistent keeps that state and its snapshots, " +
			"as far as space allows: if the primary is lost, failover --force returns to it. " +
			"With all, it asks before it discards a sound replica; a script gets a warning.",
		example: "marsadm invalidate r0",
		options: uses(optFull, optSkipLog, watchCopy),
		res:     oneRes, each: invalidate,
	}, {
		name: "fake-sync", args: "RES",
		help: "declare the disk equal to the primary's without looking (only for fresh disks)",
		about: "A lie, unless the disks are equal: invalidate --full repairs it. For a file system that is made only after all " +
			"members have joined.",
		example: "marsadm fake-sync r0",
		res:     oneRes, each: expert(replicaops.FakeSync),
	}, setVerb(setting.Replay, setReplay, verb{
		help:    "let replay go on at the start of log NR (for experts)",
		about:   "For experts. The resource must be down. Going forward leaves logs out and needs --force: no member has such a disk.",
		example: "marsadm down r0 && marsadm set-replay r0 12 && marsadm up r0",
		hidden:  true,
	}), {
		name: "resize", args: "RES[.NAME] [[+]SIZE]", suggestFor: "grow extend expand lvextend lvresize resource-resize volume-resize",
		help: "enlarge a resource or a volume whose disks have grown",
		about: "On the primary, after the disks of all members have grown; without SIZE as much as the smallest holds. Never shrinks. " +
			"+SIZE adds to the present size, each time that the command runs. " +
			"RES.NAME enlarges a further volume, RES the first one; both are refused while a member lacks a volume. " +
			"Each member zeroes the new part of its disk, and its replica stays consistent. " +
			"With --keep-content the members copy the new part from the primary instead, and cannot take over meanwhile. " +
			"A device of attach-fuse keeps its size until it is detached and attached again. " +
			"With replicas in pools it runs on any node, and enlarges their disks to SIZE first.",
		example: "lvextend -L +10G /dev/vg/r0 && marsadm resize r0",
		options: uses(optKeepContent),
		res:     oneRes, ofVolume: true, placed: true, max: 1, each: resize,
	}}
}

func invalidate(ctx context.Context, j *job) error {
	if j.ofAll && !replicaops.ConfirmSound(j.Session) {
		j.Inform("the replica of %s on %s stays as it is", j.Res, j.Host)
		return nil
	}
	if optSkipLog.of(j) && !optFull.of(j) {
		return replicaops.SkipLog(ctx, j.Session)
	}
	return errorOf(j.client().Invalidate(ctx, string(j.Res), admin.InvalidateOptions{Options: j.options(), Full: optFull.of(j)}))
}

func setReplay(ctx context.Context, j *job, n int) error {
	return replicaops.SetReplay(ctx, j.Session, n)
}

func resize(ctx context.Context, j *job) (err error) {
	o := admin.ResizeOptions{Options: j.options(), Volume: j.volume, KeepContent: optKeepContent.of(j)}
	if len(j.args) > 0 {
		if o.Size, err = j.newSize(ctx, j.args[0]); err != nil {
			return err
		}
	}
	return errorOf(j.client().Resize(ctx, string(j.Res), o))
}

// newSize reads the word SIZE or +SIZE of resize.
func (j *job) newSize(ctx context.Context, word string) (int64, error) {
	word, relative := strings.CutPrefix(word, "+")
	size, err := ParseSize(word)
	switch {
	case err != nil:
		return 0, refusal.Usage("%v", err)
	case !relative:
		return size, nil
	case size == 0:
		return 0, refusal.Usage("+%s adds nothing", word)
	}
	j.AskRunning(ctx) // another node can just have changed the size
	v, err := volumerules.FindVolume(j.Tree, j.Res, j.volume)
	if size > math.MaxInt64-v.Size {
		return 0, refusal.Usage("+%s is too large", word)
	}
	if err == nil {
		err = rules.CheckSize(size)
	}
	return v.Size + size, err
}
