package adm

import (
	"context"
	"strconv"
	"strings"
	"time"

	"mars/cluster/admin"
	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/schema/value"
	"mars/symlinktree"
)

// defaultPatience is the longest wait of a FLUSH in near mode, in milliseconds.
const defaultPatience = "100"

// parseSyncMode reads MODE [MEMBERS [MILLISECONDS]].
func parseSyncMode(args []string) (symlinktree.SyncMode, error) {
	if len(args) > 2 {
		if n, ok := wholeUnits(args[2], time.Millisecond); ok {
			args = []string{args[0], args[1], strconv.Itoa(n)}
		}
	}
	text := strings.Join(args, ",")
	switch {
	case args[0] == "sync" && len(args) == 1:
		text += ",1"
	case args[0] == "near" && len(args) == 1:
		text += ",1," + defaultPatience
	case args[0] == "near" && len(args) == 2:
		text += "," + defaultPatience
	}
	m, err := value.ParseSyncMode(text)
	if err != nil {
		return m, refusal.Usage("%v", err)
	}
	return m, nil
}

func setSyncMode(ctx context.Context, j *job) error {
	m, err := parseSyncMode(j.args)
	if err != nil {
		return err
	}
	return errorOf(j.client().SetSyncMode(ctx, string(j.Res),
		admin.SyncModeOptions{Options: j.options(), Members: m.Members, Patience: m.Patience}))
}

func getSyncMode(_ context.Context, j *job) error {
	return j.printLinkOr(schema.SyncMode.Of(j.Res).Path, symlinktree.SyncMode{}.String())
}

// maxReplayDelay is ten years, in seconds.
const maxReplayDelay = 10 * 366 * 24 * 3600

func setReplayDelay(_ context.Context, j *job) error {
	n, ok := wholeUnits(j.args[0], time.Second)
	if !ok || n > maxReplayDelay {
		return refusal.Usage("%q is not a number of seconds from 0 to %d, nor a span of time like 10m", j.args[0], maxReplayDelay)
	}
	if schema.Primary.Of(j.Res).Get(j.Tree) == j.Host && n > 0 {
		j.Warn("%s is the designated primary: the delay counts when it is not any more", j.Host)
	}
	return j.Apply([]change.Op{change.Set(schema.ReplayDelay.Of(j.Res, j.Host).To(int64(n)))})
}

func getReplayDelay(_ context.Context, j *job) error {
	return j.printLinkOr(schema.ReplayDelay.Of(j.Res, j.Host).Path, "0")
}
