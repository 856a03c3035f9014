package adm

import (
	"testing"
	"time"

	"mars/cluster/status"
)

func TestAnswerGrace(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		name        string
		silence     status.Silence
		unreachable bool
		waited      time.Duration
		want        time.Duration
	}{
		{"the peer was stopped", status.Silence{}, true, 0, returnGrace},
		{"the peer is silent", status.Silence{For: time.Hour}, false, 0, returnGrace},
		{"the local marsd started 1 s before the command", status.Silence{For: s, AtLeast: true}, false, 0, 9 * s},
		{"the same, 3 s later", status.Silence{For: 4 * s, AtLeast: true}, false, 3 * s, 9 * s},
		{"the local marsd has started, and cannot connect", status.Silence{For: s, AtLeast: true}, true, 0, returnGrace},
		{"the local marsd started long ago", status.Silence{For: time.Hour, AtLeast: true}, false, 0, returnGrace},
	} {
		if got := answerGrace(c.silence, c.unreachable, c.waited); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
