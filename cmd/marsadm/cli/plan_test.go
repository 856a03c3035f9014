package cli

import (
	"errors"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/symlinktree"
)

// TestAddressTombstones: cron never removes the tombstone of a removed host, except with --force.
func TestAddressTombstones(t *testing.T) {
	r := newRig(t, "a")
	r.put("ips/ip-z -> .deleted @-2592000\nuserspace/x -> .deleted @-2592000")
	tree := r.tree()
	paths := func(force bool) string {
		var out []string
		for _, o := range rules.PlanLinkPurge(tree.Snapshot(), []string{"ips", "userspace"}, "a", tree.Clock().Now(), tree.Clock().Now()-symlinktree.Stamp(168*time.Hour), time.Minute, force) {
			out = append(out, o.Path)
		}
		return strings.Join(out, " ")
	}
	if got := paths(false); got != "userspace/x" {
		t.Errorf("cron removes the tombstones of %q", got)
	}
	if got := paths(true); got != "ips/ip-z userspace/x" {
		t.Errorf("cron --force removes the tombstones of %q", got)
	}
}

func TestExitCode(t *testing.T) {
	timeout, refused, bad := &refusal.TimeoutError{Where: "x"}, refusal.New("do", "no"), refusal.Usage("what?")
	for _, c := range []struct {
		err  error
		want int
	}{
		{nil, 0}, {refused, 1}, {errors.New("x"), 1}, {bad, 2}, {timeout, 3}, {refusal.Named(timeout, "a", "b", "c"), 3},
		{errors.Join(timeout, nil), 3}, {refusal.List{timeout, timeout}, 3}, {refusal.List{timeout, refused}, 1}, {refusal.List{refused, errors.New("y")}, 1},
	} {
		if got := exitCode(c.err); got != c.want {
			t.Errorf("%v: %d, want %d", c.err, got, c.want)
		}
	}
}
