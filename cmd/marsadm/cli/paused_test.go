package cli

import (
	"strings"
	"testing"
)

// pause-replay does not wait for its timeout when another command resumes replay.
func TestPauseReplayIsOverruled(t *testing.T) {
	t.Parallel()
	r := newRig(t, "hostb")
	r.use("pair")
	r.put("resource-r0/actual-hostb/replay-paused -> 0")
	r.startDaemon("resource-r0/todo-hostb/allow-replay=0 => resource-r0/todo-hostb/allow-replay=1")
	if res := r.run("pause-replay", "r0"); res.code != ExitFailed || !strings.Contains(res.err, "another command has resumed replay on hostb") {
		t.Errorf("exit %d, want a failure that names the other command: %s", res.code, res.err)
	}
}
