package cli

import (
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/treetext"
)

// hosta has just created a resource. Its marsd sends a heartbeat before it has noticed that, and then an answer.
// marsadm must wait for the answer.
func TestHeartbeatIsNoAnswer(t *testing.T) {
	r := newRig(t, "hostb")
	_, parts := treetext.ReadParts(t, "testdata/base/pair.txt")
	r.put(parts[0].Body)
	r.put("actual-hosta/answered -> $NOW-100")
	tree := r.tree()
	touch := func(path string) { must(t, tree.Touch(path, tree.Clock().Now().String())) }
	touch("actual-hostb/time")
	now, asked := base, 0
	r.env.Clock = func() time.Time { // marsd answers when marsadm reads the clock, so a busy machine uses up no timeout
		_, err := tree.Rescan("local-hostb")
		must(t, err)
		if ask := schema.AskRequest.Of("hostb").Path; hasLink(tree, ask) {
			must(t, tree.Unlink(ask))
			asked++
			if asked > 1 {
				must(t, tree.Set("resource-new/size", "1048576"))
				must(t, tree.Set("resource-new/data-hosta", "/dev/new"))
				touch("actual-hosta/answered")
			}
			touch("actual-hosta/time")
		}
		now = now.Add(20 * time.Millisecond)
		return now
	}
	got := r.run("wait-cluster", "new")
	if got.code != ExitDone {
		t.Errorf("exit code %d: %s%s", got.code, got.out, got.err)
	}
}
