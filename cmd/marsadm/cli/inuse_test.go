package cli

import (
	"strings"
	"testing"
	"time"

	"mars/device/kernel"
)

// The last user has just closed the device, and marsd notices that only on request. No command may be refused because
// of an old open-count, but present users count.
func TestUsersHaveLeft(t *testing.T) {
	for _, command := range []string{"down", "detach", "secondary"} {
		for _, left := range []bool{true, false} {
			r := newRig(t, "hosta")
			r.use("pair")
			r.put("resource-r0/actual-hosta/open-count -> 1")
			rules := obedient
			if left {
				rules = "local-hosta/ask=3 => resource-r0/actual-hosta/open-count=0\n" + rules
			}
			r.startDaemon(rules)
			res := r.run(command, "r0")
			if refused := strings.Contains(res.err, "device is in use on hosta"); refused == left || refused != (res.code == ExitFailed) {
				t.Errorf("%s, closed %v: exit %d, %s", command, left, res.code, res.err)
			}
		}
	}
}

// The device was just closed, and the kernel still writes its cached data: the command waits for that.
func TestKernelStillWrites(t *testing.T) {
	for _, c := range []struct{ command, node string }{{"down", "hosta"}, {"secondary", "hosta"}, {"primary", "hostb"}} {
		for _, ends := range []bool{true, false} {
			r := newRig(t, c.node)
			r.use("pair")
			r.put("resource-r0/actual-hosta/open-count -> 1")
			r.put("resource-r0/actual-hosta/if-flying -> 1")
			r.put("resource-r0/actual-hosta/device-users -> " + kernel.StillWrites)
			rules := obedient
			if ends { // one step after marsd was asked
				rules = `resource-r0/actual-hosta/if-flying=0 => resource-r0/actual-hosta/open-count=0
resource-r0/actual-hosta/if-flying=0 => resource-r0/actual-hosta/device-users=(none)
local-` + c.node + `/ask=3 => resource-r0/actual-hosta/if-flying=0
` + rules
			}
			r.startDaemon(rules)
			res := r.run(c.command, "r0", "--timeout=2")
			if (ends && res.code != 0) || (!ends && (res.code != ExitTimeout || !strings.Contains(res.err, "the kernel on hosta has written"))) {
				t.Errorf("%s, the kernel finishes: %v: exit %d, %s", c.command, ends, res.code, res.err)
			}
		}
	}
}

// marsd meets a hidden user only during the demotion. A person is refused, and a script waits until its timeout. Both
// leave the primary designated.
func TestHiddenUserKeepsTheRole(t *testing.T) {
	t.Parallel()
	hidden := kernel.Users{Hidden: true}.String()
	for node, command := range map[string]string{"hosta": "secondary", "hostb": "primary"} {
		for person, want := range map[bool]int{true: ExitFailed, false: ExitTimeout} {
			r := newRig(t, node)
			r.use("pair")
			r.startDaemon("resource-r0/primary=(none) => resource-r0/actual-hosta/open-count=1\n" +
				"resource-r0/primary=(none) => resource-r0/actual-hosta/device-users=" + hidden)
			r.env.Person = person
			res := r.run(command, "r0", "--timeout=15")
			if res.code != want || strings.Count(res.err, hidden) != 1 {
				t.Errorf("%s, person %v: exit %d, want %d and the user once: %s", command, person, res.code, want, res.err)
			}
			if got := r.link("resource-r0/primary"); got != "hosta" {
				t.Errorf("%s, person %v: %s is designated, want hosta", command, person, got)
			}
		}
	}
}

// A demotion that is merely slow goes on after the timeout of secondary, also if it has met a hidden user at its start.
func TestSlowDemotionKeepsItsOrder(t *testing.T) {
	t.Parallel()
	for _, atFirst := range []kernel.Users{{Writing: true}, {Hidden: true}} {
		r := newRig(t, "hosta")
		r.use("pair")
		r.startDaemon("resource-r0/primary=(none) => resource-r0/actual-hosta/open-count=1")
		tree := r.tree()
		begin := r.clock()
		r.env.Clock = func() time.Time {
			now := r.clock()
			users := atFirst.String()
			if now.Sub(begin) > 3*time.Second {
				users = kernel.StillWrites
			}
			must(t, tree.Set("resource-r0/actual-hosta/device-users", users))
			return now
		}
		res := r.run("secondary", "r0", "--timeout=15")
		if got := r.link("resource-r0/primary"); res.code != ExitTimeout || got != "(none)" {
			t.Errorf("at first %s: exit %d, and %s is designated; want a timeout and none: %s", atFirst, res.code, got, res.err)
		}
	}
}

// A replica whose device is in use keeps its data, also with --force: marsd could not close the disk.
func TestForceKeepsTheContentOfADeviceInUse(t *testing.T) {
	for _, line := range []string{"invalidate r0 --force", "join-resource r0 $DIR/new --force"} {
		r := newRig(t, "hostb")
		r.use("pair")
		r.put("$DIR/new = 67108864\nresource-r0/actual-hostb/is-primary -> 1\nresource-r0/actual-hostb/open-count -> 1")
		r.startDaemon(obedient)
		res := r.run(strings.Fields(line)...)
		if res.code != ExitFailed || !strings.Contains(res.err, "device is in use on hostb") {
			t.Errorf("%s: exit %d, want a refusal: %s", line, res.code, res.err)
		}
		if attach, synced := r.link("resource-r0/todo-hostb/attach"), r.link("resource-r0/syncstatus-hostb"); attach != "1" || synced != "67108864" {
			t.Errorf("%s: attach is %s, want 1; syncstatus is %s, want 67108864", line, attach, synced)
		}
	}
}

// The device was just opened, and marsd notices that only on request.
func TestWaitUmountAsks(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.put("resource-r0/actual-hosta/open-count -> 0")
	r.startDaemon("local-hosta/ask=3 => resource-r0/actual-hosta/open-count=1")
	if res := r.run("wait-umount", "r0", "--timeout=1"); res.code != ExitTimeout {
		t.Errorf("exit %d, want a timeout: %s", res.code, res.err)
	}
}
