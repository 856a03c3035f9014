package cli

import (
	"context"

	"mars/cluster/command/change"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func setSyncMode(_ context.Context, j *job, m symlinktree.SyncMode) error {
	minCopies, err := rules.GivenMinCopies(optMinCopies.ifGiven(j))
	if err != nil {
		return err
	}
	return ops.SetSyncMode(j.Session, m, minCopies)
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
