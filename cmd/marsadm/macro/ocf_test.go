package macro

import (
	"maps"
	"strings"
	"testing"
)

// TestOCFState: the links that take the promotion score from a replica, or lower it. Node a is a replica of b.
func TestOCFState(t *testing.T) {
	const healthy = `
		actual-a/time -> 10000.000000000
		actual-b/time -> 10000.000000000
		resource-r/primary -> b
		resource-r/size -> 4096
		resource-r/syncstatus-a -> 4096
		resource-r/actual-a/is-attached -> 1
		resource-r/todo-a/attach -> 1
		resource-r/todo-a/connect -> 1
		resource-r/todo-a/allow-replay -> 1`
	const message = " -> 1.000000000 1.000000000 text"
	equal := []string{"a 1b100: 1b100", "b 1b100: 1b100"}
	for _, tc := range []struct {
		history     []string
		links, want string
	}{
		{equal, "", "code=0 score=100 role=secondary max_loss= fence=b resume=0 sending=0 reason=up to date"},
		{equal, "resource-r/actual-a/is-attached -> 0", "score=100 "}, // in a reload
		{equal, "actual-b/time -> 9700.000000000", "score=40 "},
		{equal, "actual-b/alive -> 0", "score=100 role=secondary max_loss=0 fence= "},
		{equal, "resource-r/primary -> (none)\nresource-r/userspace/last-primary -> b", "score=100 role=secondary max_loss=0 fence=b "},
		{equal, "resource-r/todo-a/connect -> 0", "score=1 "},
		{equal, "resource-r/todo-a/replay-delay -> 60", "score=1 "},
		{equal, "resource-r/actual-a/has-emergency -> 1", "score=1 "},
		{equal, "resource-r/todo-a/attach -> 0", "score=0 "},
		{equal, "resource-r/todo-a/allow-replay -> 0", "score=1 "},
		{equal, "resource-r/syncstatus-a -> 512", "score=0 "},
		{equal, "resource-r/actual-a/disk-error -> -5", "score=0 "},
		{equal, "resource-r/actual-a/replay-code -> -74", "score=0 "},
		{equal, "resource-r/actual-a/msg-err-log-refused" + message, "score=0 "},
		{equal, "resource-r/actual-a/is-attached -> 0\nresource-r/actual-a/msg-err-attach" + message, "score=0 "},
		{equal, "resource-r/data-a -> .deleted", "code=7 score=0 role=none "},
		{[]string{"a 1b100: 1b100", "b 1b900: 1b900"}, "resource-r/version-000000001-b -> " + strings.Repeat("1", 32) + ",log-000000001-b,900: @1130", "score=60 "},
		{[]string{"a 1a100: 1a100", "b 2b50: 2b50<1a80 1a80"}, "", "score=0 role=secondary max_loss= fence=b resume=0 sending=0 reason=it is on another branch"},
	} {
		tree := chain(t, tc.history...)
		maps.Copy(tree, parseTree(t, healthy+"\n"+tc.links))
		got, err := testContext(tree, "a", "log-000000001-b=100").Eval("ocf-state")
		if got = strings.ReplaceAll(got, "\n", " "); err != nil || !strings.Contains(got, tc.want) {
			t.Errorf("%q, %q: %s, %v; want %s", tc.history, tc.links, got, err, tc.want)
		}
	}
}
