package cli

import (
	"os"
	"strings"
	"testing"
)

// TestSetDisk: set-disk accepts another name of the same disk. Another disk with unknown content needs --force, and one
// that is too small is refused.
func TestSetDisk(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("pair")
	r.startDaemon(obedient)
	for name, size := range map[string]int64{"disk-b": 64 << 20, "copy": 64 << 20, "small": 4096} {
		must(t, os.WriteFile(r.Expand("$DIR/"+name), nil, 0o600))
		must(t, os.Truncate(r.Expand("$DIR/"+name), size))
	}
	must(t, os.Symlink("disk-b", r.Expand("$DIR/name")))
	for _, c := range []struct {
		words string
		code  int
		said  string
	}{
		{"set-disk r0 $DIR/name", ExitDone, "is the disk of r0 on hostb now"},
		{"set-disk r0 $DIR/name", ExitDone, "already"},
		{"set-disk r0 $DIR/small", ExitFailed, "has 4096 bytes"},
		{"set-disk r0 $DIR/copy", ExitFailed, "no samples"},
		{"set-disk r0 $DIR/copy --force", ExitDone, "is the disk of r0 on hostb now"},
		{"set-disk r0 8M", ExitUsage, "no absolute path"},
	} {
		before, _ := r.tree().Get("resource-r0/data-hostb")
		res := r.run(strings.Fields(r.Expand(c.words))...)
		if res.code != c.code || !strings.Contains(res.out+res.err, c.said) {
			t.Errorf("%s: exit %d: %s%s", c.words, res.code, res.out, res.err)
		}
		want := strings.Fields(r.Expand(c.words))[2]
		if c.code != ExitDone {
			want = before
		}
		if got, _ := r.tree().Get("resource-r0/data-hostb"); got != want {
			t.Errorf("%s: the disk is %s, want %s", c.words, got, want)
		}
		if v, _ := r.tree().Get("resource-r0/todo-hostb/attach"); v != "1" {
			t.Errorf("%s: the disk stays detached", c.words)
		}
	}
}
