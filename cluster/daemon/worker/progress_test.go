package worker

import (
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

func TestIsProgress(t *testing.T) {
	for _, c := range []struct {
		link, value string
		want        bool
	}{
		{"replay-b", "log-000000001-a,4096,0", true},
		{"replay-b", symlinktree.Deleted, false},
		{"actual-b/amount-replay_rate", "12", true},
		{"actual-a/sync-waiting", "1", true},
		{"actual-b/replay-code", "0", true},
		{"actual-b/replay-code", "1", true},
		{"actual-b/replay-code", "-5", false},
		{"actual-b/replay-code", "broken", false},
		{"actual-b/is-primary", "1", false},
		{"todo-b/connect", "0", false},
		{"primary", "b", false},
		{"unknown", "1", false},
	} {
		e := symlinktree.Entry{Path: "resource-r0/" + c.link, Value: c.value}
		if got := IsProgress(schema.Find(e.Path), e); got != c.want {
			t.Errorf("%s -> %s: got %v", c.link, c.value, got)
		}
	}
}
