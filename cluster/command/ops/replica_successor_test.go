package ops

import (
	"log/slog"
	"testing"

	"mars/cluster/command/control"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// a has deleted r without contact, and then gets one link of b. Only a later heartbeat shows that no ID follows.
func TestPartOfSuccessorStays(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a", Log: log})
	if err != nil {
		t.Fatal(err)
	}
	set := func(path, text string) {
		if err := tree.Set(path, text); err != nil {
			t.Fatal(err)
		}
	}
	keepsLink := func() bool {
		if err := DeleteRemains(control.InDaemon("finish", tree, control.Env{}, log).For("r")); err != nil {
			t.Fatal(err)
		}
		return schema.Primary.Of("r").Exists(tree)
	}
	set(schema.Address.Of("b").Path, "127.0.0.1")
	set(schema.Time.Of("b").To(tree.Clock().Now()))
	set(schema.Primary.Of("r").To("b"))
	set(schema.Deleted.Of("r").To(10))
	if !keepsLink() {
		t.Error("the link is deleted before the exchange is complete")
	}
	set(schema.Time.Of("b").To(tree.Clock().Now()))
	if keepsLink() {
		t.Error("the link stays although b has no successor")
	}
}
