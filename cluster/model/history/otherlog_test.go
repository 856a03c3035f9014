package history

import (
	"testing"

	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// TestOtherLog: a was restored from a snapshot and wrote another log 2; b has the first log of that name. By their
// version links alone b seems to be behind.
func TestOtherLog(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "b"})
	if err != nil {
		t.Fatal(err)
	}
	const r = symlinktree.Resource("r")
	first := symlinktree.NewVersion(1, "a", 100, "").String()
	for path, v := range map[string]string{
		"data-a": "/d", "data-b": "/d", "primary": "a", "replay-a": "log-000000002-a,90,0", "replay-b": "log-000000002-a,60,0",
		"version-000000001-a": first, "version-000000001-b": first,
		"version-000000002-a": symlinktree.NewVersion(2, "a", 90, first).String(), "version-000000002-b": symlinktree.NewVersion(2, "a", 60, first).String(),
	} {
		if err := tree.Set(r.Dir()+"/"+path, v); err != nil {
			t.Fatal(err)
		}
	}
	if rel := Read(tree, r).Relate("b", "a"); rel.Kind != Behind {
		t.Errorf("before the logs were compared: %+v, want b behind a", rel)
	}
	log := logfile.Name{Seq: 2, Host: "a"}
	if err := tree.Set(schema.StatusDir.Of(r, "b").Path+"/other-log", log.String()); err != nil {
		t.Fatal(err)
	}
	h := Read(tree, r)
	rel := h.Relate("b", "a")
	if want := (logfile.Position{Log: logfile.Name{Seq: 1, Host: "a"}, Offset: 100}); rel.Kind != Diverged || rel.Common != want || rel.ExtraA != 60 || rel.ExtraB != 90 {
		t.Errorf("after the comparison: %+v, want diverged after log 1", rel)
	}
	if w := h.Way(Replica{Node: "b", At: logfile.Position{Log: log, Offset: 60}}); w.State != Stop || w.Relation.Kind != Diverged {
		t.Errorf("Way of b is %+v, want stopped by the divergence", w)
	}
	// b was made primary by force and has written its own log 3.
	second := symlinktree.NewVersion(2, "a", 60, first)
	for path, v := range map[string]string{"primary": "b", "replay-b": "log-000000003-b,10,0", "version-000000003-b": symlinktree.NewVersion(3, "b", 10, second.String()).String()} {
		if err := tree.Set(r.Dir()+"/"+path, v); err != nil {
			t.Fatal(err)
		}
	}
	if rel := Read(tree, r).Relate("b", "a"); rel.Kind != Diverged || rel.ExtraA != 70 || rel.ExtraB != 90 {
		t.Errorf("b has written log 3: %+v, want diverged with 70 and 90 bytes", rel)
	}
}
