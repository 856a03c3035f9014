package scrub

import (
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// follower has the links of a member b that follows the primary a.
const follower = `actual-b/alive=1 resource-r/size=4096 resource-r/primary=a resource-r/data-a=/a resource-r/data-b=/b
resource-r/syncstatus-b=4096 resource-r/actual-b/is-attached=1 resource-r/todo-b/connect=1 resource-r/todo-b/allow-replay=1
resource-r/replay-a=log-000000001-a,512,0 resource-r/version-000000001-a=11111111111111111111111111111111,log-000000001-a,512:
resource-r/replay-b=log-000000001-a,512,0 resource-r/version-000000001-b=11111111111111111111111111111111,log-000000001-a,512:`

const diverged = `resource-r/replay-a=log-000000002-a,512,0 resource-r/replay-b=log-000000002-b,512,0
resource-r/version-000000002-a=22222222222222222222222222222222,log-000000002-a,512:11111111111111111111111111111111,log-000000001-a,512
resource-r/version-000000002-b=33333333333333333333333333333333,log-000000002-b,512:11111111111111111111111111111111,log-000000001-a,512`

func TestObstacle(t *testing.T) {
	for change, want := range map[string]schema.VerifyReason{
		"":                                    "",
		"actual-b/alive=0":                    schema.ReasonUnreachable,
		"resource-r/actual-b/is-attached=0":   schema.ReasonDetached,
		"resource-r/syncstatus-b=0":           schema.ReasonInconsistent,
		"resource-r/actual-b/unconfirmed=1":   schema.ReasonInconsistent,
		"resource-r/actual-b/is-primary=1":    schema.ReasonSplitBrain,
		diverged:                              schema.ReasonSplitBrain,
		"resource-r/todo-b/connect=0":         schema.ReasonPaused,
		"resource-r/todo-b/replay-delay=60":   "",
		"resource-r/todo-b/replay-delay=3600": schema.ReasonDelayed,
	} {
		tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
		if err != nil {
			t.Fatal(err)
		}
		for link := range strings.FieldsSeq(follower + " " + change) {
			path, value, _ := strings.Cut(link, "=")
			if err := tree.Set(path, value); err != nil {
				t.Fatal(err)
			}
		}
		v := survey{links: tree.Snapshot(), res: "r", primary: "a", alive: map[string]bool{"b": true}, maxDelay: 5 * time.Minute}
		if got := v.obstacle("b"); got != want {
			t.Errorf("%s: got %q, want %q", change, got, want)
		}
	}
}
