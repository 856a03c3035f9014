package pitr

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

func TestWholeSourcesComeFirst(t *testing.T) {
	sorted := wholeFirst([]schema.RewindResult{{Source: "a", Lacking: 8192}, {Source: "b"}, {Source: "c", Lacking: 4096}, {Source: "d"}})
	names := lists.Map(sorted, func(r schema.RewindResult) string { return r.Source })
	if want := []string{"b", "d", "c", "a"}; !slices.Equal(names, want) {
		t.Errorf("the order is %v, want %v", names, want)
	}
}

func TestIncompleteUndoWarnsUntilConfirmed(t *testing.T) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	board := message.Board{Source: message.Of("r0", "a"), Tree: tree, Log: slog.New(slog.DiscardHandler), Now: time.Now}
	p := &Controller{r: &replica.Replica{Node: "a", Res: "r0", Tree: tree}}
	undo := func() { p.noteIncompleteUndo(extent.Ranges{{Off: 8192, Len: 4096}}) }
	confirm := func() {
		if err := tree.Touch(schema.DiskErrorSeen.Of("r0", "a").To(true)); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		name  string
		do    func()
		warns bool
	}{
		{"a complete undo", func() { p.noteIncompleteUndo(nil) }, false},
		{"an incomplete undo", undo, true},
		{"the confirmation", confirm, false},
		{"the same undo again", undo, true},
		{"a restart", func() { p = &Controller{r: p.r} }, true},
		{"the second confirmation", confirm, false},
	} {
		step.do()
		for range 3 {
			msgs := message.Set{}
			p.ReportUndo(msgs)
			board.Publish(msgs)
			if text := board.Current(message.KeyUndoLoss).Text; strings.Contains(text, "8192+4096") != step.warns {
				t.Fatalf("after %s, the message is %q", step.name, text)
			}
		}
	}
}
