package adm

import (
	"errors"
	"strings"
	"testing"
	"time"

	"mars/internal/memtree"

	"mars/internal/admin/refusal"
	"mars/internal/admin/rules"
)

const (
	v1     = "11111111111111111111111111111111,log-000000001-a,100:"
	v1late = "44444444444444444444444444444444,log-000000001-a,150:"
	v2a    = "77777777777777777777777777777777,log-000000002-a,7:11111111111111111111111111111111,log-000000001-a,100"
	v2c    = "55555555555555555555555555555555,log-000000002-c,5:88888888888888888888888888888888,log-000000001-a,60"
	v2b    = "22222222222222222222222222222222,log-000000002-b,9:11111111111111111111111111111111,log-000000001-a,100"
)

// twoMembers has a as primary; b has everything.
var twoMembers = memtree.Tree{
	"ips/ip-a": "10.0.0.1", "ips/ip-b": "10.0.0.2",
	"resource-r/size": "4096", "resource-r/primary": "a",
	"resource-r/data-a": "/d", "resource-r/data-b": "/d", "resource-r/device-a": "r", "resource-r/device-b": "r",
	"resource-r/replay-a": "log-000000001-a,100,0", "resource-r/replay-b": "log-000000001-a,100,0",
	"resource-r/version-000000001-a": v1, "resource-r/version-000000001-b": v1,
	"resource-r/syncstatus-a": "4096", "resource-r/syncstatus-b": "4096",
	"resource-r/todo-b/attach": "1", "resource-r/todo-b/connect": "1", "resource-r/todo-b/allow-replay": "1",
}

// TestAddressTombstones: cron never removes the tombstone of a removed host, except with --force.
func TestAddressTombstones(t *testing.T) {
	r := newRig(t, "a")
	r.put("ips/ip-z -> .deleted @-2592000\nuserspace/x -> .deleted @-2592000")
	tree := r.tree()
	paths := func(force bool) string {
		var out []string
		for _, o := range rules.PlanLinkPurge(tree.Snapshot(), []string{"ips", "userspace"}, "a", tree.Clock().Now(), time.Minute, 168*time.Hour, force) {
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
