package cli

import (
	"strings"
	"testing"
)

// In a terminal, why prints the raw link behind a problem only with --verbose. Pipes and --json always get it.
func TestWhyShowsLinksOnRequest(t *testing.T) {
	const link = "resource-r0/todo-hostb/allow-replay"
	r := pairRig(t, "hostb", link+" -> 0")
	for _, c := range []struct {
		command  string
		terminal bool
		want     bool
	}{
		{"why r0", true, false},
		{"why r0 --verbose", true, true},
		{"why r0 --json", true, true},
		{"why r0", false, true},
	} {
		r.env.OutTerminal = c.terminal
		out := r.ok(strings.Fields(c.command)...).out
		if strings.Contains(out, link) != c.want || !strings.Contains(out, "marsadm resume-replay r0") {
			t.Errorf("%s, terminal %v: want the action, and the link only if %v:\n%s", c.command, c.terminal, c.want, out)
		}
	}
}
