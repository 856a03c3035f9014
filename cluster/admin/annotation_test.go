package admin_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"mars/cluster/admin"
)

func TestAnnotations(t *testing.T) {
	n := primaryNode(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for key, text := range map[string]string{"": "x", "../uuid": "x", ".hidden": "x", "long": strings.Repeat("x", 4096)} {
		if err := n.Annotate(ctx, key, text); admin.CodeOf(err) != admin.CodeInvalid {
			t.Errorf("key %q: %v", key, err)
		}
	}
	var seen []string
	want := []string{"", `{"path": "/a b"}`, "second", ""}
	err := n.WatchAnnotations(ctx, func(all map[string]string) bool {
		seen = append(seen, all["test-r0.hosta"])
		return len(seen) == len(want) || n.Annotate(ctx, "test-r0.hosta", want[len(seen)]) != nil
	})
	if err != nil || !slices.Equal(seen, want) {
		t.Errorf("saw %q, %v", seen, err)
	}
	if n.WatchAnnotations(ctx, func(map[string]string) bool { cancel(); return false }) == nil {
		t.Error("a cancelled watch succeeds")
	}
}
