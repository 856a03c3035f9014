package cli

import (
	"strings"
	"testing"
)

// TestInvalidateInFrontOfDamage: invalidate is refused if the new copy would have to replay the damaged log, and
// allowed when the primary has begun the next one.
func TestInvalidateInFrontOfDamage(t *testing.T) {
	for _, c := range []struct {
		code, primary string
		want          int
	}{
		{"-74,10101", "log-000000001-hosta,8388608,0", ExitFailed},
		{"-74,10101", "log-000000002-hosta,0,0", ExitDone},
		{"-5", "log-000000001-hosta,8388608,0", ExitDone},
		{"1", "log-000000001-hosta,8388608,0", ExitDone},
	} {
		r := newRig(t, "hostb")
		r.use("pair")
		r.put("resource-r0/actual-hostb/replay-code -> " + c.code + "\nresource-r0/replay-hosta -> " + c.primary +
			"\nresource-r0/version-000000002-hosta -> 22222222222222222222222222222222,log-000000002-hosta,0:11111111111111111111111111111111,log-000000001-hosta,8388608")
		r.startDaemon("resource-r0/todo-hostb/attach=0 => resource-r0/actual-hostb/is-attached=0\n" +
			"resource-r0/todo-hostb/allow-replay=0 => resource-r0/actual-hostb/is-replaying=0\n" +
			"resource-r0/todo-hostb/connect=0 => resource-r0/actual-hostb/is-copying=0\n")
		res := r.run("invalidate", "r0", "--full")
		if res.code != c.want || (c.want == ExitFailed) != strings.Contains(res.err, "on hosta: marsadm log-rotate r0") {
			t.Errorf("replay-code %s, primary at %s: exit %d, %s", c.code, c.primary, res.code, res.err)
		}
	}
}
