package cli

import (
	"strings"
	"testing"
)

// TestOrdersForSilentHost: a command for another host is refused if the marsd there would ignore it after its start.
func TestOrdersForSilentHost(t *testing.T) {
	for _, line := range []string{"invalidate r0", "fake-sync r0", "set-replay r0 1 --force"} {
		for _, alive := range []string{"0", "1"} {
			r := newRig(t, "hosta")
			r.use("pair")
			r.put("actual-hostb/alive -> " + alive)
			r.startDaemon(obedient)
			before := r.state()["resource-r0/syncstatus-hostb"]
			res := r.run(append(strings.Fields(line), "--host=hostb", "--timeout=1")...)
			refused := strings.Contains(res.err, "marsd on hostb does not run")
			if refused != (alive == "0") || (refused && (res.code != ExitFailed || r.state()["resource-r0/syncstatus-hostb"] != before)) {
				t.Errorf("%s, alive %s: exit %d, %s", line, alive, res.code, res.err)
			}
		}
	}
}
