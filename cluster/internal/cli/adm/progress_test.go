package adm

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

// TestProgress: a long wait shows the progress of the resource; on a terminal in one line, which is cleared at the end.
func TestProgress(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("pair")
	r.put(`resource-r0/syncstatus-hostb -> 25165824 @-1
resource-r0/actual-hostb/is-syncing -> 1
resource-r0/actual-hostb/amount-sync_rate -> 10240`)
	show := func(terminal bool, follow time.Duration) string {
		var out, err bytes.Buffer
		r.env.Terminal = terminal
		s := r.session("wait-resource", "hostb", &out, &err).job("r0", nil)
		s.followInterval = follow
		p := s.newProgress("the copy is complete")
		p.update("early")
		p.begin = p.begin.Add(-5 * time.Second)
		p.update("view-is-consistent is 0")
		p.update("view-is-consistent is 0")
		p.done()
		return out.String() + err.String()
	}
	const far = "full sync 38 % [====>.......] 40 MiB left, 4.0 s at 10 MiB/s"
	if got, want := show(true, 0), "\r\x1b[K00:00:05 r0: "+far+"\r\x1b[K"; got != want {
		t.Errorf("terminal: %q, want %q", got, want)
	}
	if got := show(false, 0); got != "" {
		t.Errorf("a script reads %q, want nothing", got)
	}
	if got, want := show(false, time.Second), "r0: "+far+"\n"; got != want {
		t.Errorf("--watch without a terminal: %q, want %q", got, want)
	}
	r.put("resource-r0/syncstatus-hostb -> 67108864 @0")
	if got := show(true, 0); !strings.Contains(got, "waiting until the copy is complete: view-is-consistent is 0") {
		t.Errorf("without any activity: %q, want the condition", got)
	}
}
