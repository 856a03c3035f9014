package rules

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"mars/cluster/command/change"
	"mars/cluster/model/desired"
	"mars/internal/sys/lists"
	"mars/internal/testkit/memtree"
)

func withService() memtree.Tree {
	return twoSites().With("defaults/service-filesystem", "ext4", "defaults/service-mount", `{"path":"/srv/r"}`,
		"defaults/service-units", "a.service", "defaults/service-address", "192.0.2.10/24")
}

func TestPlanOfServices(t *testing.T) {
	for _, c := range []struct{ resources, want string }{
		{"r: {filesystem: EXT4, mount: /srv/r/, units: a}", "[]"},
		{"r: {mount: {path: /srv/r, owner: db}, units: off}", "[mount /srv/r -> {path: /srv/r, owner: db} units a.service -> off]"},
		{"r: {volumes: {v: {size: 1M, mount: /srv/r/v}}}", "[volumes.v 1M volumes.v.mount off -> /srv/r/v]"},
		{"r:\n  volumes: {v: {size: 1M, mount: /srv/r}}", "line 3: volumes.v.mount: two volumes"},
		{"r: {filesystem: xfs}", "never formats a volume again"},
		{"r: {address: 10.0.0.1/24}", "the address of the node a"},
		{"n: {size: 1M, filesystem: xfs}", "xfs needs a volume of at least 300"},
		{"n: {size: 1M, mount: /srv/r2}", "mount /srv/r2]"},
		{"n: {size: 1M, mount: /srv}", "r has the mount point /srv/r"},
		{"n: {size: 1M, mount: /srv/r/n}", "r has the mount point /srv/r"},
		{"n: {size: 1M, address: {east: 192.0.2.10/25}}", "r has the virtual IP 192.0.2.10"},
		{"n: {size: 1M, units: b}\n o: {size: 1M, units: [c, b]}", "line 3: units: n has the unit b.service"},
	} {
		if _, got := planOf(t, withService(), "resources:\n "+c.resources, false); !strings.Contains(got, c.want) {
			t.Errorf("%q: %s, want %s", c.resources, got, c.want)
		}
	}
}

// A unit that began before its mount, or ended after it, would use the empty mount point.
func TestUnitsNeverLackTheirMounts(t *testing.T) {
	steps := func(tree memtree.Tree, settings desired.Settings) string {
		c := ServiceChange{Res: "r", Want: desired.Spec{}.With(settings)}
		return fmt.Sprint(lists.Map(c.Plan(tree, settings.Keys()), func(o change.Op) string { return path.Base(o.Path) }))
	}
	begin := desired.Settings{"mount": "/a", "volumes.v.mount": "/b", "units": "a", "address": "192.0.2.1/24"}
	if got := steps(twoSites(), begin); got != "[service-mount service-mount-v service-units service-address]" {
		t.Errorf("a service begins with %s", got)
	}
	end := desired.Settings{"mount": "off", "units": "off", "address": "off"}
	if got := steps(withService(), end); got != "[service-address service-units service-mount]" {
		t.Errorf("a service ends with %s", got)
	}
}
