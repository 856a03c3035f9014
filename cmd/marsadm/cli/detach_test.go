package cli

import (
	"fmt"
	"strings"
	"testing"
)

// announce lets a host run a marsd with this capability level.
func (r *rig) announce(host string, level int) {
	tag := fmt.Sprintf("marsd-userspace[0.%d]", level)
	r.put(fmt.Sprintf("actual-%s/buildtag -> %s", host, tag))
	r.put(fmt.Sprintf(`actual-%s/capability -> {"level":%d,"tag":%q}`, host, level, tag))
}

// While marsd opens the disk, all its states are 0. Only the link disk-closed tells that from a closed disk.
func TestDetachAwaitsConfirmation(t *testing.T) {
	t.Parallel()
	const (
		opening = `resource-r0/actual-hostb/is-attached -> 0
resource-r0/actual-hostb/is-replaying -> 0
resource-r0/actual-hostb/disk-closed -> 1.000000000`
		confirms = "resource-r0/todo-hostb/attach=0 => resource-r0/actual-hostb/disk-closed=4000000000.000000000"
	)
	for name, c := range map[string]struct {
		level  int
		daemon string
		waits  bool
	}{
		"marsd still opens the disk": {8, "alive", true},
		"marsd confirms":             {8, confirms, false},
		"marsd of 0.7":               {7, "alive", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "hostb")
			r.use("pair")
			r.announce("hostb", c.level)
			r.put(opening)
			r.startDaemon(c.daemon)
			res := r.run("detach", "r0")
			if (res.code != 0) != c.waits || strings.Contains(res.err, "disk-closed") != c.waits {
				t.Errorf("exit %d, want a time-out: %v: %s", res.code, c.waits, res.err)
			}
		})
	}
}
