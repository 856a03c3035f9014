package rules

import (
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A voter that cannot be replaced now is no mistake of the file.
func TestRemovedVoter(t *testing.T) {
	tree := twoSites()
	tree[schema.Voters.Path] = `{"nodes":["a","b","d"],"id":"7"}`
	tree[schema.Address.Of("d").Path] = symlinktree.Deleted
	for _, host := range []string{"a", "b"} {
		tree[schema.Voter.Of(host).Path] = `{"group":"7","votes":true,"leader":"a"}`
	}
	for _, c := range []struct{ file, silent, want string }{
		{"voters: 3", "", "[voters a b d -> a b c]"},
		{"voters: 3", "c", "[]"},
		{"voters: 3", "a", "[]"},
		{"voters: [a, b, d]", "", "[]"},
	} {
		if _, got := planOf(t, tree, c.file, false, c.silent); got != c.want {
			t.Errorf("%s without %q: %s, want %s", c.file, c.silent, got, c.want)
		}
	}
}
