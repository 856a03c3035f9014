package cli

import (
	"context"

	"mars/cluster/admin"
	"mars/cluster/command/change"
	"mars/cluster/command/ops"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func setSyncMode(ctx context.Context, j *job, m symlinktree.SyncMode) error {
	return errorOf(j.client().SetSyncMode(ctx, string(j.Res),
		admin.SyncModeOptions{Options: j.options(), Members: m.Members, Patience: m.Patience, MinCopies: optMinCopies.ifGiven(j)}))
}

func setSyncDurable(_ context.Context, j *job, on bool) error {
	return ops.SetSyncDurable(j.Session, on)
}

func setReplayDelay(_ context.Context, j *job, n int64) error {
	if schema.Primary.Of(j.Res).Get(j.Tree) == j.Host && n > 0 {
		j.Warn("%s is the designated primary: the delay applies only after it is demoted", j.Host)
	}
	return j.Apply([]change.Op{change.Set(schema.ReplayDelay.Of(j.Res, j.Host).To(n))})
}
