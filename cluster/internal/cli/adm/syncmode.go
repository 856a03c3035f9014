package adm

import (
	"context"
	"strings"
	"time"

	"mars/cluster/admin"
	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/refusal"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func setSyncMode(ctx context.Context, j *job) error {
	m, err := input.SyncMode(strings.Join(j.args, ","))
	if err != nil {
		return refusal.Usage("%v", err)
	}
	return errorOf(j.client().SetSyncMode(ctx, string(j.Res),
		admin.SyncModeOptions{Options: j.options(), Members: m.Members, Patience: m.Patience}))
}

func getSyncMode(_ context.Context, j *job) error {
	return j.printLinkOr(schema.SyncMode.Of(j.Res).Path, symlinktree.SyncMode{}.String())
}

// maxReplayDelay is ten years.
const maxReplayDelay = 10 * 366 * input.Day

func setReplayDelay(_ context.Context, j *job) error {
	n, err := input.WholeSpan(j.args[0], time.Second, maxReplayDelay)
	if err != nil {
		return refusal.Usage("%v", err)
	}
	if schema.Primary.Of(j.Res).Get(j.Tree) == j.Host && n > 0 {
		j.Warn("%s is the designated primary: the delay counts when it is not any more", j.Host)
	}
	return j.Apply([]change.Op{change.Set(schema.ReplayDelay.Of(j.Res, j.Host).To(n))})
}

func getReplayDelay(_ context.Context, j *job) error {
	return j.printLinkOr(schema.ReplayDelay.Of(j.Res, j.Host).Path, "0")
}
