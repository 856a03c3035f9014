package cli

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
)

// marsadm consistent returns the exit code of its command, unless the disk has changed meanwhile.
func TestConsistentExitCode(t *testing.T) {
	t.Parallel()
	r := newRig(t, "hostb")
	r.use("pair")
	r.startDaemon("")
	answer := r.root + "/" + schema.LocalDir.Of("hostb").Path + "/held-" + "r0"
	request := schema.LocalDir.Of("hostb").Path + "/hold-" + "r0"
	r.script("lose", `ln -sfn "ended,$(readlink `+answer+` | cut -d, -f2),no luck" `+answer+`; exit $1`)
	r.script("disk", `test "$MARS_POSITION" = log-000000001-hosta,4096 && test -n "$MARS_DISK" && test "$MARS_RESOURCE" = r0`)
	r.script("seven", "exit 7")
	r.script("killed", "kill -9 $$")
	for _, c := range []struct {
		command string
		code    int
		says    string
	}{
		{"true", 0, ""},
		{"$DIR/seven", 7, ""},
		{"$DIR/killed", 137, ""},
		{"$DIR/disk", 0, ""},
		{"$DIR/lose 0", 1, "the copy is not consistent: no luck"},
		{"$DIR/lose 9", 1, "exit code 9"},
	} {
		res := r.run(append([]string{"consistent", "r0", "--"}, strings.Fields(c.command)...)...)
		if res.code != c.code || !strings.Contains(res.err, c.says) || (c.says == "" && res.err != "") {
			t.Errorf("%s: exit %d, want %d: %s", c.command, res.code, c.code, res.err)
		}
		if hasLink(r.tree(), request) {
			t.Errorf("%s: the request is still there", c.command)
		}
	}
}
