package adm

import (
	"context"

	"mars/cluster/admin"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/replica/replicaops"
	"mars/internal/format/input"
)

func dataVerbs() []verb {
	return []verb{
		{name: "invalidate", args: "RES", help: "discard this replica and copy what differs", res: oneRes, watch: true, each: invalidate},
		{name: "fake-sync", args: "RES",
			help: "declare the disk equal to the primary's without looking (only for fresh disks)", res: oneRes,
			each: expert(replicaops.FakeSync)},
		{name: "set-replay", args: "RES NR", help: "let replay go on at the start of log NR (for experts)",
			hidden: true, res: oneRes, min: 1, max: 1, each: setReplay},
		{name: "resize", args: "RES[.NAME] [SIZE]", help: "enlarge a resource or a volume whose disks have grown",
			res: oneRes, ofVolume: true, placed: true, max: 1, each: resize},
	}
}

func invalidate(ctx context.Context, j *job) error {
	return errorOf(j.client().Invalidate(ctx, string(j.Res), admin.InvalidateOptions{Options: j.options(), Full: j.opt.full}))
}

func setReplay(ctx context.Context, j *job) error {
	n, err := input.Count(j.args[0])
	if err != nil || n < 1 || n > 999_999_999 {
		return refusal.Usage("%q is not the number of a log", j.args[0])
	}
	return replicaops.SetReplay(ctx, j.Session, n)
}

func resize(ctx context.Context, j *job) (err error) {
	o := admin.ResizeOptions{Options: j.options(), Volume: j.volume, KeepContent: j.opt.keepContent}
	if len(j.args) > 0 {
		if o.Size, err = ParseSize(j.args[0]); err != nil {
			return refusal.Usage("%v", err)
		}
	}
	return errorOf(j.client().Resize(ctx, string(j.Res), o))
}
