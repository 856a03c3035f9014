package peers

import (
	"slices"
	"testing"

	"mars/symlinktree"
)

// A sync mode is sent after the designation, also if that was written again since.
func TestModesLast(t *testing.T) {
	mode, primary := symlinktree.Entry{Path: "resource-r/sync-mode"}, symlinktree.Entry{Path: "resource-r/primary"}
	if got := modesLast([]symlinktree.Entry{mode, primary}); !slices.Equal(got, []symlinktree.Entry{primary, mode}) {
		t.Errorf("sent %v", got)
	}
}
