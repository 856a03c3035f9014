package cli

import (
	"strings"
	"sync"
	"testing"
	"time"

	"mars/internal/testkit/treetext"
)

// threeMembers returns the rig of hostb in a healthy cluster, with further links.
func threeMembers(t *testing.T, links string) *rig {
	r := newRig(t, "hostb")
	_, parts := treetext.ReadParts(t, "testdata/base/three.txt")
	r.put(parts[0].Body)
	r.put(links)
	return r
}

// bootedWithoutAddress returns a node whose role can return, and which cannot run the service.
func bootedWithoutAddress(t *testing.T) *rig {
	r := threeMembers(t, `resource-r0/defaults/service-units -> db.service
resource-r0/defaults/home -> {"node":"hostb","holders":["hostb","hosta"]}
resource-r0/actual-hostb/service -> {"wish":"646fe8a61435","state":"stopped","unfit":"no interface"}`)
	r.startDaemon(`resource-r0/primary=(none) => resource-r0/actual-hosta/if-on=0
resource-r0/primary=(none) => resource-r0/actual-hosta/is-primary=0
resource-r0/primary=hostb => resource-r0/actual-hostb/if-on=1
resource-r0/primary=hostb => resource-r0/actual-hostb/is-primary=1
resource-r0/primary=hostb => resource-r0/actual-hostb/service={"wish":"646fe8a61435","state":"running","designation":1895435200000000000}`)
	return r
}

func TestFailbackWaitsForLateAddress(t *testing.T) {
	t.Parallel()
	r := bootedWithoutAddress(t)
	addAddress := sync.OnceFunc(func() {
		if err := r.tree().Set("resource-r0/actual-hostb/service", `{"wish":"646fe8a61435","state":"stopped"}`); err != nil {
			t.Error(err)
		}
	})
	r.env.Clock = func() time.Time {
		now := r.clock()
		if now.Sub(base) > 10*time.Second {
			addAddress()
		}
		return now
	}
	got := r.run("failback", "hostb", "--timeout=60")
	if primary, _ := r.tree().Get("resource-r0/primary"); got.code != 0 || primary != "hostb" {
		t.Errorf("the primary is %s after %+v", primary, got)
	}
}

func TestFailbackRefusesUnfitNode(t *testing.T) {
	t.Parallel()
	got := bootedWithoutAddress(t).run("failback", "hostb", "--timeout=20")
	if got.code != 1 || !strings.Contains(got.err, "hostb cannot run the service: no interface") {
		t.Errorf("got %+v", got)
	}
}

func TestRemovalOfArchiveWriter(t *testing.T) {
	const deadWriter = `actual-hostc/time -> $NOW-300
resource-r0/actual-hostc/archive -> {"target":"/archive","name":"offsite","keep":86400,"interval":10}`
	const target = "\n" + `actual-hostb/target-offsite -> {"address":"/archive","revision":"1"}`
	const wanted = "\n" + `resource-r0/defaults/archive -> {"target":"offsite","keep":86400}`
	for name, c := range map[string]struct {
		links     string
		continues bool
	}{
		"a wish":         {target + wanted, true},
		"no wish":        {target, false},
		"no target":      {wanted, false},
		"a shorter wish": {target + strings.Replace(wanted, "86400", "3600", 1), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := threeMembers(t, deadWriter+c.links)
			r.startDaemon("dead hostc")
			got := r.run("leave-resource", "r0", "--host=hostc", "--force", "--dry-run")
			namesGap := strings.Contains(got.err, "has a gap until hostb continues it")
			namesEnd := strings.Contains(got.err, "loses the member that writes its archive")
			if got.code != 0 || namesGap != c.continues || namesEnd == c.continues {
				t.Errorf("exit %d with\n%s", got.code, got.err)
			}
		})
	}
}
