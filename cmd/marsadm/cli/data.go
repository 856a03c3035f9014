package cli

import (
	"context"
	"math"
	"strings"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
)

var (
	optFull = switchOption(option{name: "full",
		help: "full resync: compare the whole disk, including blocks that cannot differ"})
	optSkipLog     = switchOption(option{name: "skip-log", help: "on a replica that is far behind, compare only the blocks that have changed"})
	optKeepContent = switchOption(option{name: "keep-content",
		help: "keep the data that the primary's disk has in the new part, and copy it to the other members"})
)

func dataVerbs() []verb {
	return []verb{{
		name: "invalidate", args: "RES", suggestFor: "resync resilver",
		help: "discard this replica and resync it",
		about: "Use it for the losing side of a split brain, or for a broken replica. Refused on the primary. It needs " +
			"consent (--yes) to lose snapshots, or data that only this host has. It prints how much it will compare. " +
			"After a split brain, that is what this host has written since the fork, because it replays the primary's " +
			"log. After emergency mode or the loss of a log, it is what either side has written since. Otherwise it is " +
			"the whole disk. Use --full to compare the whole disk after you have replaced it, or if another program has " +
			"written to it. Use --skip-log when marsadm why advises it. The resync runs in the background, and --watch " +
			"follows it. Meanwhile a replica that was consistent keeps a pre-resync snapshot and its other snapshots, " +
			"so failover --force still works if the primary is lost. If they lack space, the resync pauses until you " +
			"make room or run resume-sync. With all, a healthy replica needs consent.",
		example: "marsadm invalidate r0",
		options: uses(optFull, optSkipLog, watchCopy),
		res:     oneRes, each: invalidate,
	}, {
		name: "fake-sync", args: "RES",
		help: "skip the initial sync: declare the disk equal to the primary's (only for fresh disks)",
		about: "Use it only if you create the file system after all members have joined. Nothing is compared, so the " +
			"replica is wrong unless the disks are equal. invalidate --full repairs it. If the replica has snapshots, " +
			"the command needs consent (--yes).",
		example: "marsadm fake-sync r0",
		res:     oneRes, each: call(ops.FakeSync),
	}, setVerb(setting.Replay, setReplay, verb{
		help: "continue replay at the start of log NR (for experts)",
		about: "For experts. The resource must be down. Moving forward skips logs and needs --force, because the " +
			"resulting disk matches that of no other member.",
		example: "marsadm down r0 && marsadm set-replay r0 12 && marsadm up r0",
		hidden:  true,
	}), {
		name: "resize", args: "RES[.NAME] [[+]SIZE]", suggestFor: "grow extend expand lvextend lvresize resource-resize volume-resize",
		help: "enlarge a resource or a volume whose disks have grown",
		about: "Run it on the primary, after the disks of all members have grown. Without SIZE the resource grows to the " +
			"size of the smallest disk. It never shrinks. +SIZE adds to the current size each time that the command " +
			"runs. RES.NAME enlarges an additional volume, and RES the first one; both are refused while a member lacks " +
			"a volume. Each member zeroes the new part of its disk, and its replica stays consistent. If a file system " +
			"claims that part, the command needs consent (--yes). With --keep-content the members copy the new part " +
			"from the primary instead, and cannot be promoted meanwhile. A device of attach-fuse keeps its size until " +
			"you detach and attach it again. With replicas in pools, the command runs on any node and first enlarges " +
			"their disks to SIZE.",
		example: "lvextend -L +10G /dev/vg/r0 && marsadm resize r0",
		options: uses(optKeepContent),
		res:     oneRes, ofVolume: true, placed: true, max: 1, each: resize,
	}}
}

func invalidate(ctx context.Context, j *job) error {
	if j.ofAll {
		err := ops.ConfirmHealthy(j.Session)
		if err != nil && j.Prompt != nil { // a person has chosen to skip this resource
			j.Inform("the replica of %s on %s stays as it is", j.Res, j.Host)
			return nil
		}
		if err != nil {
			return err
		}
	}
	if optSkipLog.of(j) && !optFull.of(j) {
		return ops.SkipLog(ctx, j.Session)
	}
	return ops.Invalidate(ctx, j.Session, optFull.of(j))
}

func setReplay(ctx context.Context, j *job, n int) error {
	return ops.SetReplay(ctx, j.Session, n)
}

func resize(ctx context.Context, j *job) (err error) {
	var size int64
	if len(j.args) > 0 {
		if size, err = j.newSize(ctx, j.args[0]); err != nil {
			return err
		}
	}
	return ops.ResizePooled(ctx, j.Session, j.volume, size, optKeepContent.of(j))
}

// newSize reads the word SIZE or +SIZE of resize.
func (j *job) newSize(ctx context.Context, word string) (int64, error) {
	word, relative := strings.CutPrefix(word, "+")
	size, err := parseSize(word)
	switch {
	case err != nil:
		return 0, refusal.Usage("%v", err)
	case !relative:
		return size, nil
	case size == 0:
		return 0, refusal.Usage("+%s adds nothing", word)
	}
	j.AskRunning(ctx) // another node can just have changed the size
	v, err := rules.FindVolume(j.Tree, j.Res, j.volume)
	if size > math.MaxInt64-v.Size {
		return 0, refusal.Usage("+%s is too large", word)
	}
	if err == nil {
		err = rules.CheckSize(size)
	}
	return v.Size + size, err
}
