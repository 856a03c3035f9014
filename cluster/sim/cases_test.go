package sim

import (
	"slices"
	"testing"

	"mars/internal/testkit/testutil"
)

// cases runs the subtests of a test that has many simulations. Each takes about a second, so the short tier plays only
// a sample of them.
type cases struct {
	t      *testing.T
	sample []string
	names  []string // of all subtests so far
}

// newCases returns the cases of t, of which the short tier plays those in sample. The test fails if one of these does
// not exist.
func newCases(t *testing.T, sample ...string) *cases {
	c := &cases{t: t, sample: sample}
	t.Cleanup(func() {
		for _, name := range sample {
			if !slices.Contains(c.names, name) {
				t.Errorf("the sample of the short tier names %q, which is no case of this test", name)
			}
		}
	})
	return c
}

// run plays one case, in parallel with the others.
func (c *cases) run(name string, play func(t *testing.T)) {
	c.names = append(c.names, name)
	c.t.Run(name, func(t *testing.T) {
		once(t)
		if !slices.Contains(c.sample, name) {
			testutil.Long(t)
		}
		t.Parallel()
		play(t)
	})
}
